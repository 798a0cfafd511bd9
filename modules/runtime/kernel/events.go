package kernel

import (
	"fmt"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/outlets"
	"holon/modules/runtime/messaging/watching"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/delivery/model"
)

// provideEventServices provides the objects that all modules of a node share for sending and receiving events. It also validates the
// configuration for sending events to brokers.
//
// This file only constructs objects, and the [Host] starts them. Host.Start starts the receivers of broadcast events,
// Host.StartConsumers starts the consumers, and Host.StartRelays starts the outboxes.
func provideEventServices() fx.Option {
	shared := wiring.Export(bus.NewLocal, delivery.NewClock, newScheduleClock, newDirectPublisher, newWatchHub, func(r prometheus.Registerer) (*delivery.Metrics, error) {
		m, err := delivery.NewMetrics(r)
		if err != nil {
			return nil, fmt.Errorf("register event metrics: %w", err)
		}
		return m, nil
	})
	return wiring.Group(shared, wiring.Invoke(validateOutlets))
}

func newDirectPublisher(l *bus.Local, d *dispatch.Dispatcher, p Placement, o optionalNodeServices) *bus.Direct {
	return bus.NewDirect(l, bus.NewTransport(d, o.Remote, p.subscribers()))
}

// eventDependencies holds the dependencies that a module's outbox and its event consumer get from the node.
type eventDependencies struct {
	fx.In

	Node      Node
	Placement Placement
	Local     *bus.Local
	Direct    *bus.Direct
	Hub       *watching.Hub
	Clock     *delivery.Clock
	Metrics   *delivery.Metrics
	Log       *slog.Logger
	// Tracer may be missing on a node that records no traces.
	Tracer trace.TracerProvider `optional:"true"`
}

// newOutbox constructs the outbox of a module that has a database. moduleRunList.startRelays starts its relay, and
// moduleRunList.stopRelays stops it.
func newOutbox(owner enclosingModule, params eventDependencies, db *moduledb.DB, store *eventlog.Log, outletPublisher *outlets.Publisher) (*delivery.Outbox, error) {
	var publisher model.Publisher = params.Direct
	if outletPublisher != nil {
		publisher = outletPublisher
	}
	return delivery.NewOutbox(delivery.OutboxParams{
		Module: owner.Name, Topics: owner.Contract.Topics, Subscribers: params.Placement.subscribers(), Ports: store.Ports(), Publisher: publisher,
		Settings: params.Placement.Delivery, Free: db.Free, Reusable: db.Reusable, Log: params.Log, Metrics: params.Metrics, Clock: params.Clock,
		SlowWrites: db.SlowWrites, Release: params.Node.Version, Boot: params.Node.Boot, Watched: params.Hub.CommitHooks(owner.Contract.Topics),
		Outlets: params.Placement.outletBacklogLimits(), Inlets: params.Placement.brokerInletNames(owner.Name), Tenant: db.Tenant(),
	})
}

// newAuthorsOutbox returns the outbox with only the methods that a module's own code calls.
func newAuthorsOutbox(o *delivery.Outbox) *events.Outbox { return (*events.Outbox)(o) }

func setStateProvider(o *events.Outbox, p events.StateProvider) {
	(*delivery.Outbox)(o).SetStateProvider(model.StateProvider(p))
}

// EventHandler is a function that modules.On, Job or Forget has added, with the name of its subscriber.
type EventHandler struct {
	Subscriber string
	Handler    delivery.Handler
}

// subscriptions groups a module's handlers by subscriber. It leaves out those of an optional subscriber that [Complete] has removed.
func subscriptions(subscribers []contract.Subscriber, handlers []EventHandler) (all []delivery.Subscription) {
	bySubscriber := make(map[string][]delivery.Handler)
	for _, h := range handlers {
		bySubscriber[h.Subscriber] = append(bySubscriber[h.Subscriber], h.Handler)
	}
	for _, s := range subscribers {
		all = append(all, delivery.Subscribe(s, bySubscriber[s.Name]...))
	}
	return all
}

// newConsumer constructs the consumer that passes delivered events to a module's subscribers. moduleRunList.startConsumers starts it, and
// moduleRunList.stopConsumers stops it.
func newConsumer(owner enclosingModule, params eventDependencies, pm moduleMiddleware, handlers []EventHandler, inbox *eventlog.Log) (*consumer.Consumer, error) {
	middleware, err := pm.eventMiddleware()
	if err != nil {
		return nil, err
	}
	return delivery.NewConsumer(delivery.ConsumerParams{
		Module: owner.Name, Declared: owner.Subscribers, Subscriptions: subscriptions(owner.Subscribers, handlers), Ports: inbox.Ports(), Source: params.Local, Middleware: middleware,
		Settings: params.Placement.Delivery, Log: params.Log, Metrics: params.Metrics, Clock: params.Clock, Tracer: tracerOrNil(params.Tracer), Release: params.Node.Version,
		HasCrashed: params.Node.HasCrashed, SharedCommits: owner.SharedCommits, TenantRules: tenantRules(params.Placement.All, Module(owner)),
	})
}

// watchedTopics lists the topics that are broadcast to every instance of a module. Each instance receives an event at most once,
// and the event is not stored for it. A module has one declaration for its implementation, and one for its HTTP routes.
type watchedTopics struct {
	watching.Declaration

	// title describes the code that receives the events in errors, as in "module order".
	title string
}

func topicsWatchedByImplementation(m Module) watchedTopics {
	return watchedTopics{watching.Declaration{Name: m.Name, Host: m.Name, Topics: m.Watches}, "module " + m.Name}
}

func topicsWatchedByRoutes(m Module) watchedTopics {
	return watchedTopics{watching.Declaration{Name: m.Name + ".surface", Host: gatewayModule, Topics: m.RouteWatches}, routesTitle(m)}
}

// newReceiver constructs the receiver that passes broadcast events to their handlers, the watchers. The receiver starts and stops with
// its module. For the handlers of HTTP routes, it starts and stops with the gateway.
func (w watchedTopics) newReceiver(hub *watching.Hub, watchers []delivery.Watcher) (*watching.Receiver, error) {
	return hub.NewReceiver(w.Name, w.title, watchers)
}

// newWatchHub creates the hub that broadcasts events to every instance of the modules that have requested them. The hub gets the
// declarations of all modules of the program, because it also sends events to other nodes. A module receives from the hub only between
// moduleRun.start and moduleRun.stop.
func newWatchHub(p Placement, d *dispatch.Dispatcher, o optionalNodeServices, log *slog.Logger, metrics prometheus.Registerer) (*watching.Hub, error) {
	params := watching.Params{Dispatcher: d, Remote: o.Remote, Log: log, Metrics: metrics}
	for _, m := range p.All {
		for _, w := range []watchedTopics{topicsWatchedByImplementation(m), topicsWatchedByRoutes(m)} {
			if len(w.Topics) > 0 {
				w.Tenant = tenantOf(p.All, m.Name)
				w.SharedTopics = sharedTopics(p.All)
				w.TenantReaders = tenantReaders(p.All, m)
				params.Declarations = append(params.Declarations, w.Declaration)
			}
		}
	}
	return watching.NewHub(params)
}

// sharedLog is the event log of a module on PostgreSQL, from which watchers get the events of other replicas.
type sharedLog struct {
	module string
	log    *eventlog.Log
}

func sharedLogs(db *moduledb.DB, log *eventlog.Log) []sharedLog {
	if !db.Shared() {
		return nil
	}
	return []sharedLog{{db.Module(), log}}
}

func newWatchReceiver(owner enclosingModule, hub *watching.Hub, watchers []delivery.Watcher) (*watching.Receiver, error) {
	return topicsWatchedByImplementation(Module(owner)).newReceiver(hub, watchers)
}

// provideRouteEventWatchers lets the feeds of a module's HTTP routes receive their events.
func provideRouteEventWatchers(m Module) fx.Option {
	if len(m.RouteWatches) == 0 {
		return nil
	}
	return wiring.ProvideToGroup("receivers", topicsWatchedByRoutes(m).newReceiver)
}
