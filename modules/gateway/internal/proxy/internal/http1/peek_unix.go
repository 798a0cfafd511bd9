//go:build linux || darwin

package http1

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Supported is true on systems that can check an idle connection without blocking. On others, use net/http's transport.
const Supported = true

// newIdleConnCheck returns a function that reports whether an idle connection is open and has received nothing. Bytes that arrive on an
// idle connection make it unusable, because they are not the response to the next request. The function does not allocate.
func newIdleConnCheck(socket net.Conn) (func() bool, error) {
	c, ok := socket.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	var buffer [1]byte
	var readErr error
	read := func(fd uintptr) bool {
		_, readErr = unix.Read(int(fd), buffer[:])
		return true
	}
	raw, err := c.SyscallConn()
	return func() bool { return raw.Read(read) == nil && errors.Is(readErr, unix.EAGAIN) }, err
}
