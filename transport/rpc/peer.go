package rpc

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/go-kit/kit/endpoint"

	"holon/transport/balance"
	"holon/transport/wake"
	"holon/transport/wire"
)

// peerPool holds one peer for each node that runs a module which this node may call.
type peerPool struct {
	dial func(context.Context, balance.Instance) (*wire.Conn, error)
	// stopping is closed when the Remote stops. Calls in flight are then no longer waited for.
	stopping chan struct{}

	// mu guards byKey and the field users of each peer. It is never held together with a peer's lock.
	mu    sync.Mutex
	byKey map[string]*peer
}

func newPeerPool(dial func(context.Context, balance.Instance) (*wire.Conn, error)) *peerPool {
	return &peerPool{dial: dial, stopping: make(chan struct{}), byKey: make(map[string]*peer)}
}

func peerPoolKey(in balance.Instance) string { return in.ID + "@" + in.Addr }

// acquire is the sd.Factory of every module's balance.Set. It returns the endpoint of the instance's peer, and the closer that
// releases the peer.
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

// release undoes one acquire, and reports whether that was the last use of the peer.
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

// peer is another node, and the connection to it, which all its modules share.
type peer struct {
	pool     *peerPool
	instance balance.Instance
	// users counts the modules that have it as an instance, under the remote's lock.
	users int

	mu   sync.Mutex
	conn *wire.Conn
	// draining are connections that finish what is under way on them.
	draining map[*wire.Conn]bool
	// dialing is closed when the dial that is under way is over; nil while there is none.
	dialing chan struct{}
	// dialErr is how the last dial failed, and until when nobody tries again; since is when one succeeded.
	dialErr                 error
	nextDialAt, connectedAt time.Time
	failedDials             int
	// shortLivedConns counts the connections in a row that ended as soon as they were made.
	shortLivedConns int
	closed          bool
	// goroutines are those under way, which Close waits for; stop ends them.
	goroutines sync.WaitGroup
	cancelDial context.CancelFunc
}

const (
	// dialTimeout bounds one attempt to connect, minDialDelay is how long after a failed one nobody tries again, twice as long
	// each time up to maxDialDelay: a node that is down is not to be knocked at by every call.
	dialTimeout  = time.Second
	minDialDelay = 50 * time.Millisecond
	maxDialDelay = time.Second
)

// connection returns one that takes calls, dialing where there is none. One dial serves all who wait.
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
		case p.conn != nil && p.endedTooSoon():
			p.dialErr, p.nextDialAt = errConnClosedEarly, p.connectedAt.Add(minDialDelay)
			p.retireConn()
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

// maxQuickRenewals is how many new connections in a row a node may ask to have renewed before the next one waits for minDialDelay.
const maxQuickRenewals = 3

// endedTooSoon reports whether the next connection must wait, because the last one has ended as soon as it was made. The caller holds mu.
func (p *peer) endedTooSoon() bool {
	if time.Since(p.connectedAt) >= minDialDelay {
		p.shortLivedConns = 0
		return false
	}
	p.shortLivedConns++
	return !p.conn.Going() || p.shortLivedConns > maxQuickRenewals
}

// awaitDial waits for a dial that is under way, no longer than the patience of a call.
func awaitDial(ctx context.Context, dialing <-chan struct{}, deadline time.Time) error {
	if deadline.IsZero() { // of a call that does not wait, for which a dial is no waiting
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

func acceptsCalls(c *wire.Conn) bool { return c.Err() == nil && !c.Going() }

// startDial connects in the background, for all who wait. The caller holds mu.
func (p *peer) startDial() {
	done := make(chan struct{})
	p.dialing = done
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	p.cancelDial = cancel
	p.retireConn()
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
			p.goroutines.Go(func() { _ = conn.Close() }) // nobody has used it
		default:
			p.conn, p.failedDials, p.connectedAt = conn, 0, time.Now()
		}
		close(done)
	})
}

// retireConn stops using the current connection, and lets its calls in flight finish. The other side then closes it. The caller holds mu.
func (p *peer) retireConn() {
	c := p.conn
	if c == nil {
		return
	}
	p.conn = nil
	p.draining[c] = true
	p.goroutines.Go(func() {
		<-c.Done()
		_ = c.Close() // it has ended already
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.draining, c)
	})
}

// Close closes the connection when no module uses it any more.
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

// fillState fills in what the connection to a node says of a module there.
func (p *peer) fillState(module *remoteModule, s *State) {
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
		if m.Name == module.name && (s.Methods == nil || s.Major != module.major) { // the major that is spoken here, else the newest
			s.Major, s.Methods = m.Major, m.Methods
		}
	}
}

// send makes the call over the connection to the peer. It is a go-kit endpoint: the request is an *outgoing.
//
// A node that asks for a new connection has not begun the call, and may well stay. So the call is sent on the new connection.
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
