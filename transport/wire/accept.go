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

// acceptRetryDelay is how long to wait when the system has no room for a connection.
const acceptRetryDelay = 50 * time.Millisecond

// acceptLoop takes connections until the listener is closed.
func (s *Server) acceptLoop(ln net.Listener, onFailure func(error)) {
	for {
		nc, err := ln.Accept()
		if err != nil {
			if s.isDraining() {
				return
			}
			if isTemporary(err) {
				s.params.Log.Warn("accept failed, trying again", "err", err)
				time.Sleep(acceptRetryDelay)
				continue
			}
			onFailure(err)
			return
		}
		if s.admitConn(nc) {
			s.goroutines.Go(func() { s.serveConn(nc) })
		}
	}
}

// isTemporary tells a system short of files from a listener that is broken.
func isTemporary(err error) bool {
	var t interface{ Temporary() bool }
	return errors.As(err, &t) && t.Temporary() && !errors.Is(err, net.ErrClosed)
}

// admitConn notes a connection if there is room for it. Where there is none, the oldest has to go of those that have not said who they are:
// a node does so at once, and nobody shall keep nodes out by saying nothing.
func (s *Server) admitConn(nc net.Conn) bool {
	s.mu.Lock()
	open, closed := len(s.conns), s.closed
	var evicted net.Conn
	if closed {
		evicted = nc
	} else if open >= s.params.Limits.Connections {
		evicted = s.oldestUnidentified(nc)
		delete(s.conns, evicted)
	}
	if evicted != nc {
		s.conns[nc] = time.Now()
	}
	s.mu.Unlock()
	if evicted == nil {
		return true
	}
	evicted.Close() //nolint:errcheck // it is refused
	if !closed {
		s.params.Metrics.reportRefusal(s.params.Log, remoteHost(evicted), refusalf(reasonConnections, "%d connections are open", open))
	}
	return evicted != nc
}

// oldestUnidentified returns the oldest connection whose other end has not said who it is, the latest where all have. It is called with mu held.
func (s *Server) oldestUnidentified(latest net.Conn) net.Conn {
	oldest, since := latest, time.Now()
	for nc, acceptedAt := range s.conns {
		if !acceptedAt.IsZero() && acceptedAt.Before(since) {
			oldest, since = nc, acceptedAt
		}
	}
	return oldest
}

// markIdentified keeps the place of a connection whose other end has said who it is.
func (s *Server) markIdentified(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.conns[nc]; ok {
		s.conns[nc] = time.Time{}
	}
}

func (s *Server) forgetConn(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, nc)
}

// serveConn is the life of a connection.
func (s *Server) serveConn(nc net.Conn) {
	accepted := nc
	defer s.forgetConn(accepted)
	nc, err := s.authenticate(nc)
	l := newLink(nc, s.params.Limits, s.params.Metrics)
	var prefix []byte
	if err == nil {
		prefix, err = readMagic(nc)
	}
	if err == nil && string(prefix) != magic {
		err = s.serveOtherProtocol(nc, prefix, func() { s.forgetConn(accepted) })
		if err == nil {
			return // somebody else's now
		}
	}
	s.mu.Lock()
	renewals := s.renewals
	s.mu.Unlock()
	var hello Hello
	if err == nil {
		hello, err = s.handshake(l)
	}
	if err == nil {
		s.markIdentified(accepted)
		err = nc.SetDeadline(time.Time{})
	}
	if err != nil {
		l.fail(err)
		s.params.Metrics.reportRefusal(s.params.Log, remoteHost(nc), err)
		return
	}
	s.serveCalls(l, hello, renewals)
}

// authenticate finds out who is there, within the time for a handshake. The connection is returned with an error too.
func (s *Server) authenticate(nc net.Conn) (net.Conn, error) {
	if err := nc.SetDeadline(time.Now().Add(s.params.Limits.Handshake)); err != nil {
		return nc, err
	}
	if s.params.Secure == nil {
		return nc, nil
	}
	secured, err := s.params.Secure(nc)
	if err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
			return nc, errClosedLocally // who comes and goes without a word looks whether the port is open
		}
		return nc, refusalf(reasonUnproved, "%w", err)
	}
	return secured, nil
}

// readMagic reads until the magic word is complete or it is clear that it does not come, and never beyond it.
func readMagic(nc net.Conn) ([]byte, error) {
	var prefix [len(magic)]byte
	got := 0
	for got < len(prefix) {
		n, err := nc.Read(prefix[got:])
		got += n
		if string(prefix[:got]) != magic[:got] {
			return prefix[:got], nil
		}
		if err != nil {
			return nil, magicReadError(err, got)
		}
	}
	return prefix[:], nil
}

func magicReadError(err error, got int) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return refusalf(reasonSlowHandshake, "the peer did not begin the handshake in time")
	case got > 0:
		return unexpectedEOF(err, got)
	default:
		return errClosedLocally // who comes and goes without a word looks whether the port is open
	}
}

// notHTTPResponse is what an HTTP client gets on a node's port.
const notHTTPResponse = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n" +
	"Content-Length: 63\r\n\r\nThis port is for the nodes of a holon cluster, it is not HTTP.\r\n"

// forbiddenResponseFormat is what a process gets that may not speak to this node, whatever it wanted to say.
const forbiddenResponseFormat = "HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n" +
	"Content-Length: %d\r\n\r\n%s\n"

// serveOtherProtocol deals with a connection that opens otherwise. With an error it is refused, without it is not ours any more: it is
// forgotten first, or closing the server would still close it.
func (s *Server) serveOtherProtocol(nc net.Conn, prefix []byte, forget func()) error {
	opening := string(prefix)
	switch {
	case len(opening) > len(magicPrefix) && strings.HasPrefix(opening, magicPrefix):
		return rejectHandshake(nc, refusalf(reasonVersion, "the peer opens with %q, this node with %q", opening, magic))
	case trust.PeerOf(nc).Rejection() != nil:
		why := trust.PeerOf(nc).Rejection()
		writeFinalResponse(nc, fmt.Appendf(nil, forbiddenResponseFormat, len(why.Error())+1, why))
		return refusalf(reasonUnproved, "%w", why)
	case s.params.Other != nil:
		if err := nc.SetDeadline(time.Time{}); err != nil {
			return err
		}
		forget()
		s.params.Other(&trust.Peeked{Conn: nc, First: prefix})
		return nil
	case opening[0] >= 'A' && opening[0] <= 'Z':
		writeFinalResponse(nc, []byte(notHTTPResponse))
		return refusalf(reasonHTTP, "an HTTP client on a port for nodes")
	default:
		return refusalf(reasonGarbage, "a connection that opens with %q", opening)
	}
}

// handshake opens a connection from the acceptor's side, after its magic word. Why it does not is told to the peer.
func (s *Server) handshake(l *link) (Hello, error) {
	h, err := l.in.readHello(s.params.Hello().Release)
	if err == nil {
		err = s.checkPeer(l.nc, h)
	}
	if err == nil && s.isDraining() {
		err = refusalf(reasonDraining, "this node is going away")
	}
	if err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = refusalf(reasonSlowHandshake, "no hello within %s", s.params.Limits.Handshake)
		}
		return h, rejectHandshake(l.nc, err)
	}
	opening, err := appendOpening(nil, s.params.Hello())
	if err != nil {
		return h, err
	}
	_, err = l.nc.Write(opening)
	return h, err
}

// checkPeer decides whether a peer may stay, by what is proved of it first.
func (s *Server) checkPeer(nc net.Conn, h Hello) error {
	identity := trust.PeerOf(nc)
	if err := identity.Rejection(); err != nil {
		return refusalf(reasonUnproved, "%s: %w", h, err)
	}
	if !identity.Is(h.Node) {
		return refusalf(reasonUnproved, "%s claims to be %s", identity.Node, h)
	}
	if s.params.Check == nil {
		return nil
	}
	if err := s.params.Check(h); err != nil {
		return refusalf(reasonPeer, "%s: %w", h, err)
	}
	return nil
}

// serveCalls reads a peer's calls until the connection ends. renewals is the server's count before the handshake.
func (s *Server) serveCalls(l *link, hello Hello, renewals int) {
	p := &serverConn{link: l, exec: s.exec, hello: hello, connectedAt: time.Now(), names: newInterner(), identity: trust.PeerOf(l.nc), calls: make(map[uint64]*task)}
	p.start()
	s.params.Metrics.acceptedConns.Add(1)
	s.addPeer(p, renewals)
	p.readLoop()
	s.params.Metrics.acceptedConns.Add(-1)
	p.cancelAllCalls()
	p.tasks.Wait()
	p.goroutines.Wait()
	s.removePeer(p)
	s.params.Metrics.reportRefusal(s.params.Log, hello.String(), p.cause)
}

// rejectHandshake tells a peer why it is not welcome, in the form that never changes. It returns why.
func rejectHandshake(nc net.Conn, why error) error {
	e := &status.Error{Code: status.Malformed, Message: why.Error()}
	if r, ok := errors.AsType[*refusalError](why); ok {
		e.Reason, e.Message = r.reason, r.err.Error()
		switch r.reason {
		case reasonDraining:
			e.Code = status.Unavailable
		case reasonPeer, reasonUnproved, reasonVersion:
			e.Code = status.PermissionDenied
		}
	}
	writeFinalResponse(nc, appendFrame([]byte(magic), kindError, 0, appendError(nil, e, true)))
	return why
}

// maxLingerBytes bounds what is read of a request after it was refused.
const maxLingerBytes = 64 << 10

// writeFinalResponse writes an answer after which the connection ends. It reads on for a moment, for closing with something
// unread destroys the answer on its way.
func writeFinalResponse(nc net.Conn, response []byte) {
	if _, err := nc.Write(response); err != nil {
		return
	}
	half, ok := nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil || nc.SetReadDeadline(time.Now().Add(lingerTimeout)) != nil {
		return
	}
	io.CopyN(io.Discard, nc, maxLingerBytes) //nolint:errcheck // it is over either way
}

// remoteHost is a peer that has not said its name.
func remoteHost(nc net.Conn) string {
	addr := nc.RemoteAddr().String()
	if h, _, err := net.SplitHostPort(addr); err == nil {
		return h
	}
	return addr
}
