// Package linger closes a connection on which the peer is still sending a request body. It knows no HTTP: the caller says when.
package linger

import (
	"io"
	"net"
	"time"
)

// maxLinger is how long a peer may go on sending.
const maxLinger = 5 * time.Second

// Close ends what is sent on c, discards what arrives until the peer closes too, for 5 s at most, and closes c. A connection that
// is closed with unread bytes is reset, and the peer may lose the response (RFC 9112, section 9.6).
func Close(c net.Conn) error {
	until := time.Now().Add(maxLinger)
	if half, ok := c.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil && c.SetReadDeadline(until) == nil {
		_, _ = io.Copy(io.Discard, c) // however it ends, the connection is closed
	}
	return c.Close()
}
