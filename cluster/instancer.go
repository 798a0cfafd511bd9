package cluster

import (
	"slices"
	"sync"

	"github.com/go-kit/kit/sd"
)

// instancer implements go-kit's sd.Instancer for one module. Each registered channel has its own goroutine, which offers only the
// newest event. A subscriber that does not read therefore blocks no other subscriber.
type instancer struct {
	module string
	feed   *viewFeed

	mu          sync.Mutex
	subscribers map[chan<- sd.Event]*subscriber
}

// subscriber controls the goroutine of one registered channel. Closing stop ends the goroutine, which then closes done.
type subscriber struct{ stop, done chan struct{} }

func newInstancer(module string, f *viewFeed) *instancer {
	return &instancer{module: module, feed: f, subscribers: make(map[chan<- sd.Event]*subscriber)}
}

// Register sends the current instances to ch, and then each change, until Deregister is called or the cluster stops.
func (i *instancer) Register(ch chan<- sd.Event) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.subscribers[ch] != nil {
		return
	}
	s := &subscriber{stop: make(chan struct{}), done: make(chan struct{})}
	i.subscribers[ch] = s
	views, cancel := i.feed.watch()
	go func() {
		defer close(s.done)
		defer cancel()
		i.serve(views, ch, s.stop)
	}()
}

// Deregister stops the events to ch. Once it has returned, the caller may close ch.
func (i *instancer) Deregister(ch chan<- sd.Event) {
	i.mu.Lock()
	s := i.subscribers[ch]
	delete(i.subscribers, ch)
	i.mu.Unlock()
	if s != nil {
		close(s.stop)
		<-s.done
	}
}

// wait returns when the goroutines of all subscribers have ended. The caller must first close the viewFeed from which they read.
func (i *instancer) wait() {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, s := range i.subscribers {
		<-s.done
	}
}

// Stop does nothing, because an instancer ends with its cluster.
func (i *instancer) Stop() {}

// serve offers the instances of the newest view on ch whenever they differ from the last ones sent.
func (i *instancer) serve(views <-chan *View, ch chan<- sd.Event, stop <-chan struct{}) {
	var sent, offer []string // sent is nil until the first event
	var out chan<- sd.Event  // nil while there is nothing to send
	for {
		select {
		case v, ok := <-views:
			if !ok {
				return
			}
			offer, out = i.formatInstances(v), ch
			if sent != nil && slices.Equal(offer, sent) {
				out = nil
			}
		case out <- sd.Event{Instances: slices.Clone(offer)}:
			sent, out = offer, nil
		case <-stop:
			return
		}
	}
}

// formatInstances lists the nodes in v at which the module can be called, each in the form node~boot@addr;state. The result is never
// nil.
func (i *instancer) formatInstances(v *View) []string {
	found := v.instances(i.module, true)
	out := make([]string, len(found))
	for n, instance := range found {
		out[n] = instance.String()
	}
	return out
}
