package wire

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"slices"
	"sync"
	"time"
)

// Handler does the work of a call and writes the reply. r, its Body and reply are valid until it returns. ctx carries
// the caller's deadline and ends when the caller leaves, its connection dies, or the handler has returned.
type Handler func(ctx context.Context, r *Request, reply *bytes.Buffer) error

// ServerParams are what a server needs.
type ServerParams struct {
	Handler Handler
	// Hello is what this node tells of itself.
	Hello func() Hello
	// Secure finds out who has dialled, with which the connection is as a trust.Door has it; nil asks nobody for proof.
	Secure func(net.Conn) (net.Conn, error)
	// Check decides whether a peer may stay; nil takes any. The peer is told why not.
	Check func(Hello) error
	// Other takes over connections that do not open as this package's do, with nothing read of them; it returns soon.
	// Without it they are refused.
	Other   func(net.Conn)
	Limits  Limits
	Log     *slog.Logger
	Metrics *Metrics
}

// Server serves the calls of other nodes.
type Server struct {
	params ServerParams
	exec   *executor

	// mu guards what follows; no other lock is taken under it.
	mu       sync.Mutex
	ln       net.Listener
	conns    map[net.Conn]time.Time // accepted and not ended, and when; zero for peers
	peers    map[*serverConn]struct{}
	draining bool
	closed   bool
	// renewals counts the calls of Renew.
	renewals int
	// drained is closed when draining has ended the last peer.
	drained chan struct{}

	goroutines sync.WaitGroup
}

// Peer is a node that calls this one.
type Peer struct {
	Hello    Hello
	Addr     string
	Since    time.Time
	InFlight int
}

// NewServer returns a server that Start starts.
func NewServer(p ServerParams) (*Server, error) {
	if p.Handler == nil || p.Hello == nil || p.Log == nil || p.Metrics == nil {
		return nil, errors.New("a wire server needs Handler, Hello, Log and Metrics")
	}
	if err := p.Limits.Validate(); err != nil {
		return nil, err
	}
	s := &Server{
		params: p, exec: &executor{handler: p.Handler, log: p.Log, tasks: make(chan *task)},
		conns: make(map[net.Conn]time.Time), peers: make(map[*serverConn]struct{}), drained: make(chan struct{}),
	}
	s.exec.taskPool.New = func() any { return new(task) }
	p.Metrics.server.Store(s)
	return s, nil
}

// Start accepts connections of ln, which it closes in the end. died is called once when accepting fails for good; it
// must not wait for the server.
func (s *Server) Start(ln net.Listener, onFailure func(error)) {
	s.mu.Lock()
	s.ln = ln
	if s.draining || s.closed {
		s.closeListener()
	}
	s.mu.Unlock()
	s.goroutines.Go(func() { s.acceptLoop(ln, onFailure) })
}

// InFlight returns how many calls are being worked on.
func (s *Server) InFlight() int { return int(s.exec.inFlight.Load()) }

// Connections returns the peers that are connected, in no order.
func (s *Server) Connections() []Peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Peer, 0, len(s.peers))
	for p := range s.peers {
		out = append(out, Peer{Hello: p.hello, Addr: p.nc.RemoteAddr().String(), Since: p.connectedAt, InFlight: int(p.inFlight.Load())})
	}
	return out
}

// Drain ends all connections without losing a call: it takes no new ones, tells every peer to go elsewhere, answers
// what was accepted and closes each connection when its peer knows. It returns when the last is closed, or with an
// error when ctx ends first. Close comes after it in any case.
func (s *Server) Drain(ctx context.Context) error {
	s.mu.Lock()
	s.draining = true
	s.closeListener()
	peers := slices.Collect(maps.Keys(s.peers))
	s.notifyIfDrained()
	s.mu.Unlock()
	for _, p := range peers {
		p.goAway()
	}
	select {
	case <-s.drained:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%d calls from %d nodes are left: %w", s.InFlight(), len(s.Connections()), ctx.Err())
	}
}

// Review sends peers elsewhere that fine does not take any more, as Drain does with all, and ends the connections of those that are still
// there at the next review.
func (s *Server) Review(isTrusted func(net.Conn) bool) {
	s.mu.Lock()
	peers := slices.Collect(maps.Keys(s.peers))
	s.mu.Unlock()
	for _, p := range peers {
		if isTrusted(p.nc) {
			continue
		}
		p.mu.Lock()
		sentGoAway := p.goAwaySent
		p.mu.Unlock()
		if sentGoAway {
			p.nc.Close() //nolint:errcheck // its reader sees to the rest
		}
		p.goAway()
	}
}

// Renew asks the peers to connect anew, so that they read this node's Hello again. All calls that they have sent on the old connections
// are answered there.
func (s *Server) Renew() {
	s.mu.Lock()
	s.renewals++
	peers := slices.Collect(maps.Keys(s.peers))
	s.mu.Unlock()
	for _, p := range peers {
		p.goAwayAfter(math.MaxUint64)
	}
}

// Close ends all connections, and the contexts of the handlers with them. It returns when nothing of the server runs
// any more, a handler neither.
func (s *Server) Close() error {
	s.mu.Lock()
	s.closed = true
	s.closeListener()
	for nc := range s.conns {
		nc.Close() //nolint:errcheck // its reader sees to the rest
	}
	s.mu.Unlock()
	s.goroutines.Wait()
	s.exec.stop()
	return nil
}

// addPeer notes a peer. One that shook hands while Drain or Renew began is sent away like the others.
func (s *Server) addPeer(p *serverConn, renewals int) {
	s.mu.Lock()
	s.peers[p] = struct{}{}
	draining, outdated := s.draining, s.renewals != renewals
	s.mu.Unlock()
	if draining {
		p.goAway()
	} else if outdated {
		p.goAwayAfter(math.MaxUint64)
	}
}

func (s *Server) removePeer(p *serverConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.peers, p)
	s.notifyIfDrained()
}

// notifyIfDrained wakes Drain when nobody is left. The caller holds mu.
func (s *Server) notifyIfDrained() {
	if !s.draining || len(s.peers) > 0 {
		return
	}
	select {
	case <-s.drained:
	default:
		close(s.drained)
	}
}

// isDraining reports whether the server takes no more connections.
func (s *Server) isDraining() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.draining || s.closed
}

// closeListener is called with mu held.
func (s *Server) closeListener() {
	if s.ln != nil {
		s.ln.Close() //nolint:errcheck // no more connections is what is wanted
	}
}
