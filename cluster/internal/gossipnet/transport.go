// Package gossipnet provides the network transports that package cluster gives to memberlist. [Transport] closes outgoing connections
// when the node stops, and [AuthTransport] adds authentication and encryption on top of it. The package is holon's machinery.
package gossipnet

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// Transport is memberlist's network transport, except that the connections which it dials are closed when this node stops. An
// unresponsive peer therefore cannot delay the exit.
type Transport struct {
	*memberlist.NetTransport
	runCtx context.Context
}

// NewTransport wraps t. When runCtx ends, the transport stops dialing and closes the connections that it has dialed.
func NewTransport(runCtx context.Context, t *memberlist.NetTransport) *Transport {
	return &Transport{NetTransport: t, runCtx: runCtx}
}

func (t *Transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, timeout)
}

func (t *Transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	d := net.Dialer{Timeout: timeout}
	conn, err := d.DialContext(t.runCtx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &cancelableConn{Conn: conn, stop: context.AfterFunc(t.runCtx, func() { _ = conn.Close() })}, nil
}

// cancelableConn is a connection that is closed when a context ends. Close releases the registration with that context.
type cancelableConn struct {
	net.Conn
	stop func() bool
}

func (c *cancelableConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

var _ memberlist.NodeAwareTransport = (*Transport)(nil)
