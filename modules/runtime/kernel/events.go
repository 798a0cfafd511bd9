package kernel

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/outlets"
	"holon/modules/runtime/messaging/watching"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
)

// provideEventServices provides the objects that all modules of a node share for sending and receiving events. It also validates the
// configuration for sending events to brokers.
//
// This file only constructs objects, and the [Host] starts them. Host.Start starts the receivers of broadcast events,
// Host.StartConsumers starts the consumers, and Host.StartRelays starts the outboxes.
func provideEventServices() fx.Option {
	shared := fx.Provide(events.NewLocal, events.NewClock, newScheduleClock, newDirectPublisher, newWatchHub, func(r prometheus.Registerer) (*events.Metrics, error) {
		m, err := events.NewMetrics(r)
		if err != nil {
			return nil, fmt.Errorf("register event metrics: %w", err)
		}
		return m, nil
	})
	return fx.Options(shared, fx.Invoke(validateOutlets))
}

func newDirectPublisher(l *events.Local, d *rpc.Dispatcher, p Placement, o optionalNodeServices) *events.Direct {
	return events.NewDirect(l, events.NewTransport(d, o.Remote, p.subscribers()))
}

// eventDependencies holds the dependencies that a module's outbox and its event consumer get from the node.
type eventDependencies struct {
	fx.In

	Node      Node
	Placement Placement
	Local     *events.Local
	Direct    *events.Direct
	Hub       *watching.Hub
	Clock     *events.Clock
	Metrics   *events.Metrics
	Log       *slog.Logger
	// Tracer may be missing on a node that records no traces.
	Tracer trace.TracerProvider `optional:"true"`
}

// newOutbox constructs the outbox of a module that has a database. moduleRunList.startRelays starts its relay, and
// moduleRunList.stopRelays stops it.
func newOutbox(owner enclosingModule, params eventDependencies, db *storage.DB, store *eventlog.Log, outletPublisher *outlets.Publisher) (*events.Outbox, error) {
	var publisher events.Publisher = params.Direct
	if outletPublisher != nil {
		publisher = outletPublisher
	}
	return events.NewOutbox(events.OutboxParams{
		Module: owner.Name, Topics: owner.Contract.Topics, Subscribers: params.Placement.subscribers(), Ports: store.Ports(), Publisher: publisher,
		Settings: params.Placement.Delivery, Free: db.Free, Reusable: db.Reusable, Log: params.Log, Metrics: params.Metrics, Clock: params.Clock,
		SlowWrites: db.SlowWrites, Release: params.Node.Version, Boot: params.Node.Boot, Watched: params.Hub.CommitHooks(owner.Contract.Topics),
		Outlets: params.Placement.outletBacklogLimits(), Inlets: params.Placement.brokerInletNames(owner.Name), Tenant: db.Tenant(),
	})
}

// EventHandler is a function that modules.On, Job or Forget has added, with the name of its subscriber.
type EventHandler struct {
	Subscriber string
	Handler    events.Handler
}

// moduleSubscriptions holds a module's event handlers: those from [Subscriptions], and those from [EventHandlers].
type moduleSubscriptions struct {
	fx.In

	Subscriptions []events.Subscription
	Handlers      [][]EventHandler `group:"eventHandlers"`
}

// all returns the module's subscriptions, apart from the optional ones that are not among its subscribers. The consumer refuses any
// other subscription without a subscriber.
func (s moduleSubscriptions) all(m enclosingModule) []events.Subscription {
	all, handlers := slices.Clone(s.Subscriptions), make(map[string][]events.Handler)
	for _, h := range slices.Concat(s.Handlers...) {
		handlers[h.Subscriber] = append(handlers[h.Subscriber], h.Handler)
	}
	noted := wiring.NotesOf[contract.Subscriber](wiring.InspectOptions(m.Offer))
	optional := slices.DeleteFunc(noted, func(s contract.Subscriber) bool { return !s.Optional })
	for _, name := range slices.Sorted(maps.Keys(handlers)) {
		all = append(all, events.Subscribe(contract.Subscriber{Name: name, Optional: hasSubscriber(optional, name)}, handlers[name]...))
	}
	return slices.DeleteFunc(all, func(s events.Subscription) bool { return s.Optional && !hasSubscriber(m.Subscribers, s.Name) })
}

func hasSubscriber(subscribers []contract.Subscriber, name string) bool {
	return slices.ContainsFunc(subscribers, func(s contract.Subscriber) bool { return s.Name == name })
}

// newConsumer constructs the consumer that passes delivered events to a module's subscribers. moduleRunList.startConsumers starts it, and
// moduleRunList.stopConsumers stops it.
func newConsumer(owner enclosingModule, params eventDependencies, pm moduleMiddleware, subscriptions moduleSubscriptions, inbox *eventlog.Log) (*events.Consumer, error) {
	middleware, err := pm.eventMiddleware()
	if err != nil {
		return nil, err
	}
	return events.NewConsumer(events.ConsumerParams{
		Module: owner.Name, Declared: owner.Subscribers, Subscriptions: subscriptions.all(owner), Ports: inbox.Ports(), Source: params.Local, Middleware: middleware,
		Settings: params.Placement.Delivery, Log: params.Log, Metrics: params.Metrics, Clock: params.Clock, Tracer: tracerOrNil(params.Tracer), Release: params.Node.Version,
		HasCrashed: params.Node.HasCrashed, SharedCommits: Module(owner).sharesCommits(),
	})
}

// watchedTopics lists the topics that are broadcast to every instance of a module. Each instance receives an event at most once,
// and the event is not stored for it. A module has one declaration for its implementation, and one for its HTTP routes.
type watchedTopics struct {
	watching.Declaration

	// title and field are used in errors. title describes the code that receives the events, as in "module order". field is
	// "Module.Watches" or "Module.SurfaceWatches".
	title, field string
}

func topicsWatchedByImplementation(m Module) watchedTopics {
	return watchedTopics{watching.Declaration{Name: m.Name, Host: m.Name, Topics: m.Watches}, "module " + m.Name, "Module.Watches"}
}

func topicsWatchedByRoutes(m Module) watchedTopics {
	w := watchedTopics{watching.Declaration{Name: m.Name + ".surface", Host: gatewayModule}, routesTitle(m), "Module.SurfaceWatches"}
	if m.Surface != nil { // a program may set Surface to nil to remove a module's routes
		w.Topics = m.SurfaceWatches
	}
	return w
}

// newReceiver constructs the receiver that passes broadcast events to their handlers, the watchers. The receiver starts and stops with
// its module. For the handlers of HTTP routes, it starts and stops with the gateway.
func (w watchedTopics) newReceiver(hub *watching.Hub, watchers []events.Watcher) (*watching.Receiver, error) {
	return hub.NewReceiver(w.Name, w.title, w.field, watchers)
}

// newWatchHub creates the hub that broadcasts events to every instance of the modules that have requested them. The hub gets the
// declarations of all modules of the program, because it also sends events to other nodes. A module receives from the hub only between
// moduleRun.start and moduleRun.stop.
func newWatchHub(p Placement, d *rpc.Dispatcher, o optionalNodeServices, log *slog.Logger, metrics prometheus.Registerer) (*watching.Hub, error) {
	params := watching.Params{Dispatcher: d, Remote: o.Remote, Log: log, Metrics: metrics}
	for _, m := range p.All {
		for _, w := range []watchedTopics{topicsWatchedByImplementation(m), topicsWatchedByRoutes(m)} {
			if len(w.Topics) > 0 {
				w.Tenant = tenantOf(p.All, m.Name)
				w.SharedTopics = sharedTopics(p.All)
				params.Declarations = append(params.Declarations, w.Declaration)
			}
		}
	}
	return watching.NewHub(params)
}

func newWatchReceiver(owner enclosingModule, hub *watching.Hub, watchers []events.Watcher) (*watching.Receiver, error) {
	return topicsWatchedByImplementation(Module(owner)).newReceiver(hub, watchers)
}

// provideRouteEventWatchers lets a module's HTTP routes receive the broadcast events that Module.SurfaceWatches lists. The option
// routes must provide the handlers for these events, or the node fails to start.
func provideRouteEventWatchers(m Module, routes fx.Option) fx.Option {
	w := topicsWatchedByRoutes(m)
	switch {
	case slices.Contains(wiring.InspectOptions(routes).Provides, wiring.KeyOf[[]events.Watcher]()):
		return wiring.ProvideToGroup("receivers", w.newReceiver)
	case len(w.Topics) > 0:
		return fx.Error(fmt.Errorf("%s has no watchers for the topics in %s: use modules.Feed, or let it return (web.Surface, []events.Watcher)", w.title, w.field))
	default:
		return fx.Options()
	}
}
