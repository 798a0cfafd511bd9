package watch

import (
	"context"
	"fmt"
	"sync"

	"holon/modules/registry"
	"holon/transport/status"
)

const (
	// maxWatchers limits the number of watchers on one gateway.
	maxWatchers = 10_000
	// eventBufferSize is how many events a watcher may fall behind. A slower watcher gets a new snapshot.
	eventBufferSize = 1024
	// maxSnapshotLag is how many events may follow the cached snapshot before a new one is encoded.
	maxSnapshotLag = 256
)

// Hub polls the registry once for all clients that watch it through one gateway. It is safe for concurrent use.
type Hub struct {
	service registry.Service
	// id distinguishes this hub's event ids from those of other hubs.
	id string

	mu       sync.Mutex
	watchers int
	// feedCount counts how often polling has started. It is part of the event ids, because events are numbered from 1 after each
	// start.
	feedCount int
	// cancel stops the goroutine that polls the registry, and followerDone waits for it.
	cancel       context.CancelFunc
	followerDone sync.WaitGroup
	feed         *feed
}

// New returns a hub that polls the service while it has watchers.
func New(service registry.Service, id string) *Hub { return &Hub{service: service, id: id} }

// Join adds a watcher, on which the caller must call Leave. At maxWatchers it fails with Exhausted "too_many_watchers".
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

// startFollower starts a goroutine that polls the registry and writes the changes to a new event feed. The caller holds mu.
func (h *Hub) startFollower() {
	h.feedCount++
	f := newFeed(fmt.Sprintf("%s.%d", h.id, h.feedCount))
	follower := registry.Follower{Service: h.service, Told: f.apply}
	// Polling does not use the first client's context, because all polls would then be recorded as part of that client's request.
	ctx, cancel := context.WithCancel(context.Background())
	h.feed, h.cancel = f, cancel
	h.followerDone.Go(func() { follower.Run(ctx) })
}

// leave removes a watching client. When the last client leaves, it stops polling the registry and waits for that to end.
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
