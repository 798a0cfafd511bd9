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

// Handler serves one call and writes the body of the reply. r, r.Body and reply are valid only until it returns. ctx has the caller's
// deadline, and is canceled when the caller cancels, the connection ends, or the handler returns.
type Handler func(ctx context.Context, r *Request, reply *bytes.Buffer) error

// ServerParams are the parameters of NewServer. Handler, Hello, Log and Metrics are required.
type ServerParams struct {
	Handler Handler
	// Hello returns this node's description for the handshake.
	Hello func() Hello
	// Secure authenticates an accepted connection, and returns a connection whose identity trust.PeerOf can read. If Secure is nil,
	// dialers are not authenticated.
	Secure func(net.Conn) (net.Conn, error)
	// Check returns an error to refuse a peer, which then receives the error's text. A nil Check accepts every peer.
	Check func(Hello) error
	// Other takes over connections that use another protocol, such as HTTP. It can read them from their first byte, and must return
	// quickly. If Other is nil, such connections are refused.
	Other   func(net.Conn)
	Limits  Limits
	Log     *slog.Logger
	Metrics *Metrics
}

// Server accepts connections from other nodes and serves their calls. This file has its life cycle, and accept.go the steps from
// Accept to the end of the handshake.
type Server struct {
	params ServerParams
	exec   *callExecutor

	// mu guards the fields from here to drained. No other lock is taken while it is held.
	mu       sync.Mutex
	ln       net.Listener
	conns    map[net.Conn]time.Time // when each open connection was accepted; zero after its handshake
	peers    map[*serverConn]struct{}
	draining bool
	closed   bool
	// renewals counts how often Renew has made all peers reconnect.
	renewals int
	// drained is closed when the server is draining and the last peer has disconnected.
	drained     chan struct{}
	drainedOnce sync.Once

	goroutines sync.WaitGroup
}

// Peer describes a node that is connected to a Server.
type Peer struct {
	Hello    Hello
	Addr     string
	Since    time.Time
	InFlight int
}

// NewServer returns a server. Call Start to make it accept connections.
func NewServer(p ServerParams) (*Server, error) {
	if p.Handler == nil || p.Hello == nil || p.Log == nil || p.Metrics == nil {
		return nil, errors.New("a wire server needs Handler, Hello, Log and Metrics")
	}
	if err := p.Limits.Validate(); err != nil {
		return nil, err
	}
	s := &Server{
		params: p, exec: &callExecutor{handler: p.Handler, log: p.Log, tasks: make(chan *callTask)},
		conns: make(map[net.Conn]time.Time), peers: make(map[*serverConn]struct{}), drained: make(chan struct{}),
	}
	s.exec.taskPool.New = func() any { return new(callTask) }
	p.Metrics.server.Store(s)
	return s, nil
}

// Start accepts connections from ln in the background. Drain and Close close ln. If accepting fails permanently, onFailure is called
// once; it must not wait for the server to stop.
func (s *Server) Start(ln net.Listener, onFailure func(error)) {
	s.mu.Lock()
	s.ln = ln
	if s.draining || s.closed {
		s.closeListener()
	}
	s.mu.Unlock()
	s.goroutines.Go(func() { s.acceptLoop(ln, onFailure) })
}

// InFlight returns the number of running calls.
func (s *Server) InFlight() int { return int(s.exec.inFlight.Load()) }

// Connections returns the connected peers, in no particular order.
func (s *Server) Connections() []Peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Peer, 0, len(s.peers))
	for p := range s.peers {
		out = append(out, Peer{Hello: p.hello, Addr: p.nc.RemoteAddr().String(), Since: p.connectedAt, InFlight: int(p.inFlight.Load())})
	}
	return out
}

// Drain ends all connections without losing a call. It stops accepting connections, sends a go-away to every peer, and lets the
// accepted calls finish. Each connection is closed once its peer has acknowledged the go-away and all responses are written.
//
// Drain returns when the last connection is closed, or with an error if ctx ends first. Call Close afterwards in either case.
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

// Review removes peers that are no longer trusted, in two steps. When isTrusted first returns false for a peer, Review sends it a
// go-away frame, which lets its running calls finish. If the peer already has a go-away, for example from the previous Review, its
// connection is closed.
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
			p.nc.Close() //nolint:errcheck // the read loop cleans up
		}
		p.goAway()
	}
}

// Renew makes all peers reconnect, so that a new handshake gives them this node's current list of methods. Calls that were sent on the
// old connections still complete there.
func (s *Server) Renew() {
	s.mu.Lock()
	s.renewals++
	peers := slices.Collect(maps.Keys(s.peers))
	s.mu.Unlock()
	for _, p := range peers {
		p.goAwayAfter(math.MaxUint64)
	}
}

// Close closes all connections, which cancels the contexts of the handlers. It waits until all goroutines of the server have ended,
// including the handlers.
func (s *Server) Close() error {
	s.mu.Lock()
	s.closed = true
	s.closeListener()
	for nc := range s.conns {
		nc.Close() //nolint:errcheck // the read loop cleans up
	}
	s.mu.Unlock()
	s.goroutines.Wait()
	s.exec.stop()
	return nil
}

// addPeer registers a connection after its handshake. During the handshake, the server may have begun to drain or told all peers to
// reconnect. The new peer has missed that notice, so addPeer sends it now.
func (s *Server) addPeer(p *serverConn, renewalsAtHandshake int) {
	s.mu.Lock()
	s.peers[p] = struct{}{}
	draining, outdated := s.draining, s.renewals != renewalsAtHandshake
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

// notifyIfDrained wakes Drain if no peer is left. The caller holds mu.
func (s *Server) notifyIfDrained() {
	if s.draining && len(s.peers) == 0 {
		s.drainedOnce.Do(func() { close(s.drained) })
	}
}

// isDraining reports whether Drain or Close was called.
func (s *Server) isDraining() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.draining || s.closed
}

// closeListener closes the listener if there is one. The caller holds mu.
func (s *Server) closeListener() {
	if s.ln != nil {
		s.ln.Close() //nolint:errcheck // an error means that it is closed already
	}
}
