package httpserver

import (
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"time"
)

// gate is a listener that lets so many connections in at once, and so many of one address. Those over the second limit
// are closed. Of those over the first, one is held and the others wait in the socket.
type gate struct {
	net.Listener
	server *Server

	closed chan struct{}
	close  func() error
}

func newGate(ln net.Listener, s *Server) *gate {
	g := &gate{Listener: ln, server: s, closed: make(chan struct{})}
	g.close = sync.OnceValue(func() error {
		close(g.closed)
		return ln.Close()
	})
	return g
}

// Accept returns the next connection of a client that may have one more.
func (g *gate) Accept() (net.Conn, error) {
	for {
		c, err := g.Listener.Accept()
		if err != nil {
			return nil, err
		}
		addr := clientAddr(c)
		if !g.server.shares.add(addr, 1, false) {
			g.server.front.Met(ManyOfAddress)
			_ = c.Close() // refused: there is nothing to add to a failure of closing it
			continue
		}
		boundUnsent(c)
		var secure *tls.Conn
		if g.server.tls != nil {
			secure = tls.Server(c, g.server.tls)
			c = secure
		}
		slot := g.enter()
		g.server.open.Begin()
		g.server.front.Opened(1)
		in := &conn{Conn: c, server: g.server, greeting: secure, release: sync.OnceFunc(func() {
			g.server.shares.add(addr, -1, true)
			if slot {
				<-g.server.slots
			}
			g.server.front.Opened(-1)
			g.server.open.End()
		})}
		in.present.server, in.present.conn = g.server, in
		if slot {
			g.server.guests.add(in)
		}
		return in, nil
	}
}

// Close lets nobody in any more. Connections that are inside stay.
func (g *gate) Close() error { return g.close() }

// enter waits for a slot, and reports whether it took one. Where there is none, the client that has been idle longest
// makes room. It waits with a client in its hands, so that what is counted are clients that wait, and not a server that
// has just enough. When the server stops, that client goes in without: it has been accepted, and nobody else will answer it.
func (g *gate) enter() bool {
	slots := g.server.slots
	if slots == nil {
		return false
	}
	select {
	case slots <- struct{}{}:
		return true
	default:
	}
	for told := false; ; {
		if !g.server.guests.closeIdlest() && !told {
			told = true
			g.server.front.Waits(g.Addr())
		}
		select {
		case slots <- struct{}{}:
			return true
		case <-g.closed:
			return false
		case <-time.After(spareIdle / 4): // somebody may have been idle for long enough by now
		}
	}
}

// perAddress counts the connections of each client; a nil one counts none. Those of a Unix socket are not counted either:
// they have no address, and come from a proxy that many use.
type perAddress struct {
	max int

	mu   sync.Mutex
	open map[netip.Addr]int
}

// add changes the count of an address, and reports whether the new count is within the limit. A change that exceeds the limit is
// made only with force.
func (p *perAddress) add(a netip.Addr, change int, force bool) bool {
	if p.max <= 0 || !a.IsValid() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.open[a] + change
	if n == 0 {
		delete(p.open, a)
	} else if n <= p.max || force {
		p.open[a] = n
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

// spareIdle is for how long a connection must have been idle before it is closed to let another client in. One that was used just now
// is likely to be used again, and its next request could cross the close.
const spareIdle = time.Second

// guests are the open connections of a server with a limit.
type guests struct {
	mu  sync.Mutex
	all map[*conn]struct{}
}

func (g *guests) add(c *conn) {
	c.rests()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.all[c] = struct{}{}
}

func (g *guests) remove(c *conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.all, c)
}

// closeIdlest closes the connection that has been idle longest, and reports whether there was one that may be closed.
func (g *guests) closeIdlest() bool {
	now := time.Now()
	for {
		var idlest *conn
		longest := spareIdle
		g.mu.Lock()
		for c := range g.all {
			if since := c.resting.Load(); c.now() <= waiting && since != nil && now.Sub(*since) >= longest {
				idlest, longest = c, now.Sub(*since)
			}
		}
		g.mu.Unlock()
		if idlest == nil {
			return false
		}
		if at := idlest.now(); at <= waiting && idlest.phase.CompareAndSwap(uint32(at), uint32(over)) {
			_ = idlest.Close() // whoever serves it finds it closed
			return true
		}
	}
}
