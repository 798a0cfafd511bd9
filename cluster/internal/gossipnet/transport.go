// Package gossipnet has the transports of gossip.
package gossipnet

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// Transport is memberlist's own, with connections that end when this node stops: a peer that does not answer shall not
// hold up an exit.
type Transport struct {
	*memberlist.NetTransport
	runCtx context.Context
}

// NewTransport wraps t. When run ends, the transport stops dialing and closes the connections that it has dialed.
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

type cancelableConn struct {
	net.Conn
	stop func() bool
}

func (c *cancelableConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

var _ memberlist.NodeAwareTransport = (*Transport)(nil)
