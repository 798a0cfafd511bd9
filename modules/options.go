package modules

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules/internal/inlets"
	"holon/modules/internal/watching"
	"holon/modules/storage"
	"holon/modules/storage/eventlog"
	"holon/modules/storage/schedule"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

// Methods serves the methods of the module's contract. The constructor returns []rpc.Handler, as the generated function Methods does.
func Methods(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		provideToGroup("offers", func(w wrapping, handlers []rpc.Handler) (offered, error) {
			handlers, err := w.methods(handlers)
			return offered{module: string(w.Name), handlers: handlers}, err
		}),
	)
}

// Storage gives the module a database of its own, with these goose migrations. Constructors can then take a *storage.DB, and an
// *events.Outbox to announce events.
func Storage(migrations func() (fs.FS, error)) fx.Option {
	return fx.Options(
		announcing(),
		fx.Provide(func(name partName, n Node, place Placement, log *slog.Logger, r prometheus.Registerer) (*storage.DB, error) {
			files, err := migrations()
			if err != nil {
				return nil, fmt.Errorf("find the migrations of module %s: %w", name, err)
			}
			p := storage.Params{
				Module: string(name), Dir: n.DataDir, Migrations: files, Node: n.Name, Log: log, Metrics: r,
				NewStore: slices.Contains(n.NewStores, string(name)), Release: n.Version, Twice: place.Strict,
			}
			if n.Server != nil {
				p.Server = n.Server(string(name))
			}
			return storage.New(p)
		}, fx.Private),
		provideToGroup("stores", func(db *storage.DB) *storage.DB { return db }),
	)
}

// Subscriptions gives the module's Subscribers their handlers. The constructor returns []events.Subscription. The module needs [Storage],
// where it records the events that it has handled.
func Subscriptions(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, newIntake, fx.Private),
		provideToGroup("consumers", func(in *events.Consumer) *events.Consumer { return in }),
	)
}

// Watches lets every running instance of the module hear the topics in Module.Watches, such as to feed its streams. The constructor
// returns []events.Watcher, made with [events.Watch]. The module needs no Storage.
func Watches(constructor any) fx.Option {
	return fx.Options(fx.Provide(constructor, fx.Private), provideToGroup("receivers", newReceiver))
}

// ProvideState corrects subscribers that have handled events which the module's data no longer has. That can happen when either side was
// restored from a backup. The constructor returns an events.StateProvider. The module needs [Storage].
func ProvideState(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		fx.Invoke(func(o *events.Outbox, p events.StateProvider) { o.SetStateProvider(p) }),
	)
}

// Run starts a background worker with the module, on every node that runs it. The constructor returns a [Runner]. A module has at most one.
func Run(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		provideToGroup("runners", func(name partName, r Runner) running { return running{module: string(name), Runner: r} }),
	)
}

// Runner is a module's background worker. Start must return within a second, and clean up if it fails. Its context ends when the start is
// over, so the work needs a context of its own. Stop must return when the work has ended, within the module's StopTimeout.
type Runner interface {
	Start(ctx context.Context) error
	Stop()
}

// Schedules runs work at calendar times, each time on one node only. The constructor returns []schedule.Schedule. The module needs
// [Storage], where it records the runs.
func Schedules(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		fx.Provide(func(db *storage.DB, list []schedule.Schedule, c *events.Clock, log *slog.Logger) (*schedule.Scheduler, error) {
			// A clock that has jumped ahead makes nothing due before it is trusted.
			return schedule.New(db, list, log, func() time.Time { return time.Now().Add(-max(c.Jump().By, 0)) })
		}, fx.Private),
		provideToGroup("runners", func(name partName, b *schedule.Scheduler) running { return running{module: string(name), Runner: b} }),
	)
}

// announcing gives a part with a database its event log, its outbox and its inlets.
func announcing() fx.Option {
	return fx.Options(
		fx.Provide(eventlog.New, newOutlets, newOutbox, fx.Private),
		provideToGroup("runners,flatten", runOutlets),
		provideToGroup("outboxes", func(o *events.Outbox) *events.Outbox { return o }),
		provideToGroup("inlets", newInletRun),
	)
}

// surface installs a constructor of a web.Surface.
func surface(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		provideToGroup("surfaces", wrapping.surface),
	)
}

// provideToGroup adds the result of a constructor to a value group.
func provideToGroup(group string, constructor any) fx.Option {
	return fx.Provide(fx.Annotate(constructor, fx.ResultTags(`group:"`+group+`"`)))
}

// placed is how the host takes what the modules of its node offer.
type placed struct {
	fx.In

	Stores    []*storage.DB        `group:"stores"`
	Offers    []offered            `group:"offers"`
	Runners   []running            `group:"runners"`
	Outboxes  []*events.Outbox     `group:"outboxes"`
	Intakes   []*events.Consumer   `group:"consumers"`
	Handlers  []adapted            `group:"handlers"`
	Receivers []*watching.Receiver `group:"receivers"`
	Inlets    []*inlets.Run        `group:"inlets"`
}

// byModule sorts the parts of a graph that several modules share.
func (p placed) byModule() map[string]*placed {
	all := make(map[string]*placed)
	splitGroup(all, p.Stores, (*storage.DB).Module, func(p *placed) *[]*storage.DB { return &p.Stores })
	splitGroup(all, p.Offers, func(o offered) string { return o.module }, func(p *placed) *[]offered { return &p.Offers })
	splitGroup(all, p.Runners, func(r running) string { return r.module }, func(p *placed) *[]running { return &p.Runners })
	splitGroup(all, p.Outboxes, (*events.Outbox).Module, func(p *placed) *[]*events.Outbox { return &p.Outboxes })
	splitGroup(all, p.Intakes, (*events.Consumer).Module, func(p *placed) *[]*events.Consumer { return &p.Intakes })
	splitGroup(all, p.Handlers, func(a adapted) string { return a.module }, func(p *placed) *[]adapted { return &p.Handlers })
	splitGroup(all, p.Receivers, (*watching.Receiver).Host, func(p *placed) *[]*watching.Receiver { return &p.Receivers })
	splitGroup(all, p.Inlets, (*inlets.Run).Module, func(p *placed) *[]*inlets.Run { return &p.Inlets })
	return all
}

// splitGroup appends each member of a group to the given field of its module's entry in byModule.
func splitGroup[T any](byModule map[string]*placed, group []T, moduleOf func(T) string, field func(*placed) *[]T) {
	for _, member := range group {
		module := moduleOf(member)
		if byModule[module] == nil {
			byModule[module] = new(placed)
		}
		list := field(byModule[module])
		*list = append(*list, member)
	}
}

// offered is a module's handlers on their way to the dispatcher.
type offered struct {
	module   string
	handlers []rpc.Handler
}

// adapted is a module's handler on its way to the adapter.
type adapted struct {
	module  string
	handler http.Handler
}

// running is a module's work on its way to the host.
type running struct {
	module string
	Runner
}

// Surfaces is how the gateway takes every surface of its node.
type Surfaces struct {
	fx.In

	All []web.Surface `group:"surfaces"`
}
