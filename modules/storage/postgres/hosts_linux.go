package postgres

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// setUserTimeout has the kernel end a connection whose data has not been acknowledged for so many milliseconds.
func setUserTimeout(c syscall.RawConn, ms int) error {
	var setErr error
	err := c.Control(func(fd uintptr) { setErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, ms) })
	return errors.Join(err, setErr)
}
