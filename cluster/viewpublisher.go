package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// coalesce is how long changes gather before they become one view.
const coalesce = 50 * time.Millisecond

// viewPublisher turns the roster and the table of homes into views, and publishes them to watchers and instancers.
type viewPublisher struct {
	*nodeEnv
	homes *homes
	lost  *lost
	feed  *feed
	stale stale

	mu         sync.Mutex
	instancers map[string]*instancer
}

// publishViews makes a view whenever the roster has changed, and when stale nodes are no longer to be offered.
func (c *viewPublisher) publishViews(ctx context.Context) {
	for {
		news, newHome := c.news.Next(), c.newHome.Next()
		expires := c.publish(time.Now())
		if c.life.pause(ctx, news, expires) != nil || c.life.pause(ctx, newHome, coalesce) != nil {
			return
		}
	}
}

// publish makes a view out of the roster, and returns when the next one is due even if nothing changes.
func (c *viewPublisher) publish(now time.Time) time.Duration {
	before, v := c.feed.view(), c.roster.view()
	expires := c.stale.mark(before, v, now, c.p.MaxStale)
	c.lost.note(before, v, now)
	v.homes = c.homes.seats(v)
	if c.feed.publish(v) {
		c.p.Metrics.viewed(v)
	}
	// Runs that a view does not show matter too, to whoever guards names and homes.
	c.changed.Send()
	return expires
}

func (c *viewPublisher) instancer(module string) *instancer {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := c.instancers[module]
	if i == nil {
		i = newInstancer(module, c.feed)
		c.instancers[module] = i
	}
	return i
}

// waitForInstancers returns when the goroutines of all instancers have ended. The feed must be closed.
func (c *viewPublisher) waitForInstancers() {
	c.mu.Lock()
	instancers := slices.Collect(maps.Values(c.instancers))
	c.mu.Unlock()
	for _, i := range instancers {
		i.wait()
	}
}

// feed holds the present view and hands each new one to whoever watches. A watcher's channel holds one view, the newest:
// who is slow misses those in between and holds up nobody.
type feed struct {
	mu       sync.Mutex
	current  *View
	watchers map[chan *View]struct{}
	closed   bool
}

func newFeed(first *View) *feed {
	return &feed{current: first, watchers: make(map[chan *View]struct{})}
}

func (f *feed) view() *View {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current
}

// publish makes v the present view unless it says the same as the one before. It reports whether it did.
func (f *feed) publish(v *View) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || v.same(f.current) {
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

func (f *feed) watch() (<-chan *View, func()) {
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
func (f *feed) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for ch := range f.watchers {
		delete(f.watchers, ch)
		close(ch)
	}
}

// togetherWithin is how long before the last peer others may have been lost to count as lost with it.
const togetherWithin = 30 * time.Second

// stale remembers nodes that went without a word, for the case that all of them do: then most likely it is this node
// that cannot hear, and the last known addresses are better than none.
type stale struct {
	gone map[string]goneNode // by node name
	// since is when the last peer was lost, zero while there is one.
	since time.Time
}

type goneNode struct {
	Node
	at time.Time
}

// mark puts the stale nodes into v, the view after before. It returns how long that view holds by itself.
func (s *stale) mark(before, v *View, now time.Time, maxStale time.Duration) time.Duration {
	for _, n := range before.Nodes {
		// A node that was draining has left on purpose.
		if _, here := v.Node(n.Name); !here && n.State != Draining && n.Name != v.Self.Name {
			s.gone[n.Name] = goneNode{n, now}
		}
	}
	for name, n := range s.gone {
		if _, here := v.Node(name); here || now.Sub(n.at) > maxStale+togetherWithin {
			delete(s.gone, name)
		}
	}
	if v.Peers() > 0 {
		s.since = time.Time{}
		return never
	}
	if s.since.IsZero() {
		s.since = now
	}
	left := maxStale - now.Sub(s.since)
	if left <= 0 {
		return never
	}
	for _, n := range s.gone {
		if s.since.Sub(n.at) <= togetherWithin {
			v.Stale = append(v.Stale, n.Node)
		}
	}
	slices.SortFunc(v.Stale, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return left
}
