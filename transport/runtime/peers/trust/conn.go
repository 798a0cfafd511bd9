package trust

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
)

// tlsConn is a TLS connection to another node. Each Read and Write fails once the peer is no longer trusted (see PeerAuth.Recheck).
type tlsConn struct {
	*tls.Conn
	remote *Peer
	// passedRechecks detects when this connection's peer must be verified again. It holds the value that the counter
	// credentials.rechecks had at the last verification.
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

// plainConn is a connection without TLS.
type plainConn struct {
	Peeked
	remote *Peer
}

func (c *plainConn) peer() *Peer { return c.remote }

// Peeked is a connection whose first bytes were read to detect its protocol. Read returns those bytes again.
type Peeked struct {
	net.Conn
	// First holds the bytes that were read ahead and that Read has not returned yet.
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

// NetConn returns the underlying connection.
func (p *Peeked) NetConn() net.Conn { return p.Conn }

// CloseWrite half-closes the underlying connection, if that supports it.
func (p *Peeked) CloseWrite() error {
	if half, ok := p.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

var errSecretDropped = errors.New("the other node has only a cluster_secret that this node has dropped")

// checkStillTrusted closes the connection if its peer is no longer trusted. The check is cheap: the peer is verified again only after
// an operator has removed one of the cluster's shared secrets.
func (c *tlsConn) checkStillTrusted() error {
	creds := c.remote.creds
	if creds == nil {
		return nil
	}
	rechecks := creds.rechecks.Load()
	if rechecks == c.passedRechecks.Load() {
		return nil
	}
	if !creds.isRecheckPending() && !creds.trusts(c.remote) { // While another recheck is pending, the decision is left to that one.
		_ = c.NetConn().Close() // This skips the TLS close alert, whose write could block on the peer.
		return errSecretDropped
	}
	c.passedRechecks.Store(rechecks)
	return nil
}
