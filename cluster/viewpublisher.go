package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// coalesceDelay is how long changes in the cluster are collected, so that they result in a single View or gossip message.
const coalesceDelay = 50 * time.Millisecond

// viewPublisher builds a new View whenever the cluster changes, and delivers it to the watchers.
type viewPublisher struct {
	*nodeEnv
	homes *moduleLocationTable
	lost  *lostPeers
	feed  *viewFeed

	// publishMu keeps the views in order, and guards stale.
	publishMu sync.Mutex
	stale     vanishedPeers

	mu         sync.Mutex
	instancers map[string]*instancer
}

// run publishes a new View whenever the members change, a module moves to another node, or the list of vanished peers expires.
func (p *viewPublisher) run(ctx context.Context) {
	for {
		outdated, homeMoved := p.viewOutdated.Next(), p.homeMoved.Next()
		expires := p.publish(time.Now())
		if p.life.wait(ctx, outdated, expires) != nil || p.life.wait(ctx, homeMoved, coalesceDelay) != nil {
			return
		}
	}
}

// publish builds a snapshot of the cluster and sends it to the watchers. It returns how soon the snapshot must be rebuilt even if
// nothing changes.
func (p *viewPublisher) publish(now time.Time) time.Duration {
	p.publishMu.Lock()
	defer p.publishMu.Unlock()
	before, v := p.feed.view(), p.roster.view()
	expires := p.stale.addToView(before, v, now, p.params.MaxStale)
	p.lost.update(before, v, now)
	v.homeNodes = p.homes.nodesByModule(v)
	if p.feed.publish(v) {
		p.params.Metrics.recordView(v)
	}
	// Wake the waiting goroutines even if the View is unchanged. A View lists only one process per node name, and some goroutines wait
	// for news about the other processes with that name.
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

// waitForInstancers returns when the goroutines of all go-kit instancers have ended. The caller must first close the viewFeed from
// which they read.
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

// lostTogetherWindow is how close together peers must vanish to count as lost at once. It is measured backwards from the loss of the
// last peer.
const lostTogetherWindow = 30 * time.Second

// vanishedPeers remembers the peers that vanished without announcing their departure. If all peers vanish, this node's own gossip has
// probably failed, and calls should still try their last known addresses.
type vanishedPeers struct {
	gone map[string]goneNode // by node name
	// aloneSince is when the last peer was lost. It is zero while the node has a peer.
	aloneSince time.Time
}

type goneNode struct {
	Node
	lostAt time.Time
}

// addToView adds the last known peers to v.Stale if all peers have vanished. before is the previous View. The result is how much
// longer those peers stay listed.
func (s *vanishedPeers) addToView(before, v *View, now time.Time, maxStale time.Duration) time.Duration {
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
