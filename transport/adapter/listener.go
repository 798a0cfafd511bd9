package adapter

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"holon/transport/internal/linger"
)

// handed is a listener of connections that were handed over.
type handed struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
	// room has an entry for each connection that is open.
	room chan struct{}
	// open has each of them as a key.
	open sync.Map
}

func (h *handed) take(c net.Conn) {
	select {
	case h.room <- struct{}{}:
	default:
		_ = c.Close() // there is no room: its gateway tries another instance
		return
	}
	counted := &countedConn{Conn: c}
	counted.left = sync.OnceFunc(func() {
		h.open.Delete(counted)
		<-h.room
	})
	h.open.Store(counted, nil)
	select {
	case h.conns <- counted:
	case <-h.closed:
		_ = counted.Close() // nobody serves any more
	}
}

func (h *handed) Accept() (net.Conn, error) {
	select {
	case c := <-h.conns:
		return c, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

func (h *handed) Close() error {
	h.once.Do(func() { close(h.closed) })
	return nil
}

func (h *handed) Addr() net.Addr { return &net.TCPAddr{} }

// countedConn gives its room back.
type countedConn struct {
	net.Conn
	left func()
	// unread says that the gateway may still be sending the body of a request whose handler has ended.
	unread atomic.Bool
	// ending says that a review has found it not to be trusted any more.
	ending atomic.Bool
}

func (c *countedConn) Close() error {
	defer c.left()
	if c.unread.Swap(false) {
		return linger.Close(c.Conn)
	}
	return c.Conn.Close()
}

// NetConn returns what the connection stands on.
func (c *countedConn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets HTTP/1.1 end its answers as on the connection itself.
func (c *countedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
