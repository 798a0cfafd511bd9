package watching

import (
	"context"
	"maps"
	"sync"
	"time"

	"holon/transport/balance"
	"holon/transport/events"
)

// rememberBehind is how long a route remembers that an instance which it cannot see has missed events.
const rememberBehind = time.Hour

// route brings the events that one module commits on this node to all instances of one watcher.
type route struct {
	from string
	to   *watcher

	mu sync.Mutex
	// links are by the name of their node. The map is nil while the route is closed.
	links map[string]*link
	// changed is closed when the links may no longer match the instances.
	changed <-chan struct{}
	// behind has the ids of instances without a link that have missed events, such as those beyond a partition.
	behind  map[string]time.Time
	running sync.WaitGroup
}

func (r *route) open() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.links == nil && r.to.hub.Remote != nil {
		r.links = make(map[string]*link)
		r.relink()
	}
}

// publish runs after a commit, in the database's writer. It never waits for a watcher or for the network.
func (r *route) publish(e *events.Event) {
	if q := r.to.local.Load(); q != nil {
		q.push(e)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.changed:
		r.relink()
	default:
	}
	for _, l := range r.links {
		l.queue.push(e)
	}
}

// relink makes one link for each instance on another node. The caller holds mu.
func (r *route) relink() {
	var instances []balance.Instance
	instances, r.changed = r.to.hub.Remote.Instances(r.to.Host)
	old := r.links
	r.links = make(map[string]*link, len(instances))
	for _, in := range instances {
		switch node := in.Node(); {
		case r.links[node] != nil: // two starts of one node: batches are addressed by its name
		case old[node] != nil && old[node].instance.ID == in.ID:
			r.links[node] = old[node]
			delete(old, node)
		default:
			r.links[node] = r.connect(in)
		}
	}
	maps.DeleteFunc(r.behind, func(_ string, since time.Time) bool { return time.Since(since) > rememberBehind })
	for _, l := range old {
		l.cancel()
		r.behind[l.instance.ID] = time.Now()
	}
}

// connect starts a link. The caller holds mu.
func (r *route) connect(in balance.Instance) *link {
	ctx, cancel := context.WithCancel(context.Background())
	l := &link{from: r.from, instance: in, queue: newQueue(r.to), cancel: cancel, closing: make(chan struct{})}
	if _, behind := r.behind[in.ID]; behind {
		delete(r.behind, in.ID)
		l.queue.drop(0, unreachable)
	}
	r.running.Go(func() { l.run(ctx) })
	return l
}

// close lets the links send what they have until ctx ends, and waits for them.
func (r *route) close(ctx context.Context) {
	r.mu.Lock()
	links := r.links
	r.links, r.changed = nil, nil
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
			r.behind[l.instance.ID] = time.Now() // the module's next run tells it
		}
	}
}
