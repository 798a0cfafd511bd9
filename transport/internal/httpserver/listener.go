package httpserver

import (
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"time"
)

// limitListener is a listener that lets so many connections in at once, and so many of one address. Those over the second limit
// are closed. Of those over the first, one is held and the others wait in the socket.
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

// Accept returns the next connection of a client that may have one more.
func (l *limitListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		addr := clientAddr(c)
		if !l.server.connsByAddress.add(addr, 1, false) {
			l.server.handler.LimitExceeded(TooManyFromAddress)
			_ = c.Close() // refused: there is nothing to add to a failure of closing it
			continue
		}
		limitUnsent(c)
		var secure *tls.Conn
		if l.server.tls != nil {
			secure = tls.Server(c, l.server.tls)
			c = secure
		}
		slot := l.acquireSlot()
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

// Close lets nobody in any more. Connections that are inside stay.
func (l *limitListener) Close() error { return l.close() }

// acquireSlot waits for a slot, and reports whether it took one. Where there is none, the client that has been idle longest
// makes room. It waits with a client in its hands, so that what is counted are clients that wait, and not a server that
// has just enough. When the server stops, that client goes in without: it has been accepted, and nobody else will answer it.
func (l *limitListener) acquireSlot() bool {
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
		case <-time.After(minIdleBeforeEvict / 4): // somebody may have been idle for long enough by now
		}
	}
}

// addressCounter counts the connections of each client; a nil one counts none. Those of a Unix socket are not counted either:
// they have no address, and come from a proxy that many use.
type addressCounter struct {
	max int

	mu     sync.Mutex
	counts map[netip.Addr]int
}

// add changes the count of an address, and reports whether the new count is within the limit. A change that exceeds the limit is
// made only with force.
func (p *addressCounter) add(a netip.Addr, change int, force bool) bool {
	if p.max <= 0 || !a.IsValid() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.counts[a] + change
	if n == 0 {
		delete(p.counts, a)
	} else if n <= p.max || force {
		p.counts[a] = n
	}
	return n <= p.max
}

// clientAddr is the address connections are counted by; a /64 is one client in IPv6.
func clientAddr(c net.Conn) netip.Addr {
	ap, err := netip.ParseAddrPort(c.RemoteAddr().String())
	if err != nil {
		return netip.Addr{}
	}
	a := ap.Addr().Unmap()
	if a.Is6() {
		if prefix, err := a.Prefix(64); err == nil {
			return prefix.Addr()
		}
	}
	return a
}

// minIdleBeforeEvict is for how long a connection must have been idle before it is closed to let another client in. One that was used just now
// is likely to be used again, and its next request could cross the close.
const minIdleBeforeEvict = time.Second

// connSet are the open connections of a server with a limit.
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

// closeLongestIdle closes the connection that has been idle longest, and reports whether there was one that may be closed.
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
			_ = idlest.Close() // whoever serves it finds it closed
			return true
		}
	}
}
