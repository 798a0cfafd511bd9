package wire

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"holon/transport/runtime/peers/trust"
	"holon/transport/status"
)

// acceptRetryDelay is the pause after a temporary error of Accept, such as too many open files.
const acceptRetryDelay = 50 * time.Millisecond

// acceptLoop accepts connections until the listener is closed, and serves each on its own goroutine.
func (s *Server) acceptLoop(ln net.Listener, onFailure func(error)) {
	for {
		nc, err := ln.Accept()
		if err != nil {
			if s.isDraining() {
				return
			}
			if isTemporary(err) {
				s.params.Log.Warn("accept failed, trying again", "err", err)
				<-time.After(acceptRetryDelay)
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

// isTemporary reports whether an error of Accept may pass, such as a shortage of file descriptors.
func isTemporary(err error) bool {
	var t interface{ Temporary() bool }
	return errors.As(err, &t) && t.Temporary() && !errors.Is(err, net.ErrClosed)
}

// admitConn registers a new connection, and reports whether to serve it.
//
// At Limits.Connections, it closes the oldest connection that is still in its handshake. If all have finished their handshakes, it
// refuses the new connection. Real nodes finish the handshake at once, so silent clients cannot lock them out.
func (s *Server) admitConn(nc net.Conn) bool {
	s.mu.Lock()
	open, closed := len(s.conns), s.closed
	var evicted net.Conn
	if closed {
		evicted = nc
	} else if open >= s.params.Limits.Connections {
		evicted = s.oldestConnInHandshake(nc)
		delete(s.conns, evicted)
	}
	if evicted != nc {
		s.conns[nc] = time.Now()
	}
	s.mu.Unlock()
	if evicted == nil {
		return true
	}
	evicted.Close() //nolint:errcheck // the connection is being refused
	if !closed {
		s.params.Metrics.reportRefusal(s.params.Log, remoteHost(evicted), refusalf(reasonConnections, "%d connections are open", open))
	}
	return evicted != nc
}

// oldestConnInHandshake returns the oldest connection that has not finished its handshake, or latest if all have. The caller holds mu.
func (s *Server) oldestConnInHandshake(latest net.Conn) net.Conn {
	oldest, since := latest, time.Now()
	for nc, acceptedAt := range s.conns {
		if !acceptedAt.IsZero() && acceptedAt.Before(since) {
			oldest, since = nc, acceptedAt
		}
	}
	return oldest
}

// markHandshakeDone records that a connection has finished its handshake. It can then no longer be closed in favor of a new
// connection.
func (s *Server) markHandshakeDone(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.conns[nc]; ok {
		s.conns[nc] = time.Time{}
	}
}

func (s *Server) untrackConn(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, nc)
}

// serveConn authenticates an accepted connection, performs the handshake, and then serves calls until the connection ends.
func (s *Server) serveConn(nc net.Conn) {
	accepted := nc
	defer s.untrackConn(accepted)
	nc, err := s.authenticate(nc)
	l := newFramedConn(nc, s.params.Limits, s.params.Metrics)
	var prefix []byte
	if err == nil {
		prefix, err = readMagic(nc)
	}
	if err == nil && string(prefix) != magic {
		err = s.serveOtherProtocol(nc, prefix, func() { s.untrackConn(accepted) })
		if err == nil {
			return // ServerParams.Other owns the connection now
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
		s.markHandshakeDone(accepted)
		err = nc.SetDeadline(time.Time{})
	}
	if err != nil {
		l.fail(err)
		s.params.Metrics.reportRefusal(s.params.Log, remoteHost(nc), err)
		return
	}
	s.serveCalls(l, hello, renewals)
}

// authenticate verifies the identity of the connecting node, with ServerParams.Secure. It also sets the deadline for the whole
// handshake. Even after an error it returns a connection, which the caller must close.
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
			return nc, errClosedLocally // probably a port check, which is not worth a log line
		}
		return nc, refusalf(reasonUnproved, "%w", err)
	}
	return secured, nil
}

// readMagic reads the protocol's opening bytes, "HOLON/1\n", and stops early if the input differs from them. It returns the bytes
// read, and never reads beyond the opening bytes.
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
			return nil, classifyOpeningBytesError(err, got)
		}
	}
	return prefix[:], nil
}

// classifyOpeningBytesError classifies an error from reading the protocol's opening bytes. bytesRead is how many of them had arrived.
func classifyOpeningBytesError(err error, bytesRead int) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return refusalf(reasonSlowHandshake, "the peer did not begin the handshake in time")
	case bytesRead > 0:
		return unexpectedEOF(err, bytesRead)
	default:
		return errClosedLocally // probably a port check, which is not worth a log line
	}
}

// notHTTPResponse is sent to an HTTP client if the server has no ServerParams.Other.
const notHTTPResponse = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n" +
	"Content-Length: 63\r\n\r\nThis port is for the nodes of a holon cluster, it is not HTTP.\r\n"

// forbiddenResponseFormat is the response to an untrusted client that uses another protocol. Its arguments are the body's length and
// the reason.
const forbiddenResponseFormat = "HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n" +
	"Content-Length: %d\r\n\r\n%s\n"

// serveOtherProtocol handles a connection that does not begin with this protocol's opening bytes. prefix holds the bytes read so far.
//
// It either returns an error that refuses the connection, or passes the connection to ServerParams.Other. In that case it first calls
// untrackConn, so that Server.Close does not close the connection.
func (s *Server) serveOtherProtocol(nc net.Conn, prefix []byte, untrackConn func()) error {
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
		untrackConn()
		s.params.Other(&trust.Peeked{Conn: nc, First: prefix})
		return nil
	case opening[0] >= 'A' && opening[0] <= 'Z':
		writeFinalResponse(nc, []byte(notHTTPResponse))
		return refusalf(reasonHTTP, "an HTTP client on a port for nodes")
	default:
		return refusalf(reasonGarbage, "a connection that opens with %q", opening)
	}
}

// handshake reads and checks the connecting node's description of itself (its hello), and responds with this node's. The caller has
// already read the protocol's opening bytes. A node that is refused receives the reason in an error frame.
func (s *Server) handshake(l *framedConn) (Hello, error) {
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
	opening, err := appendMagicAndHello(nil, s.params.Hello())
	if err != nil {
		return h, err
	}
	_, err = l.nc.Write(opening)
	return h, err
}

// checkPeer returns an error if the connecting node must be refused. It checks that node's certificate first, and then runs
// ServerParams.Check.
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

// serveCalls serves the calls of a peer until the connection ends and all handlers have returned. renewalsAtHandshake is the value of s.renewals
// before the handshake. If it has changed since, this node's description may be outdated, and the peer must reconnect.
func (s *Server) serveCalls(l *framedConn, hello Hello, renewalsAtHandshake int) {
	conn := &serverConn{framedConn: l, exec: s.exec, hello: hello, connectedAt: time.Now(), names: newStringInterner(), identity: trust.PeerOf(l.nc), calls: make(map[uint64]*callTask)}
	conn.start()
	s.params.Metrics.acceptedConns.Add(1)
	s.addPeer(conn, renewalsAtHandshake)
	conn.readLoop()
	s.params.Metrics.acceptedConns.Add(-1)
	conn.cancelAllCalls()
	conn.tasks.Wait()
	conn.goroutines.Wait()
	s.removePeer(conn)
	s.params.Metrics.reportRefusal(s.params.Log, hello.String(), conn.cause)
}

// rejectHandshake sends the reason for a refusal to the dialer, in the format that every version can read. It returns why unchanged.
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

// maxLingerBytes limits how much input writeFinalResponse discards.
const maxLingerBytes = 64 << 10

// writeFinalResponse writes the last response on a connection, and then discards input for a moment. Closing a TCP connection with
// unread input resets it, which could destroy the response before the client has read it.
func writeFinalResponse(nc net.Conn, response []byte) {
	if _, err := nc.Write(response); err != nil {
		return
	}
	half, ok := nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil || nc.SetReadDeadline(time.Now().Add(lingerTimeout)) != nil {
		return
	}
	io.CopyN(io.Discard, nc, maxLingerBytes) //nolint:errcheck // the connection ends in any case
}

// remoteHost returns the host of the remote address. It identifies a peer in the log until the peer has sent its name.
func remoteHost(nc net.Conn) string {
	addr := nc.RemoteAddr().String()
	if h, _, err := net.SplitHostPort(addr); err == nil {
		return h
	}
	return addr
}
