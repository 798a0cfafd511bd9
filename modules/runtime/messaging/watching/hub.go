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
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// Declaration lists the topics that a module watches. Watching means that every instance of the module receives each event, at most
// once and without storage. A module has one Declaration for its own code, and another for its HTTP routes, which run on the gateway.
type Declaration struct {
	// Name identifies the code that receives the events. It is the module's name, plus ".surface" if the code belongs to the module's
	// HTTP routes.
	//
	// Host is the module whose nodes run that code. It is the gateway for HTTP routes, and otherwise the module itself.
	Name, Host string
	Topics     []contract.AnyTopic
	// Tenant marks the contexts of the watchers.
	Tenant tenancy.Name
	// SharedTopics names the topics whose modules have no tenants, in a program with tenants.
	SharedTopics []string
}

// rpcMethodName returns the name of the RPC method by which other nodes send events to this module's instances. The "#" prevents
// clashes with the module's own methods.
func (d Declaration) rpcMethodName() string { return d.Host + "." + d.Name + "#watch" }

func (d Declaration) hasTopic(topic contract.TopicInfo) bool {
	return slices.ContainsFunc(d.Topics, func(t contract.AnyTopic) bool { return t.Info() == topic })
}

// ownerOf returns the tenant whose watchers miss something if e is lost.
func (d Declaration) ownerOf(e *model.Event) tenancy.Tenant {
	if d.Tenant == "" {
		return everyone
	}
	return d.ownerIn(model.EnvelopeOf(e).Values)
}

// ownerIn returns the one tenant in encoded context values, or else everyone.
func (d Declaration) ownerIn(values string) tenancy.Tenant {
	if t := d.Tenant.In(values); t.ID != "" {
		return t
	}
	return everyone
}

// Params holds what a Hub needs to broadcast events to the instances of modules.
type Params struct {
	// Declarations lists, for each module of the program, the topics that all its instances receive. Modules that run on other nodes
	// are included.
	Declarations []Declaration
	Dispatcher   *dispatch.Dispatcher
	// Remote connects this node to the other nodes. It is nil if the node is not part of a cluster.
	Remote  *dispatch.Remote
	Log     *slog.Logger
	Metrics prometheus.Registerer
}

// Hub sends the events that a node's outboxes commit to the watchers on all nodes. A watcher is a function that receives a topic's
// events on every instance of its module, at most once. The Hub stays in place when a module restarts.
type Hub struct {
	Params

	// watchers holds the modules that receive events, keyed by Declaration.Name. fanouts distribute the events to them, and are keyed
	// by the name of the publishing module. Neither map changes after NewHub.
	watchers map[string]*watchingModule
	fanouts  map[string][]*eventFanout

	handledEvents, droppedEvents *prometheus.CounterVec
	// enqueued and finished count the events of all queues. An event is finished when it has been handled, sent or dropped.
	enqueued, finished atomic.Uint64
}

// watchingModule is this node's state for a module that receives events on all its instances. It holds the module's topics, and the
// event queue of the instance on this node.
type watchingModule struct {
	Declaration

	hub *Hub
	// localQueue holds the events for the module's instance on this node. It is nil while no instance runs here.
	localQueue atomic.Pointer[eventQueue]
}

// NewHub returns a Hub, which broadcasts events to the instances of modules, and registers its metrics. A module's events are sent to
// other nodes only after a call of StartSending.
func NewHub(p Params) (*Hub, error) {
	h := &Hub{
		Params: p, watchers: make(map[string]*watchingModule), fanouts: make(map[string][]*eventFanout),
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
		w := &watchingModule{Declaration: d, hub: h}
		h.watchers[d.Name] = w
		for _, t := range d.Topics {
			module := t.Info().Module()
			if !slices.ContainsFunc(h.fanouts[module], func(r *eventFanout) bool { return r.watcher == w }) {
				h.fanouts[module] = append(h.fanouts[module], &eventFanout{module: module, watcher: w, missedSince: make(map[string]time.Time)})
			}
		}
	}
	return h, nil
}

// CommitHooks returns the functions that an outbox must call after it has committed an event, keyed by topic name. Each function
// queues the event for every instance of the modules that have requested the topic with delivery.Watch. Other topics have no entry.
func (h *Hub) CommitHooks(topics []contract.AnyTopic) map[string]func(*model.Event) {
	hooks := make(map[string]func(*model.Event))
	for _, t := range topics {
		info := t.Info()
		routes := slices.DeleteFunc(slices.Clone(h.fanouts[info.Module()]), func(r *eventFanout) bool { return !r.watcher.hasTopic(info) })
		if len(routes) > 0 {
			hooks[info.Name] = func(e *model.Event) {
				for _, r := range routes {
					r.publish(e)
				}
			}
		}
	}
	return hooks
}

// StartSending starts broadcasting a module's events to the interested instances on other nodes.
func (h *Hub) StartSending(module string) {
	for _, r := range h.fanouts[module] {
		r.open()
	}
}

// StopSending stops sending a module's events to other nodes. It first sends the queued events, for at most StopSendingTimeout.
func (h *Hub) StopSending(ctx context.Context, module string) {
	ctx, cancel := context.WithTimeout(ctx, h.StopSendingTimeout(module))
	defer cancel()
	var wg sync.WaitGroup
	for _, r := range h.fanouts[module] {
		wg.Go(func() { r.close(ctx) })
	}
	wg.Wait()
}

// StopSendingTimeout returns how long StopSending may take for a module.
func (h *Hub) StopSendingTimeout(module string) time.Duration {
	if len(h.fanouts[module]) == 0 {
		return 0
	}
	return time.Second
}

// EnqueuedCount returns how many events have been put into the queues of this node.
func (h *Hub) EnqueuedCount() uint64 { return h.enqueued.Load() }

// FinishedCount returns how many queued events have been handled, sent or dropped.
//
// A caller can use it to check that no event is in flight. First add up FinishedCount over all nodes, then add up EnqueuedCount. If
// the sums are equal, all queues were idle.
func (h *Hub) FinishedCount() uint64 { return h.finished.Load() }
