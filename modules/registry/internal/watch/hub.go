package watch

import (
	"context"
	"fmt"
	"sync"

	"holon/modules/registry"
	"holon/transport/status"
)

const (
	// maxWatchers is how many watch at one gateway.
	maxWatchers = 10_000
	// eventBufferSize is how many events a watcher may be behind. Who is further behind gets all there is anew.
	eventBufferSize = 1024
	// maxSnapshotLag is how many events may follow a snapshot before another one is encoded for those who come.
	maxSnapshotLag = 256
)

// Hub has the events of one gateway. It is safe for concurrent use.
type Hub struct {
	service registry.Service
	// id tells the events of this hub from those of another.
	id string

	mu       sync.Mutex
	watchers int
	// feedCount is how many there have been: each has numbers of its own.
	feedCount int
	// cancel ends the follower, ended is closed when it has. Both are nil while nobody watches.
	cancel       context.CancelFunc
	followerDone sync.WaitGroup
	feed         *feed
}

// New returns a hub over a service, which it asks while somebody watches.
func New(service registry.Service, id string) *Hub { return &Hub{service: service, id: id} }

// Join returns a watcher, who is to Leave. Exhausted "too_many_watchers" where there are too many.
func (h *Hub) Join() (*Watcher, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.watchers >= maxWatchers {
		return nil, status.New(status.Exhausted, "too_many_watchers", "%d clients are watching already", h.watchers).With(status.DetailRetryAfter, "30")
	}
	if h.watchers++; h.watchers == 1 {
		h.startFollower()
	}
	return &Watcher{hub: h, feed: h.feed}, nil
}

// startFollower begins to follow the registry. The caller holds mu.
func (h *Hub) startFollower() {
	h.feedCount++
	f := newFeed(fmt.Sprintf("%s.%d", h.id, h.feedCount))
	follower := registry.Follower{Service: h.service, Told: f.apply}
	// It is for nobody's request: the first watcher's would have all calls in its journal.
	ctx, cancel := context.WithCancel(context.Background())
	h.feed, h.cancel = f, cancel
	h.followerDone.Go(func() { follower.Run(ctx) })
}

// leave takes a watcher off. The last one waits for the follower.
func (h *Hub) leave() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.watchers--; h.watchers > 0 {
		return
	}
	h.cancel()
	h.followerDone.Wait()
	h.feed = nil
}
