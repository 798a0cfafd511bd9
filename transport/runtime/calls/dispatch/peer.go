package dispatch

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/go-kit/kit/endpoint"

	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/wake"
)

// peerPool holds the connections to other nodes, with one peer for each node. It covers the nodes that run a module which this node
// may call.
type peerPool struct {
	dial func(context.Context, balance.Instance) (*wire.Conn, error)
	// stopping is closed at shutdown. A connection is then closed without waiting for its calls in flight.
	stopping chan struct{}

	// mu guards byKey and the field users of each peer. It is never held together with a peer's lock.
	mu    sync.Mutex
	byKey map[string]*peer
}

func peerPoolKey(in balance.Instance) string { return in.ID + "@" + in.Addr }

// acquire returns the endpoint that sends calls to an instance's node, and a closer that ends this use of the node. Modules on the
// same node share one peer. acquire is the sd.Factory of every module's balance.Set.
func (pp *peerPool) acquire(instance string) (endpoint.Endpoint, io.Closer, error) {
	in, err := balance.Parse(instance)
	if err != nil {
		return nil, nil, err
	}
	pp.mu.Lock()
	defer pp.mu.Unlock()
	p := pp.byKey[peerPoolKey(in)]
	if p == nil {
		p = &peer{pool: pp, instance: in, draining: make(map[*wire.Conn]bool)}
		pp.byKey[peerPoolKey(in)] = p
	}
	p.users++
	return p.send, p, nil
}

// release records that one module no longer uses the connection to a node. It reports whether no module uses that connection any more.
func (pp *peerPool) release(p *peer) (unused bool) {
	pp.mu.Lock()
	defer pp.mu.Unlock()
	p.users--
	if key := peerPoolKey(p.instance); p.users == 0 && pp.byKey[key] == p {
		delete(pp.byKey, key)
	}
	return p.users == 0
}

// find returns the peer of an instance, or nil if the pool has none.
func (pp *peerPool) find(in balance.Instance) *peer {
	pp.mu.Lock()
	defer pp.mu.Unlock()
	return pp.byKey[peerPoolKey(in)]
}

// peer manages the connection to one other node, which the calls to all of that node's modules share. It dials on demand, and backs
// off after a failure.
type peer struct {
	pool     *peerPool
	instance balance.Instance
	// users counts the modules that have an instance on this peer's node. The pool's lock guards it.
	users int

	// mu guards the fields below.
	mu   sync.Mutex
	conn *wire.Conn
	// draining holds old connections that take no new calls, but may still have calls in flight.
	draining map[*wire.Conn]bool
	// dialing is closed when the current dial ends. It is nil while no dial is in progress.
	dialing chan struct{}
	// dialErr is the error of the last dial. Until nextDialAt, calls get this error and no new dial starts. connectedAt is when the
	// last dial succeeded, and failedDials counts the failures since.
	dialErr                 error
	nextDialAt, connectedAt time.Time
	failedDials             int
	// shortLivedConns counts the consecutive connections that ended within minDialDelay.
	shortLivedConns int
	closed          bool
	// goroutines waits for the goroutines that dial or close connections.
	goroutines sync.WaitGroup
	cancelDial context.CancelFunc
}

const (
	// dialTimeout limits one dial. After a failed dial, the next one waits for minDialDelay, which doubles up to maxDialDelay.
	// Otherwise every call would dial a node that is down.
	dialTimeout  = time.Second
	minDialDelay = 50 * time.Millisecond
	maxDialDelay = time.Second
)

// connection returns a connection that accepts calls, and dials if there is none. Concurrent callers share one dial, for which each
// waits until its deadline. During the backoff after a failed dial, connection returns that dial's error at once.
func (p *peer) connection(ctx context.Context, deadline time.Time) (*wire.Conn, error) {
	for {
		p.mu.Lock()
		if c := p.conn; c != nil && acceptsCalls(c) {
			p.mu.Unlock()
			return c, nil
		}
		switch {
		case p.closed:
			p.mu.Unlock()
			return nil, errInstanceGone
		case p.conn != nil && p.connEndedTooSoon():
			p.dialErr, p.nextDialAt = errConnClosedEarly, p.connectedAt.Add(minDialDelay)
			p.drainCurrentConn()
			fallthrough
		case p.dialing == nil && time.Now().Before(p.nextDialAt):
			err := p.dialErr
			p.mu.Unlock()
			return nil, err
		case p.dialing == nil:
			p.startDial()
		}
		dialing := p.dialing
		p.mu.Unlock()
		if err := awaitDial(ctx, dialing, deadline); err != nil {
			return nil, err
		}
		p.mu.Lock()
		conn, err := p.conn, p.dialErr
		p.mu.Unlock()
		if conn == nil && err != nil {
			return nil, err
		}
	}
}

// maxQuickRenewals is how many times in a row a node is redialed at once after it has requested a new connection. The next dial then
// waits for minDialDelay, so that a node which ends every new connection causes no busy loop.
const maxQuickRenewals = 3

// connEndedTooSoon reports whether the next dial must wait, because the current connection became unusable right after it was made. The
// caller holds mu.
func (p *peer) connEndedTooSoon() bool {
	if time.Since(p.connectedAt) >= minDialDelay {
		p.shortLivedConns = 0
		return false
	}
	p.shortLivedConns++
	return !p.conn.GoingAway() || p.shortLivedConns > maxQuickRenewals
}

// awaitDial waits until a dial has ended, the deadline has passed, or ctx has ended.
func awaitDial(ctx context.Context, dialing <-chan struct{}, deadline time.Time) error {
	if deadline.IsZero() { // a call to a named node has no wait deadline, but still waits for a dial
		deadline = time.Now().Add(dialTimeout)
	}
	select {
	case <-dialing:
		return nil
	case <-time.After(time.Until(deadline)):
		return errConnectTimeout
	case <-ctx.Done():
		return errCanceledWhileConnecting
	}
}

func acceptsCalls(c *wire.Conn) bool { return c.Err() == nil && !c.GoingAway() }

// startDial dials a new connection in the background. The current connection takes no new calls, but its calls in flight may finish.
// The caller holds mu.
func (p *peer) startDial() {
	done := make(chan struct{})
	p.dialing = done
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	p.cancelDial = cancel
	p.drainCurrentConn()
	p.goroutines.Go(func() {
		conn, err := p.pool.dial(ctx, p.instance)
		cancel()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.dialing, p.dialErr = nil, err
		switch {
		case err != nil:
			p.nextDialAt = time.Now().Add(wake.Backoff{Min: minDialDelay, Max: maxDialDelay}.Delay(p.failedDials))
			p.failedDials++
		case p.closed:
			p.goroutines.Go(func() { _ = conn.Close() }) // the peer was closed during the dial
		default:
			p.conn, p.failedDials, p.connectedAt = conn, 0, time.Now()
		}
		close(done)
	})
}

// drainCurrentConn stops using the current connection, and lets its calls in flight finish. The other side then closes it. The caller holds mu.
func (p *peer) drainCurrentConn() {
	c := p.conn
	if c == nil {
		return
	}
	p.conn = nil
	p.draining[c] = true
	p.goroutines.Go(func() {
		<-c.Done()
		_ = c.Close() // the connection has ended, so this only waits for its goroutines
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.draining, c)
	})
}

// Close releases one module's use of the peer. After the last use, it closes the connections and waits for the peer's goroutines.
func (p *peer) Close() error {
	if !p.pool.release(p) {
		return nil
	}
	p.mu.Lock()
	p.closed = true
	if p.cancelDial != nil {
		p.cancelDial()
	}
	conns := slices.Collect(maps.Keys(p.draining))
	if p.conn != nil {
		conns = append(conns, p.conn)
		p.conn = nil
	}
	p.mu.Unlock()
	var errs []error
	for _, c := range conns {
		// Calls in flight may finish first: service discovery can be wrong about a node that it reports as gone.
		for open := true; open && c.InFlight() > 0; {
			open = c.Suspect(p.pool.stopping)
		}
		errs = append(errs, c.Close())
	}
	p.goroutines.Wait()
	return errors.Join(errs...)
}

// addConnectionState adds to s the state of the connection to the node, and the version and methods that the node offers for the module.
func (p *peer) addConnectionState(module *remoteModule, s *State) {
	p.mu.Lock()
	conn, dialErr := p.conn, p.dialErr
	p.mu.Unlock()
	if unsent, ok := errors.AsType[*wire.NotSentError](dialErr); ok {
		dialErr = unsent.Err
	}
	s.Failed = dialErr
	if conn == nil || !acceptsCalls(conn) {
		return
	}
	s.Connected = true
	for _, m := range conn.Peer().Modules {
		if m.Name == module.name && (s.Methods == nil || s.Major != module.major) { // prefer this node's major version, otherwise the newest
			s.Major, s.Methods = m.Major, m.Methods
		}
	}
}

// send sends a call, which must be an *outgoingCall, to this peer's node. It is the go-kit endpoint of all instances on that node.
//
// If the node is closing the connection (a go-away), the call has not begun, and the node may only want a new connection. So send
// tries once more on a new connection.
func (p *peer) send(ctx context.Context, request any) (any, error) {
	out := request.(*outgoingCall)
	conn, err := p.connection(ctx, out.waitDeadline)
	if err != nil {
		return nil, err
	}
	err = out.sendOn(ctx, conn)
	if unsent, ok := errors.AsType[*wire.NotSentError](err); ok && unsent.Why == wire.WhyGoing {
		if conn, connErr := p.connection(ctx, out.waitDeadline); connErr == nil {
			return nil, out.sendOn(ctx, conn)
		}
	}
	return nil, err
}
