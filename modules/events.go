package modules

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules/internal/outlets"
	"holon/modules/internal/watching"
	"holon/modules/storage"
	"holon/modules/storage/eventlog"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
)

// delivering makes what all outboxes and intakes of a node share.
func delivering() fx.Option {
	shared := fx.Provide(events.NewLocal, events.NewClock, newDirect, newHub, func(r prometheus.Registerer) (*events.Metrics, error) {
		m, err := events.NewMetrics(r)
		if err != nil {
			return nil, fmt.Errorf("register event metrics: %w", err)
		}
		return m, nil
	})
	return fx.Options(shared, fx.Invoke(checkOutlets))
}

func newDirect(l *events.Local, d *rpc.Dispatcher, p Placement, o outside) *events.Direct {
	return events.NewDirect(l, events.NewTransport(d, o.Remote, p.subscribers()))
}

// delivery is what an outbox or an intake is made of, beside its own store.
type delivery struct {
	fx.In

	Name    partName
	Node    Node
	Place   Placement
	Local   *events.Local
	Direct  *events.Direct
	Hub     *watching.Hub
	Clock   *events.Clock
	Metrics *events.Metrics
	Log     *slog.Logger
	// Tracer is there where the node records traces.
	Tracer trace.TracerProvider `optional:"true"`
}

func newOutbox(d delivery, db *storage.DB, store *eventlog.Log, out *outlets.Publisher) (*events.Outbox, error) {
	owner, err := find(d.Place.All, string(d.Name))
	if err != nil {
		return nil, err
	}
	var publisher events.Publisher = d.Direct
	if out != nil {
		publisher = out
	}
	return events.NewOutbox(events.OutboxParams{
		Module: owner.Name, Topics: owner.Contract.Topics, Subscribers: d.Place.subscribers(), Store: store, Publisher: publisher,
		Settings: d.Place.Delivery, Free: db.Free, Reusable: db.Reusable, Log: d.Log, Metrics: d.Metrics, Clock: d.Clock,
		Release: d.Node.Version, Boot: d.Node.Boot, Watched: d.Hub.CommitHooks(owner.Contract.Topics), Outlets: d.Place.outletLimits(),
		Inlets: d.Place.sourcesOf(owner.Name),
	})
}

func newIntake(d delivery, w wrapping, subscriptions []events.Subscription, inbox *eventlog.Log) (*events.Consumer, error) {
	owner, err := find(d.Place.All, string(d.Name))
	if err != nil {
		return nil, err
	}
	middleware, err := w.events()
	if err != nil {
		return nil, err
	}
	return events.NewConsumer(events.ConsumerParams{
		Module: owner.Name, Declared: owner.Subscribers, Subscriptions: subscriptions, Inbox: inbox, Source: d.Local, Middleware: middleware,
		Settings: d.Place.Delivery, Log: d.Log, Metrics: d.Metrics, Clock: d.Clock, Tracer: recording(d.Tracer), Release: d.Node.Version,
	})
}

// subscribers are the outlets and those of every module of the binary, because events are kept for those that run elsewhere too.
func (p Placement) subscribers() []contract.Subscriber {
	out := p.OutletSubscribers()
	for _, m := range p.All {
		out = append(out, m.Subscribers...)
	}
	slices.SortFunc(out, func(a, b contract.Subscriber) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// checkEvents refuses declarations of topics and subscribers that contradict each other.
func checkEvents(all []Module) error {
	errs := []error{checkWatches(all)}
	seen := make(map[string]bool)
	for _, m := range all {
		errs = append(errs, checkPublic(m))
		for _, t := range m.Contract.Topics {
			if owner := t.Info().Module(); owner != m.Name {
				errs = append(errs, fmt.Errorf("module %q declares topic %q of %q", m.Name, t.Info().Name, owner))
			}
		}
		for _, s := range m.Subscribers {
			switch {
			case s.Module() != m.Name:
				errs = append(errs, fmt.Errorf("module %q declares subscriber %q of %q", m.Name, s.Name, s.Module()))
			case seen[s.Name]:
				errs = append(errs, fmt.Errorf("two subscribers are named %q", s.Name))
			case len(s.Topics) == 0:
				errs = append(errs, fmt.Errorf("subscriber %q listens to nothing", s.Name))
			}
			seen[s.Name] = true
		}
	}
	return errors.Join(errs...)
}

// checkPlaced refuses a placed module that declares topics, subscribers or watches and has nothing to announce or handle them
// with.
func checkPlaced(m Module, parts placed) error {
	if len(m.Contract.Topics) > 0 && !slices.ContainsFunc(parts.Outboxes, func(o *events.Outbox) bool { return o.Module() == m.Name }) {
		return fmt.Errorf("module %q has topics and no storage to announce them from", m.Name)
	}
	if len(m.Subscribers) > 0 && !slices.ContainsFunc(parts.Intakes, func(in *events.Consumer) bool { return in.Module() == m.Name }) {
		return fmt.Errorf("module %q declares subscribers and handles none of them", m.Name)
	}
	if len(m.Watches) > 0 && !slices.ContainsFunc(parts.Receivers, func(r *watching.Receiver) bool { return r.Name() == m.Name }) {
		return fmt.Errorf("module %q has topics in Module.Watches and no watchers: add modules.Watches to its Offer", m.Name)
	}
	return nil
}
