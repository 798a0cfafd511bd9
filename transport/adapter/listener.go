package adapter

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"holon/transport/internal/linger"
)

// connListener is a listener of connections that were handed over.
type connListener struct {
	pending   chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
	// slots has an entry for each connection that is open.
	slots chan struct{}
	// openConns has each of them as a key.
	openConns sync.Map
}

func (l *connListener) add(c net.Conn) {
	select {
	case l.slots <- struct{}{}:
	default:
		_ = c.Close() // there is no room: its gateway tries another instance
		return
	}
	conn := &portConn{Conn: c}
	conn.releaseSlot = sync.OnceFunc(func() {
		l.openConns.Delete(conn)
		<-l.slots
	})
	l.openConns.Store(conn, nil)
	select {
	case l.pending <- conn:
	case <-l.closed:
		_ = conn.Close() // nobody serves any more
	}
}

func (l *connListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.pending:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *connListener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return nil
}

func (l *connListener) Addr() net.Addr { return &net.TCPAddr{} }

// portConn gives its room back.
type portConn struct {
	net.Conn
	releaseSlot func()
	// hasUnreadBody says that the gateway may still be sending the body of a request whose handler has ended.
	hasUnreadBody atomic.Bool
	// distrusted says that a review has found it not to be trusted any more.
	distrusted atomic.Bool
}

func (c *portConn) Close() error {
	defer c.releaseSlot()
	if c.hasUnreadBody.Swap(false) {
		return linger.Close(c.Conn)
	}
	return c.Conn.Close()
}

// NetConn returns what the connection stands on.
func (c *portConn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets HTTP/1.1 end its answers as on the connection itself.
func (c *portConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
