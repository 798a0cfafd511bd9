package trust

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
)

// tlsConn is a connection whose other end has shown its certificate.
type tlsConn struct {
	*tls.Conn
	remote *Peer
	// passedRechecks is how many of the door's cuts the connection has passed.
	passedRechecks atomic.Uint64
}

func (c *tlsConn) peer() *Peer { return c.remote }

func (c *tlsConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if untrusted := c.checkStillTrusted(); untrusted != nil {
		return 0, untrusted
	}
	return n, err
}

func (c *tlsConn) Write(b []byte) (int, error) {
	if err := c.checkStillTrusted(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// plainConn is one without certificates.
type plainConn struct {
	Peeked
	remote *Peer
}

func (c *plainConn) peer() *Peer { return c.remote }

// Peeked is a connection whose beginning was read to see what kind it is, and is read again.
type Peeked struct {
	net.Conn
	// First is that beginning.
	First []byte
}

func (p *Peeked) Read(b []byte) (int, error) {
	if len(p.First) > 0 {
		n := copy(b, p.First)
		p.First = p.First[n:]
		return n, nil
	}
	return p.Conn.Read(b)
}

// NetConn returns what the connection stands on.
func (p *Peeked) NetConn() net.Conn { return p.Conn }

// CloseWrite lets answers end as on the connection itself.
func (p *Peeked) CloseWrite() error {
	if half, ok := p.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

var errSecretDropped = errors.New("the other node has only a cluster_secret that this node has dropped")

// checkStillTrusted ends a connection that a cut has reached.
func (c *tlsConn) checkStillTrusted() error {
	creds := c.remote.creds
	if creds == nil {
		return nil
	}
	rechecks := creds.rechecks.Load()
	if rechecks == c.passedRechecks.Load() {
		return nil
	}
	if !creds.isRecheckPending() && !creds.trusts(c.remote) { // while in doubt, the next cut decides
		_ = c.NetConn().Close() // without the alert, which could wait for the peer
		return errSecretDropped
	}
	c.passedRechecks.Store(rechecks)
	return nil
}
