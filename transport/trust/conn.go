package trust

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
)

// proved is a connection whose other end has shown its certificate.
type proved struct {
	*tls.Conn
	who *Peer
	// cuts is how many of the door's cuts the connection has passed.
	cuts atomic.Uint64
}

func (p *proved) peer() *Peer { return p.who }

func (p *proved) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	if cut := p.check(); cut != nil {
		return 0, cut
	}
	return n, err
}

func (p *proved) Write(b []byte) (int, error) {
	if err := p.check(); err != nil {
		return 0, err
	}
	return p.Conn.Write(b)
}

// plain is one without certificates.
type plain struct {
	Peeked
	who *Peer
}

func (p *plain) peer() *Peer { return p.who }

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

var errDropped = errors.New("the other node has only a cluster_secret that this node has dropped")

// check ends a connection that a cut has reached.
func (p *proved) check() error {
	creds := p.who.creds
	if creds == nil {
		return nil
	}
	cuts := creds.cuts.Load()
	if cuts == p.cuts.Load() {
		return nil
	}
	if !creds.isDoubting() && !creds.trusts(p.who) { // while in doubt, the next cut decides
		_ = p.NetConn().Close() // without the alert, which could wait for the peer
		return errDropped
	}
	p.cuts.Store(cuts)
	return nil
}
