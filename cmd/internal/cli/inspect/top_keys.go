package inspect

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"holon/cmd/internal/terminal"
)

// keyCheckInterval is the longest time for which the key reader waits before it checks whether it should end.
const keyCheckInterval = 100 * time.Millisecond

// quitOnKey calls quit when the user presses q on the terminal. The caller must call stop, which restores the terminal.
func quitOnKey(ctx context.Context, keyboard *os.File, quit func()) (stop func(), err error) {
	restore, err := terminal.EnableSingleKeyInput(keyboard)
	if err != nil {
		return nil, fmt.Errorf("cannot read keys from the terminal: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var reader sync.WaitGroup
	reader.Go(func() {
		// A blocked read of a terminal cannot be interrupted, so read only when select reports a key.
		for fd, key := int(keyboard.Fd()), make([]byte, 1); ctx.Err() == nil; {
			var readable unix.FdSet
			readable.Set(fd)
			if n, _ := unix.Select(fd+1, &readable, nil, nil, new(unix.NsecToTimeval(int64(keyCheckInterval)))); n <= 0 {
				continue // no key has come, or a signal has interrupted the wait
			}
			if _, err := keyboard.Read(key); err != nil {
				return
			}
			if key[0] == 'q' {
				quit()
			}
		}
	})
	return func() {
		cancel()
		reader.Wait()
		restore()
	}, nil
}
