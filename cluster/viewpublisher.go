package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// coalesceDelay is how long changes gather before they become one view.
const coalesceDelay = 50 * time.Millisecond

// viewPublisher turns the roster and the table of homes into views, and publishes them to watchers and instancers.
type viewPublisher struct {
	*nodeEnv
	homes *homeTable
	lost  *lostPeers
	feed  *viewFeed
	stale staleNodes

	mu         sync.Mutex
	instancers map[string]*instancer
}

// run makes a view whenever the roster has changed, and when stale nodes are no longer to be offered.
func (p *viewPublisher) run(ctx context.Context) {
	for {
		outdated, homeMoved := p.viewOutdated.Next(), p.homeMoved.Next()
		expires := p.publish(time.Now())
		if p.life.wait(ctx, outdated, expires) != nil || p.life.wait(ctx, homeMoved, coalesceDelay) != nil {
			return
		}
	}
}

// publish makes a view out of the roster, and returns when the next one is due even if nothing changes.
func (p *viewPublisher) publish(now time.Time) time.Duration {
	before, v := p.feed.view(), p.roster.view()
	expires := p.stale.addTo(before, v, now, p.params.MaxStale)
	p.lost.update(before, v, now)
	v.homeNodes = p.homes.nodesByModule(v)
	if p.feed.publish(v) {
		p.params.Metrics.recordView(v)
	}
	// Runs that a view does not show matter too, to whoever guards names and homes.
	p.stateChanged.Send()
	return expires
}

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

// viewFeed holds the present view and hands each new one to whoever watches. A watcher's channel holds one view, the newest:
// who is slow misses those in between and holds up nobody.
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

// publish makes v the present view unless it says the same as the one before. It reports whether it did.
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
		ch <- v // only publish sends, and the place is free
	}
	return true
}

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

// close ends all channels. The last view stays readable.
func (f *viewFeed) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for ch := range f.watchers {
		delete(f.watchers, ch)
		close(ch)
	}
}

// lostTogetherWindow is how long before the last peer others may have been lost to count as lost with it.
const lostTogetherWindow = 30 * time.Second

// staleNodes remembers nodes that went without a word, for the case that all of them do: then most likely it is this node
// that cannot hear, and the last known addresses are better than none.
type staleNodes struct {
	gone map[string]goneNode // by node name
	// aloneSince is when the last peer was lost, zero while there is one.
	aloneSince time.Time
}

type goneNode struct {
	Node
	lostAt time.Time
}

// addTo puts the stale nodes into v, the view after before. It returns how long that view holds by itself.
func (s *staleNodes) addTo(before, v *View, now time.Time, maxStale time.Duration) time.Duration {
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
