package fleet

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// preciseTimer sleeps with a Linux timerfd, because Go's own timers wake an idle process up to a millisecond late. Package
// postgrestest has a copy of this type, since no internal package is visible to both.
type preciseTimer struct{ file *os.File }

func newPreciseTimer() (preciseTimer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return preciseTimer{}, os.NewSyscallError("timerfd_create", err)
	}
	return preciseTimer{os.NewFile(uintptr(fd), "timer")}, nil
}

// sleep waits for the given duration, which must be positive. It returns an error if the timer has been closed.
func (t preciseTimer) sleep(d time.Duration) error {
	raw, err := t.file.SyscallConn()
	if err != nil {
		return err
	}
	due := unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}
	if closed := raw.Control(func(fd uintptr) { err = unix.TimerfdSettime(int(fd), 0, &due, nil) }); closed != nil {
		return closed
	}
	if err == nil {
		_, err = t.file.Read(make([]byte, 8))
	}
	return err
}

// close releases the timer. It is safe to call even if newPreciseTimer has failed.
func (t preciseTimer) close() { _ = t.file.Close() } // nothing was written
