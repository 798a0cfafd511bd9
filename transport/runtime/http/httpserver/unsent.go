//go:build linux || darwin

package httpserver

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxUnsent limits how many unsent bytes the kernel buffers for a connection.
const maxUnsent = 128 << 10

// limitUnsentBytes keeps the kernel from buffering much more of a response than it can send. By default it buffers megabytes, and
// accepts more only when a third of them have been sent. With a slow client, that can be a minute in which the server sees no
// progress.
func limitUnsentBytes(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // a kernel without this option keeps its default
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent)
		})
	}
}
