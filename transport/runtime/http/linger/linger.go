// Package linger closes a connection on which the peer is still sending a request body. It does not parse HTTP, so the caller decides when
// to use it.
package linger

import (
	"io"
	"net"
	"time"
)

// maxLinger is how long Close waits for the peer to finish sending.
const maxLinger = 5 * time.Second

// Close shuts down the sending side of c, discards incoming bytes until the peer closes too or 5 s have passed, and then closes c.
// Closing a connection with unread bytes would reset it, and the peer could lose the response (RFC 9112, section 9.6).
func Close(c net.Conn) error {
	until := time.Now().Add(maxLinger)
	if half, ok := c.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil && c.SetReadDeadline(until) == nil {
		_, _ = io.Copy(io.Discard, c) // the connection is closed whatever the error is
	}
	return c.Close()
}
