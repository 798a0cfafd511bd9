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
		p = &peer{pool: pp, instance: in, going: make(map[*wire.Conn]bool)}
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
	// going are connections that finish what is under way on them.
	going map[*wire.Conn]bool
	// dialing is closed when the dial that is under way is over; nil while there is none.
	dialing chan struct{}
	// failed is how the last dial failed, and until when nobody tries again; since is when one succeeded.
	failed       error
	until, since time.Time
	row          int
	// brief counts the connections in a row that ended as soon as they were made.
	brief  int
	closed bool
	// dials are those under way, which Close waits for; stop ends them.
	dials sync.WaitGroup
	stop  context.CancelFunc
}

const (
	// dialTimeout bounds one attempt to connect, dialPause is how long after a failed one nobody tries again, twice as long
	// each time up to longestDialPause: a node that is down is not to be knocked at by every call.
	dialTimeout      = time.Second
	dialPause        = 50 * time.Millisecond
	longestDialPause = time.Second
)

// connection returns one that takes calls, dialing where there is none. One dial serves all who wait.
func (p *peer) connection(ctx context.Context, until time.Time) (*wire.Conn, error) {
	for {
		p.mu.Lock()
		if c := p.conn; c != nil && usable(c) {
			p.mu.Unlock()
			return c, nil
		}
		switch {
		case p.closed:
			p.mu.Unlock()
			return nil, errGone
		case p.conn != nil && p.tooBrief():
			p.failed, p.until = errShort, p.since.Add(dialPause)
			p.drop()
			fallthrough
		case p.dialing == nil && time.Now().Before(p.until):
			err := p.failed
			p.mu.Unlock()
			return nil, err
		case p.dialing == nil:
			p.dial()
		}
		dialing := p.dialing
		p.mu.Unlock()
		if err := awaitDial(ctx, dialing, until); err != nil {
			return nil, err
		}
		p.mu.Lock()
		conn, err := p.conn, p.failed
		p.mu.Unlock()
		if conn == nil && err != nil {
			return nil, err
		}
	}
}

// briefRenewals is how many new connections in a row a node may ask to have renewed before the next one waits for dialPause.
const briefRenewals = 3

// tooBrief reports whether the next connection must wait, because the last one has ended as soon as it was made. The caller holds mu.
func (p *peer) tooBrief() bool {
	if time.Since(p.since) >= dialPause {
		p.brief = 0
		return false
	}
	p.brief++
	return !p.conn.Going() || p.brief > briefRenewals
}

// awaitDial waits for a dial that is under way, no longer than the patience of a call.
func awaitDial(ctx context.Context, dialing <-chan struct{}, until time.Time) error {
	if until.IsZero() { // of a call that does not wait, for which a dial is no waiting
		until = time.Now().Add(dialTimeout)
	}
	select {
	case <-dialing:
		return nil
	case <-time.After(time.Until(until)):
		return errSlow
	case <-ctx.Done():
		return errLeft
	}
}

func usable(c *wire.Conn) bool { return c.Err() == nil && !c.Going() }

// dial connects in the background, for all who wait. The caller holds mu.
func (p *peer) dial() {
	done := make(chan struct{})
	p.dialing = done
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	p.stop = cancel
	p.drop()
	p.dials.Go(func() {
		conn, err := p.pool.dial(ctx, p.instance)
		cancel()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.dialing, p.failed = nil, err
		switch {
		case err != nil:
			p.until = time.Now().Add(wake.Backoff{Min: dialPause, Max: longestDialPause}.Delay(p.row))
			p.row++
		case p.closed:
			p.dials.Go(func() { _ = conn.Close() }) // nobody has used it
		default:
			p.conn, p.row, p.since = conn, 0, time.Now()
		}
		close(done)
	})
}

// drop stops using the current connection, and lets its calls in flight finish. The other side then closes it. The caller holds mu.
func (p *peer) drop() {
	c := p.conn
	if c == nil {
		return
	}
	p.conn = nil
	p.going[c] = true
	p.dials.Go(func() {
		<-c.Done()
		_ = c.Close() // it has ended already
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.going, c)
	})
}

// Close closes the connection when no module uses it any more.
func (p *peer) Close() error {
	if !p.pool.release(p) {
		return nil
	}
	p.mu.Lock()
	p.closed = true
	if p.stop != nil {
		p.stop()
	}
	conns := slices.Collect(maps.Keys(p.going))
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
	p.dials.Wait()
	return errors.Join(errs...)
}

// tell fills in what the connection to a node says of a module there.
func (p *peer) tell(module *elsewhere, s *State) {
	p.mu.Lock()
	conn, failed := p.conn, p.failed
	p.mu.Unlock()
	if unsent, ok := errors.AsType[*wire.NotSentError](failed); ok {
		failed = unsent.Err
	}
	s.Failed = failed
	if conn == nil || !usable(conn) {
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
	q := request.(*outgoing)
	conn, err := p.connection(ctx, q.until)
	if err != nil {
		return nil, err
	}
	err = q.sendOn(ctx, conn)
	if unsent, ok := errors.AsType[*wire.NotSentError](err); ok && unsent.Why == wire.WhyGoing {
		if conn, gone := p.connection(ctx, q.until); gone == nil {
			return nil, q.sendOn(ctx, conn)
		}
	}
	return nil, err
}
