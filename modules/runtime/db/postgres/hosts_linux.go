package postgres

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// setUserTimeout makes the kernel close a connection when sent data stays unacknowledged for ms milliseconds.
func setUserTimeout(c syscall.RawConn, ms int) error {
	var setErr error
	err := c.Control(func(fd uintptr) { setErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, ms) })
	return errors.Join(err, setErr)
}
