package watching

import (
	"context"
	"maps"
	"sync"
	"time"

	"holon/transport/balance"
	"holon/transport/events"
)

// missedRetention is how long a route remembers that an instance which it cannot see has missed events.
const missedRetention = time.Hour

// route brings the events that one module commits on this node to all instances of one watcher.
type route struct {
	module  string
	watcher *watcher

	mu sync.Mutex
	// links are by the name of their node. The map is nil while the route is closed.
	links map[string]*link
	// instancesChanged is closed when the links may no longer match the instances.
	instancesChanged <-chan struct{}
	// missedSince has the ids of instances without a link that have missed events, such as those beyond a partition.
	missedSince map[string]time.Time
	running     sync.WaitGroup
}

func (r *route) open() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.links == nil && r.watcher.hub.Remote != nil {
		r.links = make(map[string]*link)
		r.updateLinks()
	}
}

// publish runs after a commit, in the database's writer. It never waits for a watcher or for the network.
func (r *route) publish(e *events.Event) {
	if q := r.watcher.localQueue.Load(); q != nil {
		q.push(e)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.instancesChanged:
		r.updateLinks()
	default:
	}
	for _, l := range r.links {
		l.queue.push(e)
	}
}

// updateLinks makes one link for each instance on another node. The caller holds mu.
func (r *route) updateLinks() {
	var instances []balance.Instance
	instances, r.instancesChanged = r.watcher.hub.Remote.Instances(r.watcher.Host)
	old := r.links
	r.links = make(map[string]*link, len(instances))
	for _, instance := range instances {
		switch node := instance.Node(); {
		case r.links[node] != nil: // two starts of one node: batches are addressed by its name
		case old[node] != nil && old[node].instance.ID == instance.ID:
			r.links[node] = old[node]
			delete(old, node)
		default:
			r.links[node] = r.startLink(instance)
		}
	}
	maps.DeleteFunc(r.missedSince, func(_ string, since time.Time) bool { return time.Since(since) > missedRetention })
	for _, l := range old {
		l.cancel()
		r.missedSince[l.instance.ID] = time.Now()
	}
}

// startLink starts a link. The caller holds mu.
func (r *route) startLink(instance balance.Instance) *link {
	ctx, cancel := context.WithCancel(context.Background())
	l := &link{module: r.module, instance: instance, queue: newQueue(r.watcher), cancel: cancel, closing: make(chan struct{})}
	if _, missed := r.missedSince[instance.ID]; missed {
		delete(r.missedSince, instance.ID)
		l.queue.drop(0, dropUnreachable)
	}
	r.running.Go(func() { l.run(ctx) })
	return l
}

// close lets the links send what they have until ctx ends, and waits for them.
func (r *route) close(ctx context.Context) {
	r.mu.Lock()
	links := r.links
	r.links, r.instancesChanged = nil, nil
	r.mu.Unlock()
	for _, l := range links {
		close(l.closing)
		defer context.AfterFunc(ctx, l.cancel)()
	}
	r.running.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range links {
		if _, missed := l.queue.close(); missed {
			r.missedSince[l.instance.ID] = time.Now() // the module's next run tells it
		}
	}
}
