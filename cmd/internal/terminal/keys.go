package terminal

import (
	"io"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// ReadSingleKeys has a terminal hand over each key at once and without showing it, until restore is called. Ctrl-C stays what it is. What is no
// terminal is left alone.
func ReadSingleKeys(in io.Reader) (restore func(), err error) {
	f, ok := in.(*os.File)
	if !ok || !IsTerminal(f) {
		return func() {}, nil
	}
	// A command in the background would be stopped for reading or changing a terminal that is not its own.
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU)
	before, err := unix.IoctlGetTermios(int(f.Fd()), getTermios)
	if err != nil {
		return nil, err
	}
	now := *before
	now.Lflag &^= unix.ICANON | unix.ECHO
	now.Cc[unix.VMIN], now.Cc[unix.VTIME] = 1, 0
	if err := unix.IoctlSetTermios(int(f.Fd()), setTermios, &now); err != nil {
		return nil, err
	}
	return func() { _ = unix.IoctlSetTermios(int(f.Fd()), setTermios, before) }, nil // a terminal that is gone needs no restoring
}
