//go:build linux || darwin

package httpserver

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxUnsent is how many bytes of answers the system keeps for a connection that it cannot send yet.
const maxUnsent = 128 << 10

// limitUnsent has the system take no more of an answer than it can soon send. It would keep megabytes, and take the next byte only
// when a third of them has gone: to a slow client that is a minute in which nothing seems to be read.
func limitUnsent(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // a system that does not know it goes on as it does
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent)
		})
	}
}
