package modules

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules/internal/outlets"
	"holon/modules/internal/watching"
	"holon/modules/internal/wiring"
	"holon/modules/storage"
	"holon/modules/storage/eventlog"
	"holon/transport/events"
	"holon/transport/rpc"
)

// provideEventServices provides the objects that all outboxes, consumers and watchers of a node share, and validates the outlets.
func provideEventServices() fx.Option {
	shared := fx.Provide(events.NewLocal, events.NewClock, newDirect, newWatchHub, func(r prometheus.Registerer) (*events.Metrics, error) {
		m, err := events.NewMetrics(r)
		if err != nil {
			return nil, fmt.Errorf("register event metrics: %w", err)
		}
		return m, nil
	})
	return fx.Options(shared, fx.Invoke(validateOutlets))
}

func newDirect(l *events.Local, d *rpc.Dispatcher, p Placement, o optionalServices) *events.Direct {
	return events.NewDirect(l, events.NewTransport(d, o.Remote, p.subscribers()))
}

// eventParams are the dependencies that an outbox and a consumer take from the node.
type eventParams struct {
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

func newOutbox(owner partModule, params eventParams, db *storage.DB, store *eventlog.Log, outletPublisher *outlets.Publisher) (*events.Outbox, error) {
	var publisher events.Publisher = params.Direct
	if outletPublisher != nil {
		publisher = outletPublisher
	}
	return events.NewOutbox(events.OutboxParams{
		Module: owner.Name, Topics: owner.Contract.Topics, Subscribers: params.Placement.subscribers(), Ports: store.Ports(), Publisher: publisher,
		Settings: params.Placement.Delivery, Free: db.Free, Reusable: db.Reusable, Log: params.Log, Metrics: params.Metrics, Clock: params.Clock,
		Release: params.Node.Version, Boot: params.Node.Boot, Watched: params.Hub.CommitHooks(owner.Contract.Topics), Outlets: params.Placement.outletBacklogLimits(),
		Inlets: params.Placement.brokerInletNames(owner.Name),
	})
}

func newConsumer(owner partModule, params eventParams, pm partMiddleware, subscriptions []events.Subscription, inbox *eventlog.Log) (*events.Consumer, error) {
	middleware, err := pm.eventMiddleware()
	if err != nil {
		return nil, err
	}
	return events.NewConsumer(events.ConsumerParams{
		Module: owner.Name, Declared: owner.Subscribers, Subscriptions: subscriptions, Ports: inbox.Ports(), Source: params.Local, Middleware: middleware,
		Settings: params.Placement.Delivery, Log: params.Log, Metrics: params.Metrics, Clock: params.Clock, Tracer: tracerOrNil(params.Tracer), Release: params.Node.Version,
	})
}

// watchDeclaration describes the topics that one part of a module watches: either its Offer or its Surface.
type watchDeclaration struct {
	watching.Declaration

	// title names the part in errors, and field names the field of Module that lists the topics.
	title, field string
}

func offerWatches(m Module) watchDeclaration {
	return watchDeclaration{watching.Declaration{Name: m.Name, Host: m.Name, Topics: m.Watches}, "module " + m.Name, "Module.Watches"}
}

func surfaceWatches(m Module) watchDeclaration {
	w := watchDeclaration{watching.Declaration{Name: m.Name + ".surface", Host: gatewayModule}, "the Surface of module " + m.Name, "Module.SurfaceWatches"}
	if m.Surface != nil { // a program may set Surface to nil to remove a module's routes
		w.Topics = m.SurfaceWatches
	}
	return w
}

func (w watchDeclaration) newReceiver(hub *watching.Hub, watchers []events.Watcher) (*watching.Receiver, error) {
	return hub.NewReceiver(w.Name, w.title, w.field, watchers)
}

// newWatchHub creates the node's hub for watched events. The hub gets the declarations of all modules of the program, because it also
// sends events to the watchers on other nodes.
func newWatchHub(p Placement, d *rpc.Dispatcher, o optionalServices, log *slog.Logger, metrics prometheus.Registerer) (*watching.Hub, error) {
	params := watching.Params{Dispatcher: d, Remote: o.Remote, Log: log, Metrics: metrics}
	for _, m := range p.All {
		for _, w := range []watchDeclaration{offerWatches(m), surfaceWatches(m)} {
			if len(w.Topics) > 0 {
				params.Declarations = append(params.Declarations, w.Declaration)
			}
		}
	}
	return watching.NewHub(params)
}

func newOfferReceiver(owner partModule, hub *watching.Hub, watchers []events.Watcher) (*watching.Receiver, error) {
	return offerWatches(Module(owner)).newReceiver(hub, watchers)
}

// provideSurfaceWatchers creates a receiver for the watchers that a module's Surface constructor returns. It makes the wiring fail if
// the module declares SurfaceWatches and the constructor returns no watchers.
func provideSurfaceWatchers(m Module) fx.Option {
	w := surfaceWatches(m)
	switch {
	case slices.Contains(wiring.Inspect(fx.Provide(m.Surface)).Provides, wiring.KeyOf[[]events.Watcher]()):
		return provideToGroup("receivers", w.newReceiver)
	case len(w.Topics) > 0:
		return fx.Error(fmt.Errorf("%s has no watchers for the topics in %s: let its constructor return (web.Surface, []events.Watcher)", w.title, w.field))
	default:
		return fx.Options()
	}
}
