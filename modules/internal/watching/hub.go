// Package watching brings committed events to every running instance of the modules that watch them. It stores nothing.
//
// The node that commits an event puts it into one queue for each instance: that of a [Receiver] in this process, or that of a link
// to another node. A link sends batches to the Receiver there. A queue that is full drops its oldest events, and the watcher is told
// that it has missed some. docs/design/events.md has the reasons.
package watching

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
)

// Declaration is what the Offer or the Surface of a module watches.
type Declaration struct {
	// Name is the module's, with ".surface" for its Surface. Host is the module on whose nodes it runs.
	Name, Host string
	Topics     []contract.AnyTopic
}

// methodName is the name under which batches travel. No method of a contract has a name like it.
func (d Declaration) methodName() string { return d.Host + "." + d.Name + "#watch" }

func (d Declaration) hasTopic(topic contract.TopicInfo) bool {
	return slices.ContainsFunc(d.Topics, func(t contract.AnyTopic) bool { return t.Info() == topic })
}

// Params are what a Hub needs.
type Params struct {
	// Declarations are those of all modules of the program, placed or not.
	Declarations []Declaration
	Dispatcher   *rpc.Dispatcher
	// Remote is nil on a node that knows no others.
	Remote  *rpc.Remote
	Log     *slog.Logger
	Metrics prometheus.Registerer
}

// Hub is the part of a node that outlives the runs of its modules.
type Hub struct {
	Params

	// watchers are by name, and routes by the module that announces. Neither map changes.
	watchers map[string]*watcher
	routes   map[string][]*route

	handledEvents, droppedEvents *prometheus.CounterVec
	// enqueued and left count the events of all queues. One has left when it is handled, sent or dropped.
	enqueued, finished atomic.Uint64
}

// watcher is a declaration on this node.
type watcher struct {
	Declaration

	hub *Hub
	// localQueue is the queue of its Receiver, nil while none runs.
	localQueue atomic.Pointer[queue]
}

// NewHub returns a hub that sends nothing to other nodes before Open.
func NewHub(p Params) (*Hub, error) {
	h := &Hub{
		Params: p, watchers: make(map[string]*watcher), routes: make(map[string][]*route),
		handledEvents: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holon_watch_events_total", Help: "Events that the watchers on this node have handled, by watcher.",
		}, []string{"watcher"}),
		droppedEvents: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holon_watch_dropped_total", Help: "Events that an instance of a watcher has missed, by watcher and reason (full, unreachable, failed).",
		}, []string{"watcher", "reason"}),
	}
	for _, c := range []prometheus.Collector{h.handledEvents, h.droppedEvents} {
		if err := p.Metrics.Register(c); err != nil {
			return nil, fmt.Errorf("register the metrics of watchers: %w", err)
		}
	}
	for _, d := range p.Declarations {
		w := &watcher{Declaration: d, hub: h}
		h.watchers[d.Name] = w
		for _, t := range d.Topics {
			module := t.Info().Module()
			if !slices.ContainsFunc(h.routes[module], func(r *route) bool { return r.watcher == w }) {
				h.routes[module] = append(h.routes[module], &route{module: module, watcher: w, missedSince: make(map[string]time.Time)})
			}
		}
	}
	return h, nil
}

// CommitHooks returns what an outbox calls after a commit, for those of its topics that somebody watches.
func (h *Hub) CommitHooks(topics []contract.AnyTopic) map[string]func(*events.Event) {
	hooks := make(map[string]func(*events.Event))
	for _, t := range topics {
		info := t.Info()
		routes := slices.DeleteFunc(slices.Clone(h.routes[info.Module()]), func(r *route) bool { return !r.watcher.hasTopic(info) })
		if len(routes) > 0 {
			hooks[info.Name] = func(e *events.Event) {
				for _, r := range routes {
					r.publish(e)
				}
			}
		}
	}
	return hooks
}

// Open lets a module's events go to other nodes, until Close.
func (h *Hub) Open(module string) {
	for _, r := range h.routes[module] {
		r.open()
	}
}

// Close sends the module's events that still wait, for CloseTimeout at most.
func (h *Hub) Close(ctx context.Context, module string) {
	ctx, cancel := context.WithTimeout(ctx, h.CloseTimeout(module))
	defer cancel()
	var wg sync.WaitGroup
	for _, r := range h.routes[module] {
		wg.Go(func() { r.close(ctx) })
	}
	wg.Wait()
}

// CloseTimeout is the longest that Close takes.
func (h *Hub) CloseTimeout(module string) time.Duration {
	if len(h.routes[module]) == 0 {
		return 0
	}
	return time.Second
}

// EnqueuedCount counts the events that were put into a queue of this node.
func (h *Hub) EnqueuedCount() uint64 { return h.enqueued.Load() }

// FinishedCount counts those that are handled, sent or dropped. If the sum of Left over all nodes equals a later sum of Entered, no event
// was on its way in between.
func (h *Hub) FinishedCount() uint64 { return h.finished.Load() }
