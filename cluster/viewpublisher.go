package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// coalesceDelay is how long changes are collected, so that they result in one view or one message.
const coalesceDelay = 50 * time.Millisecond

// viewPublisher builds a new View whenever the cluster changes, and delivers it to the watchers.
type viewPublisher struct {
	*nodeEnv
	homes *homeTable
	lost  *lostPeers
	feed  *viewFeed
	stale staleNodes

	mu         sync.Mutex
	instancers map[string]*instancer
}

// run publishes a View after each change of the members or of a module's node, and when View.Stale expires.
func (p *viewPublisher) run(ctx context.Context) {
	for {
		outdated, homeMoved := p.viewOutdated.Next(), p.homeMoved.Next()
		expires := p.publish(time.Now())
		if p.life.wait(ctx, outdated, expires) != nil || p.life.wait(ctx, homeMoved, coalesceDelay) != nil {
			return
		}
	}
}

// publish builds and publishes a view. It returns the time after which the view expires even without a change.
func (p *viewPublisher) publish(now time.Time) time.Duration {
	before, v := p.feed.view(), p.roster.view()
	expires := p.stale.addToView(before, v, now, p.params.MaxStale)
	p.lost.update(before, v, now)
	v.homeNodes = p.homes.nodesByModule(v)
	if p.feed.publish(v) {
		p.params.Metrics.recordView(v)
	}
	// Signal even if the View is unchanged. Some waiters also watch processes that have lost their node name to another process, and a
	// View omits such processes.
	p.stateChanged.Send()
	return expires
}

// instancer returns the instancer of a module, which it creates on first use.
func (p *viewPublisher) instancer(module string) *instancer {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := p.instancers[module]
	if i == nil {
		i = newInstancer(module, p.feed)
		p.instancers[module] = i
	}
	return i
}

// waitForInstancers returns when the goroutines of all instancers have ended. The feed must be closed.
func (p *viewPublisher) waitForInstancers() {
	p.mu.Lock()
	instancers := slices.Collect(maps.Values(p.instancers))
	p.mu.Unlock()
	for _, i := range instancers {
		i.wait()
	}
}

// viewFeed holds the current view and delivers each new one to the watchers. A watcher's channel buffers only the newest view, so a
// slow watcher skips views and never blocks the publisher.
type viewFeed struct {
	mu       sync.Mutex
	current  *View
	watchers map[chan *View]struct{}
	closed   bool
}

func newViewFeed(first *View) *viewFeed {
	return &viewFeed{current: first, watchers: make(map[chan *View]struct{})}
}

func (f *viewFeed) view() *View {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current
}

// publish makes v the current view and returns true, unless v equals the current view or the feed is closed.
func (f *viewFeed) publish(v *View) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || v.equal(f.current) {
		return false
	}
	v.Version = f.current.Version + 1
	f.current = v
	for ch := range f.watchers {
		select {
		case <-ch:
		default:
		}
		ch <- v // cannot block: the buffer is empty, and only publish sends
	}
	return true
}

// watch returns a channel that delivers the current View and later ones, and a function that ends the watch.
func (f *viewFeed) watch() (<-chan *View, func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ch := make(chan *View, 1)
	ch <- f.current
	if f.closed {
		close(ch)
		return ch, func() {}
	}
	f.watchers[ch] = struct{}{}
	return ch, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if _, ok := f.watchers[ch]; ok {
			delete(f.watchers, ch)
			close(ch)
		}
	}
}

// close closes the channels of all watchers. The last view stays readable.
func (f *viewFeed) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for ch := range f.watchers {
		delete(f.watchers, ch)
		close(ch)
	}
}

// lostTogetherWindow defines a loss of all peers at once. When the last peer vanishes, the peers that vanished within this time before
// it count as lost with it.
const lostTogetherWindow = 30 * time.Second

// staleNodes remembers the peers that vanished without leaving. If all peers vanish, the fault is most likely in this node's gossip,
// and calls should still try their last known addresses.
type staleNodes struct {
	gone map[string]goneNode // by node name
	// aloneSince is when the last peer was lost. It is zero while the node has a peer.
	aloneSince time.Time
}

type goneNode struct {
	Node
	lostAt time.Time
}

// addToView fills v.Stale with the last known peers if all peers have vanished. before is the previous View. The result is the time
// until those peers expire.
func (s *staleNodes) addToView(before, v *View, now time.Time, maxStale time.Duration) time.Duration {
	for _, n := range before.Nodes {
		// A node that was draining has left on purpose.
		if _, here := v.Node(n.Name); !here && n.State != Draining && n.Name != v.Self.Name {
			s.gone[n.Name] = goneNode{n, now}
		}
	}
	for name, n := range s.gone {
		if _, here := v.Node(name); here || now.Sub(n.lostAt) > maxStale+lostTogetherWindow {
			delete(s.gone, name)
		}
	}
	if v.Peers() > 0 {
		s.aloneSince = time.Time{}
		return noTimeout
	}
	if s.aloneSince.IsZero() {
		s.aloneSince = now
	}
	remaining := maxStale - now.Sub(s.aloneSince)
	if remaining <= 0 {
		return noTimeout
	}
	for _, n := range s.gone {
		if s.aloneSince.Sub(n.lostAt) <= lostTogetherWindow {
			v.Stale = append(v.Stale, n.Node)
		}
	}
	slices.SortFunc(v.Stale, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return remaining
}
