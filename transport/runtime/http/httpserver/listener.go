package httpserver

import (
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"time"
)

// limitListener enforces the connection limits of a Server. If one client address has too many connections, it closes the new
// connection. If the server as a whole has too many, one accepted connection waits until another closes, and further clients wait in
// the socket's backlog.
type limitListener struct {
	net.Listener
	server *Server

	closed chan struct{}
	close  func() error
}

func newLimitListener(ln net.Listener, s *Server) *limitListener {
	g := &limitListener{Listener: ln, server: s, closed: make(chan struct{})}
	g.close = sync.OnceValue(func() error {
		close(g.closed)
		return ln.Close()
	})
	return g
}

// Accept returns the next connection that is within the limits.
func (l *limitListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		addr := clientAddr(c)
		if !l.server.connsByAddress.add(addr, 1, false) {
			l.server.handler.LimitExceeded(TooManyFromAddress)
			_ = c.Close() // the connection is refused, so the error does not matter
			continue
		}
		limitUnsentBytes(c)
		var secure *tls.Conn
		if l.server.tls != nil {
			secure = tls.Server(c, l.server.tls)
			c = secure
		}
		slot := l.acquireConnSlot()
		l.server.openConns.Begin()
		l.server.handler.ConnectionsChanged(1)
		accepted := &conn{Conn: c, server: l.server, pendingTLS: secure, release: sync.OnceFunc(func() {
			l.server.connsByAddress.add(addr, -1, true)
			if slot {
				<-l.server.slots
			}
			l.server.handler.ConnectionsChanged(-1)
			l.server.openConns.End()
		})}
		accepted.exchange.server, accepted.exchange.conn = l.server, accepted
		if slot {
			l.server.tracked.add(accepted)
		}
		return accepted, nil
	}
}

// Close stops accepting. Open connections stay open.
func (l *limitListener) Close() error { return l.close() }

// acquireConnSlot waits until Limits.MaxConns allows another connection, and reports whether the connection now counts towards that
// limit. At the limit, it evicts the connection that has been idle longest.
//
// It runs after a connection has been accepted, so that the metric counts only clients that really wait. If the server stops, the
// waiting client is served without being counted, because no other server can take over an accepted connection.
func (l *limitListener) acquireConnSlot() bool {
	slots := l.server.slots
	if slots == nil {
		return false
	}
	select {
	case slots <- struct{}{}:
		return true
	default:
	}
	for reported := false; ; {
		if !l.server.tracked.closeLongestIdle() && !reported {
			reported = true
			l.server.handler.ClientWaiting(l.Addr())
		}
		select {
		case slots <- struct{}{}:
			return true
		case <-l.closed:
			return false
		case <-time.After(minIdleBeforeEvict / 4): // a connection may have been idle for long enough by now
		}
	}
}

// addressCounter counts the connections or streams of each client address. If max is 0, it counts nothing. It also ignores the clients
// of a Unix socket, which have no address and are usually a proxy that many clients share.
type addressCounter struct {
	max int

	mu     sync.Mutex
	counts map[netip.Addr]int
}

// add changes the count of an address by delta, and reports whether the new count is within the limit. If it is not, the change is
// stored only if evenOverLimit is true.
func (c *addressCounter) add(a netip.Addr, delta int, evenOverLimit bool) bool {
	if c.max <= 0 || !a.IsValid() {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.counts[a] + delta
	if n == 0 {
		delete(c.counts, a)
	} else if n <= c.max || evenOverLimit {
		c.counts[a] = n
	}
	return n <= c.max
}

// clientAddr returns the address under which a connection is counted. With IPv6, a whole /64 counts as one client.
func clientAddr(c net.Conn) netip.Addr {
	ap, _ := netip.ParseAddrPort(c.RemoteAddr().String()) // the zero value for a Unix socket
	a := ap.Addr().Unmap()
	if a.Is6() {
		return netip.PrefixFrom(a, 64).Masked().Addr()
	}
	return a
}

// minIdleBeforeEvict is how long a connection must be idle before it may be closed for a waiting client. A connection that was used
// more recently is likely to be used again, and its next request could race with the close.
const minIdleBeforeEvict = time.Second

// connSet tracks the open connections of a server that has a connection limit, so that idle ones can be evicted.
type connSet struct {
	mu    sync.Mutex
	conns map[*conn]struct{}
}

func (s *connSet) add(c *conn) {
	c.markIdle()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns[c] = struct{}{}
}

func (s *connSet) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// closeLongestIdle closes the connection that has been idle longest, and reports whether any had been idle for minIdleBeforeEvict.
func (s *connSet) closeLongestIdle() bool {
	now := time.Now()
	for {
		var idlest *conn
		longest := minIdleBeforeEvict
		s.mu.Lock()
		for c := range s.conns {
			if since := c.idleSince.Load(); c.currentPhase() <= phaseAwaitingRequest && since != nil && now.Sub(*since) >= longest {
				idlest, longest = c, now.Sub(*since)
			}
		}
		s.mu.Unlock()
		if idlest == nil {
			return false
		}
		if at := idlest.currentPhase(); at <= phaseAwaitingRequest && idlest.phase.CompareAndSwap(uint32(at), uint32(phaseFailed)) {
			_ = idlest.Close() // net/http notices the closed connection
			return true
		}
	}
}
