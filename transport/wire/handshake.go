package wire

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"holon/transport/status"
	"holon/transport/trust"
)

// greet opens a connection from the dialer's side. It returns one of the Why constants with an error.
func (c *Conn) greet(ctx context.Context, p DialParams) (why string, err error) {
	deadline, _ := ctx.Deadline()
	if err := c.nc.SetDeadline(deadline); err != nil {
		return WhyHandshake, err
	}
	stop := context.AfterFunc(ctx, func() { c.nc.SetDeadline(time.Unix(1, 0)) }) //nolint:errcheck // it is being given up
	defer stop()
	own := p.Hello()
	opening, err := appendOpening(nil, own)
	if err != nil {
		return WhyHandshake, err
	}
	if _, err := c.nc.Write(opening); err != nil {
		return WhyHandshake, err
	}
	if c.peer, err = c.hear(own.Release); err != nil {
		if ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		return WhyHandshake, err
	}
	if (p.Expect.Node != "" && p.Expect.Node != c.peer.Node) || (p.Expect.Boot != "" && p.Expect.Boot != c.peer.Boot) {
		return WhyIdentity, fmt.Errorf("%s answers where %s~%s was", c.peer, p.Expect.Node, p.Expect.Boot)
	}
	if who := trust.PeerOf(c.nc); !who.Is(c.peer.Node) {
		return WhyIdentity, fmt.Errorf("%s says that it is %s", who.Node, c.peer)
	}
	if p.Check != nil {
		if err := p.Check(c.peer); err != nil {
			return WhyHandshake, err
		}
	}
	if !stop() {
		return WhyHandshake, ctx.Err()
	}
	return "", c.nc.SetDeadline(time.Time{})
}

// hear reads the acceptor's side of the opening. own is this node's release.
func (c *Conn) hear(own string) (Hello, error) {
	var word [len(magic)]byte
	if n, err := io.ReadFull(c.in.in, word[:]); err != nil {
		return Hello{}, ended(err, n)
	}
	switch {
	case bytes.HasPrefix(word[:], []byte("HTTP/")):
		return Hello{}, refuse(reasonHTTP, "an HTTP server answers at this address")
	case string(word[:]) != magic:
		return Hello{}, refuse(reasonGarbage, "no node of this kind answers: %q", word)
	}
	return c.in.hello(own)
}

// hello reads the frame that opens a direction and checks that both sides have a version of the protocol in common.
func (r *reader) hello(own string) (Hello, error) {
	f, err := r.opening()
	if err != nil {
		return Hello{}, err
	}
	if f.kind == kindError {
		e, _, err := parseFailure(f.payload)
		if err != nil {
			return Hello{}, err
		}
		return Hello{}, e
	}
	h, theirs, err := parseHello(f.payload)
	if err != nil {
		return Hello{}, err
	}
	if !spoken.meet(theirs) {
		return Hello{}, wrongVersion(h, theirs, own)
	}
	return h, nil
}

// welcome opens a connection from the acceptor's side, after its magic word. Why it does not is told to the peer.
func (s *Server) welcome(l *link) (Hello, error) {
	h, err := l.in.hello(s.params.Hello().Release)
	if err == nil {
		err = s.check(l.nc, h)
	}
	if err == nil && s.isDraining() {
		err = refuse(reasonDraining, "this node is going away")
	}
	if err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = refuse(reasonSlow, "no hello within %s", s.params.Limits.Handshake)
		}
		return h, decline(l.nc, err)
	}
	opening, err := appendOpening(nil, s.params.Hello())
	if err != nil {
		return h, err
	}
	_, err = l.nc.Write(opening)
	return h, err
}

// check decides whether a peer may stay, by what is proved of it first.
func (s *Server) check(nc net.Conn, h Hello) error {
	who := trust.PeerOf(nc)
	if err := who.Rejection(); err != nil {
		return refuse(reasonUnproved, "%s: %w", h, err)
	}
	if !who.Is(h.Node) {
		return refuse(reasonUnproved, "%s says that it is %s", who.Node, h)
	}
	if s.params.Check == nil {
		return nil
	}
	if err := s.params.Check(h); err != nil {
		return refuse(reasonPeer, "%s: %w", h, err)
	}
	return nil
}

// decline tells a peer why it is not welcome, in the form that never changes. It returns why.
func decline(nc net.Conn, why error) error {
	e := &status.Error{Code: status.Malformed, Message: why.Error()}
	if r, ok := errors.AsType[*refusal](why); ok {
		e.Reason, e.Message = r.reason, r.err.Error()
		switch r.reason {
		case reasonDraining:
			e.Code = status.Unavailable
		case reasonPeer, reasonUnproved, reasonVersion:
			e.Code = status.PermissionDenied
		}
	}
	lastWord(nc, appendFrame([]byte(magic), kindError, 0, appendFailure(nil, e, true)))
	return why
}
