package wire

import (
	"errors"
	"io"
	"net"
	"time"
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

// isDraining reports whether the server takes no more connections.
func (s *Server) isDraining() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.draining || s.closed
}

// host is a peer that has not said its name.
func host(nc net.Conn) string {
	addr := nc.RemoteAddr().String()
	if h, _, err := net.SplitHostPort(addr); err == nil {
		return h
	}
	return addr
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
