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
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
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
	// TenantReaders has the functions of modules.TenantOf for those topics, by topic.
	TenantReaders map[string]func(context.Context, *model.Event) (tenancy.Tenant, error)
}

// rpcMethodName returns the name of the RPC method by which other nodes send events to this module's instances. The "#" prevents
// clashes with the module's own methods.
func (d Declaration) rpcMethodName() string { return d.Host + "." + d.Name + "#watch" }

func (d Declaration) hasTopic(name string) bool {
	return slices.ContainsFunc(d.Topics, func(t contract.AnyTopic) bool { return t.Info().Name == name })
}

// ownerOf returns the tenant whose watchers miss something if e is lost.
func (d Declaration) ownerOf(e *model.Event) tenancy.Tenant {
	if d.Tenant == "" || d.TenantReaders[e.Topic] != nil {
		return everyone
	}
	return d.ownerIn(model.EnvelopeOf(e).Values)
}

// withNamedTenant returns e, or a copy with the tenant that its payload names, if the module reads that.
func (d Declaration) withNamedTenant(ctx context.Context, e *model.Event) (*model.Event, error) {
	if e == nil || d.TenantReaders[e.Topic] == nil {
		return e, nil
	}
	tenant, err := d.TenantReaders[e.Topic](ctx, e)
	if err != nil {
		return nil, err
	}
	withoutTenant := callctx.WithEncodedValues(ctx, d.Tenant.RemoveFrom(model.EnvelopeOf(e).Values))
	named := *e
	model.SetEncodedValuesOfEvent(&named, callctx.EncodedValuesOf(tenant.With(withoutTenant)))
	return &named, nil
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

// Hub sends the events of a node's modules to the watchers on all nodes. A watcher is a function that receives a topic's
// events on every instance of its module, at most once. The Hub stays in place when a module restarts.
type Hub struct {
	Params

	// watchers holds the modules that receive events, keyed by Declaration.Name. fanouts distribute the events to them, and followers
	// read those of other replicas. Both are keyed by the name of the publishing module. No map changes after NewHub.
	watchers  map[string]*watchingModule
	fanouts   map[string][]*eventFanout
	followers map[string]*logFollower

	// closed has the tenants that a module of this node has closed.
	closed *closedtenants.Set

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
	// repeats keeps further copies of an event out of localQueue.
	repeats repeatFilter
}

// NewHub returns a Hub, which broadcasts events to the instances of modules, and registers its metrics. A module's events are sent to
// other nodes only after a call of StartSending.
func NewHub(p Params) (*Hub, error) {
	h := &Hub{
		Params: p, watchers: make(map[string]*watchingModule), fanouts: make(map[string][]*eventFanout), followers: make(map[string]*logFollower),
		closed: closedtenants.New(""),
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
			h.addTopic(w, t.Info())
		}
	}
	return h, nil
}

// addTopic routes a topic's events to a watcher.
func (h *Hub) addTopic(w *watchingModule, topic contract.TopicInfo) {
	module := topic.Module()
	if h.fanoutTo(w, module) == nil {
		r := &eventFanout{module: module, watcher: w, departures: newDepartureMonitor(), missedSince: make(map[string]time.Time)}
		h.fanouts[module] = append(h.fanouts[module], r)
	}
	if h.followers[module] == nil {
		outage := model.NewOutageLogger(h.Log, "watchers get the events of other replicas again", "of", module)
		h.followers[module] = &logFollower{hub: h, module: module, outage: outage}
	}
	if f := h.followers[module]; !slices.Contains(f.topics, topic.Name) {
		f.topics = append(f.topics, topic.Name)
	}
}

// fanoutTo returns the fanout from a publishing module to a watcher, or nil.
func (h *Hub) fanoutTo(w *watchingModule, module string) *eventFanout {
	for _, r := range h.fanouts[module] {
		if r.watcher == w {
			return r
		}
	}
	return nil
}

// otherInstancesOf returns a module's instances on the other nodes of the cluster.
func (h *Hub) otherInstancesOf(module string) (instances []balance.Instance) {
	if h.Remote != nil {
		instances, _ = h.Remote.Instances(module)
	}
	return instances
}

// otherNodesOf returns the names of the other nodes of the cluster that run a module.
func (h *Hub) otherNodesOf(module string) map[string]bool {
	nodes := make(map[string]bool)
	for _, instance := range h.otherInstancesOf(module) {
		nodes[instance.Node()] = true
	}
	return nodes
}

// sourcesOf returns the ids of the instances from which this node gets a module's events, and ownLog if it reads the module's log.
func (h *Hub) sourcesOf(module string) map[string]bool {
	sources := make(map[string]bool)
	for _, instance := range h.otherInstancesOf(module) {
		sources[instance.ID] = true
	}
	if h.followers[module].isRunning.Load() {
		sources[ownLog] = true
	}
	return sources
}

// CommitHooks returns the functions that an outbox must call after it has committed an event, keyed by topic name. Each function
// queues the event for every instance of the modules that have requested the topic with delivery.Watch. Other topics have no entry.
func (h *Hub) CommitHooks(topics []contract.AnyTopic) map[string]func(*model.Event) {
	hooks := make(map[string]func(*model.Event))
	for _, t := range topics {
		info := t.Info()
		routes := slices.DeleteFunc(slices.Clone(h.fanouts[info.Module()]), func(r *eventFanout) bool { return !r.watcher.hasTopic(info.Name) })
		if len(routes) > 0 {
			follower := h.followers[info.Module()]
			hooks[info.Name] = func(e *model.Event) {
				committed := follower.noteCommit(e)
				for _, r := range routes {
					r.publish(committed, nil)
				}
			}
		}
	}
	return hooks
}

// CloseTenant makes the watchers on this node drop the events of a tenant. If module is running, its watchers on all nodes also learn that
// the tenant's events are lost, which ends the tenant's feeds.
func (h *Hub) CloseTenant(module string, t tenancy.Tenant) {
	h.closed.Close(t.ID)
	if f := h.followers[module]; t == everyone || f == nil || !f.isSending.Load() {
		return
	}
	for _, r := range h.fanouts[module] {
		if r.watcher.Tenant != "" {
			r.reportLossOf(t, nil)
		}
	}
}

// StartSending starts broadcasting a module's events to the interested instances on other nodes. log is nil on SQLite. Otherwise the events
// that other replicas commit from now on are broadcast too, also on this node.
func (h *Hub) StartSending(ctx context.Context, module string, log SharedLog) {
	for _, r := range h.fanouts[module] {
		r.open()
	}
	if f := h.followers[module]; f != nil {
		f.start(ctx, log)
		f.isSending.Store(true)
	}
}

// StopSending undoes StartSending. It first sends the queued events, for at most StopSendingTimeout.
func (h *Hub) StopSending(ctx context.Context, module string) {
	f := h.followers[module]
	if f == nil {
		return
	}
	f.isSending.Store(false)
	ctx, cancel := context.WithTimeout(ctx, h.StopSendingTimeout(module))
	defer cancel()
	isUpToDate := f.stop(ctx)
	isLastReader := f.isShared.Load() && len(h.otherInstancesOf(module)) == 0 // replicas outside the cluster may go on committing
	var wg sync.WaitGroup
	for _, r := range h.fanouts[module] {
		wg.Go(func() { r.close(ctx, isUpToDate && !isLastReader) })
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
