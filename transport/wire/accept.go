package wire

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"holon/transport/status"
	"holon/transport/trust"
)

// acceptPause is how long to wait when the system has no room for a connection.
const acceptPause = 50 * time.Millisecond

// accept takes connections until the listener is closed.
func (s *Server) accept(ln net.Listener, died func(error)) {
	for {
		nc, err := ln.Accept()
		if err != nil {
			if s.isDraining() {
				return
			}
			if temporary(err) {
				s.params.Log.Warn("accept failed, trying again", "err", err)
				time.Sleep(acceptPause)
				continue
			}
			died(err)
			return
		}
		if s.admit(nc) {
			s.running.Go(func() { s.serve(nc) })
		}
	}
}

// temporary tells a system short of files from a listener that is broken.
func temporary(err error) bool {
	var t interface{ Temporary() bool }
	return errors.As(err, &t) && t.Temporary() && !errors.Is(err, net.ErrClosed)
}

// admit notes a connection if there is room for it. Where there is none, the oldest has to go of those that have not said who they are:
// a node does so at once, and nobody shall keep nodes out by saying nothing.
func (s *Server) admit(nc net.Conn) bool {
	s.mu.Lock()
	open, closed := len(s.conns), s.closed
	var leaves net.Conn
	if closed {
		leaves = nc
	} else if open >= s.params.Limits.Connections {
		leaves = s.silent(nc)
		delete(s.conns, leaves)
	}
	if leaves != nc {
		s.conns[nc] = time.Now()
	}
	s.mu.Unlock()
	if leaves == nil {
		return true
	}
	leaves.Close() //nolint:errcheck // it is refused
	if !closed {
		s.params.Metrics.trouble(s.params.Log, host(leaves), refuse(reasonCrowded, "%d connections are open", open))
	}
	return leaves != nc
}

// silent returns the oldest connection whose other end has not said who it is, the latest where all have. It is called with mu held.
func (s *Server) silent(latest net.Conn) net.Conn {
	oldest, since := latest, time.Now()
	for nc, came := range s.conns {
		if !came.IsZero() && came.Before(since) {
			oldest, since = nc, came
		}
	}
	return oldest
}

// known keeps the place of a connection whose other end has said who it is.
func (s *Server) known(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, there := s.conns[nc]; there {
		s.conns[nc] = time.Time{}
	}
}

func (s *Server) forget(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, nc)
}

// serve is the life of a connection.
func (s *Server) serve(nc net.Conn) {
	accepted := nc
	defer s.forget(accepted)
	nc, err := s.secure(nc)
	l := newLink(nc, s.params.Limits, s.params.Metrics)
	var read []byte
	if err == nil {
		read, err = sniff(nc)
	}
	if err == nil && string(read) != magic {
		err = s.other(nc, read, func() { s.forget(accepted) })
		if err == nil {
			return // somebody else's now
		}
	}
	s.mu.Lock()
	renewals := s.renewals
	s.mu.Unlock()
	var hello Hello
	if err == nil {
		hello, err = s.welcome(l)
	}
	if err == nil {
		s.known(accepted)
		err = nc.SetDeadline(time.Time{})
	}
	if err != nil {
		l.fail(err)
		s.params.Metrics.trouble(s.params.Log, host(nc), err)
		return
	}
	s.serveCalls(l, hello, renewals)
}

// secure finds out who is there, within the time for a handshake. The connection is returned with an error too.
func (s *Server) secure(nc net.Conn) (net.Conn, error) {
	if err := nc.SetDeadline(time.Now().Add(s.params.Limits.Handshake)); err != nil {
		return nc, err
	}
	if s.params.Secure == nil {
		return nc, nil
	}
	secured, err := s.params.Secure(nc)
	if err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
			return nc, errClosed // who comes and goes without a word looks whether the port is open
		}
		return nc, refuse(reasonUnproved, "%w", err)
	}
	return secured, nil
}

// sniff reads until the magic word is complete or it is clear that it does not come, and never beyond it.
func sniff(nc net.Conn) ([]byte, error) {
	var word [len(magic)]byte
	got := 0
	for got < len(word) {
		n, err := nc.Read(word[got:])
		got += n
		if string(word[:got]) != magic[:got] {
			return word[:got], nil
		}
		if err != nil {
			return nil, unopened(err, got)
		}
	}
	return word[:], nil
}

func unopened(err error, got int) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return refuse(reasonSlow, "nothing that opens a connection was said in time")
	case got > 0:
		return ended(err, got)
	default:
		return errClosed // who comes and goes without a word looks whether the port is open
	}
}

// wrongDoor is what an HTTP client gets on a node's port.
const wrongDoor = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n" +
	"Content-Length: 63\r\n\r\nThis port is for the nodes of a holon cluster, it is not HTTP.\r\n"

// strangersDoor is what a process gets that may not speak to this node, whatever it wanted to say.
const strangersDoor = "HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n" +
	"Content-Length: %d\r\n\r\n%s\n"

// other deals with a connection that opens otherwise. With an error it is refused, without it is not ours any more: it is
// forgotten first, or closing the server would still close it.
func (s *Server) other(nc net.Conn, read []byte, forget func()) error {
	opening := string(read)
	switch {
	case len(opening) > len(magicAny) && strings.HasPrefix(opening, magicAny):
		return decline(nc, refuse(reasonVersion, "the peer opens with %q, this node with %q", opening, magic))
	case trust.PeerOf(nc).Rejection() != nil:
		why := trust.PeerOf(nc).Rejection()
		lastWord(nc, fmt.Appendf(nil, strangersDoor, len(why.Error())+1, why))
		return refuse(reasonUnproved, "%w", why)
	case s.params.Other != nil:
		if err := nc.SetDeadline(time.Time{}); err != nil {
			return err
		}
		forget()
		s.params.Other(&trust.Peeked{Conn: nc, First: read})
		return nil
	case opening[0] >= 'A' && opening[0] <= 'Z':
		lastWord(nc, []byte(wrongDoor))
		return refuse(reasonHTTP, "an HTTP client on a port for nodes")
	default:
		return refuse(reasonGarbage, "a connection that opens with %q", opening)
	}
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

// serveCalls reads a peer's calls until the connection ends. renewals is the server's count before the handshake.
func (s *Server) serveCalls(l *link, hello Hello, renewals int) {
	p := &peer{link: l, exec: s.exec, hello: hello, since: time.Now(), names: newNames(), who: trust.PeerOf(l.nc), calls: make(map[uint64]*task)}
	p.start()
	s.params.Metrics.accepted.Add(1)
	s.join(p, renewals)
	p.read()
	s.params.Metrics.accepted.Add(-1)
	p.stopCalls()
	p.tasks.Wait()
	p.helpers.Wait()
	s.leave(p)
	s.params.Metrics.trouble(s.params.Log, hello.String(), p.cause)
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

// maxLinger bounds what is read of a request after it was refused.
const maxLinger = 64 << 10

// lastWord writes an answer after which the connection ends. It reads on for a moment, for closing with something
// unread destroys the answer on its way.
func lastWord(nc net.Conn, answer []byte) {
	if _, err := nc.Write(answer); err != nil {
		return
	}
	half, ok := nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil || nc.SetReadDeadline(time.Now().Add(lastRead)) != nil {
		return
	}
	io.CopyN(io.Discard, nc, maxLinger) //nolint:errcheck // it is over either way
}

// host is a peer that has not said its name.
func host(nc net.Conn) string {
	addr := nc.RemoteAddr().String()
	if h, _, err := net.SplitHostPort(addr); err == nil {
		return h
	}
	return addr
}
