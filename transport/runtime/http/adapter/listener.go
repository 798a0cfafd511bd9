package adapter

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"holon/transport/runtime/http/linger"
)

// handoffListener is a net.Listener for connections that were accepted elsewhere. It limits how many of them are open.
type handoffListener struct {
	pending   chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
	// slots is a semaphore that limits the number of open connections. It holds one element for each.
	slots chan struct{}
	// servingSlots is how many connections may carry requests to handlers. The remaining slots are for spare connections.
	servingSlots int
	// openConns is the set of open connections. Its keys are of type *gatewayConn.
	openConns sync.Map
}

// add passes c to Accept. It closes c if the limit is reached or the listener is closed.
func (l *handoffListener) add(c net.Conn) {
	select {
	case l.slots <- struct{}{}:
	default:
		_ = c.Close() // the gateway then tries another instance
		return
	}
	conn := &gatewayConn{Conn: c, isSpare: len(l.slots) > l.servingSlots}
	conn.releaseSlot = sync.OnceFunc(func() {
		l.openConns.Delete(conn)
		<-l.slots
	})
	l.openConns.Store(conn, nil)
	select {
	case l.pending <- conn:
	case <-l.closed:
		_ = conn.Close() // the server has stopped
	}
}

func (l *handoffListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.pending:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *handoffListener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return nil
}

func (l *handoffListener) Addr() net.Addr { return &net.TCPAddr{} }

// gatewayConn is a connection from a gateway on another node. It counts towards the listener's connection limit until it is closed.
type gatewayConn struct {
	net.Conn
	releaseSlot func()
	// isSpare is true if the connection was accepted only to refuse its request with a reason.
	isSpare bool
	// hasUnreadBody is true if the gateway may still be sending the body of a request whose handler has returned.
	hasUnreadBody atomic.Bool
	// distrusted is true once Port.CloseUntrusted has found that the peer is no longer trusted.
	distrusted atomic.Bool
}

// Close closes the connection. If the gateway may still be sending a body, the close is delayed, so that a TCP reset does not destroy
// the response.
func (c *gatewayConn) Close() error {
	defer c.releaseSlot()
	if c.hasUnreadBody.Swap(false) {
		return linger.Close(c.Conn)
	}
	return c.Conn.Close()
}

// NetConn returns the underlying connection.
func (c *gatewayConn) NetConn() net.Conn { return c.Conn }

// CloseWrite half-closes the underlying connection. net/http uses it before it closes a connection.
func (c *gatewayConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
