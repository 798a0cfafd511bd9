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
		provideToGroup("offers", func(w partMiddleware, handlers []rpc.Handler) (moduleMethods, error) {
			handlers, err := w.wrapMethods(handlers)
			return moduleMethods{module: string(w.Name), handlers: handlers}, err
		}),
	)
}

// Storage gives the module a database of its own, with these goose migrations. Constructors can then take a *storage.DB, and an
// *events.Outbox to announce events.
func Storage(migrations func() (fs.FS, error)) fx.Option {
	return fx.Options(
		provideOutboxAndInlets(),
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
		fx.Provide(constructor, newConsumer, fx.Private),
		provideToGroup("consumers", func(in *events.Consumer) *events.Consumer { return in }),
	)
}

// Watches lets every running instance of the module hear the topics in Module.Watches, such as to feed its streams. The constructor
// returns []events.Watcher, made with [eventAdmin.Watch]. The module needs no Storage.
func Watches(constructor any) fx.Option {
	return fx.Options(fx.Provide(constructor, fx.Private), provideToGroup("receivers", newOfferReceiver))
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
		provideToGroup("runners", func(name partName, r Runner) moduleRunner { return moduleRunner{module: string(name), Runner: r} }),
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
		provideToGroup("runners", func(name partName, b *schedule.Scheduler) moduleRunner {
			return moduleRunner{module: string(name), Runner: b}
		}),
	)
}

// provideOutboxAndInlets gives a part with a database its event log, its outbox and its inlets.
func provideOutboxAndInlets() fx.Option {
	return fx.Options(
		fx.Provide(eventlog.New, newOutletPublisher, newOutbox, fx.Private),
		provideToGroup("runners,flatten", outletRunners),
		provideToGroup("outboxes", func(o *events.Outbox) *events.Outbox { return o }),
		provideToGroup("inlets", newInletRun),
	)
}

// provideSurface installs a constructor of a web.Surface.
func provideSurface(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		provideToGroup("surfaces", partMiddleware.wrapSurface),
	)
}

// provideToGroup adds the result of a constructor to a value group.
func provideToGroup(group string, constructor any) fx.Option {
	return fx.Provide(fx.Annotate(constructor, fx.ResultTags(`group:"`+group+`"`)))
}

// components is how the host takes what the modules of its node offer.
type components struct {
	fx.In

	Stores       []*storage.DB        `group:"stores"`
	Methods      []moduleMethods      `group:"offers"`
	Runners      []moduleRunner       `group:"runners"`
	Outboxes     []*events.Outbox     `group:"outboxes"`
	Consumers    []*events.Consumer   `group:"consumers"`
	HTTPHandlers []moduleHandler      `group:"handlers"`
	Receivers    []*watching.Receiver `group:"receivers"`
	Inlets       []*inlets.Run        `group:"inlets"`
}

// byModule sorts the parts of a graph that several modules share.
func (c components) byModule() map[string]*components {
	all := make(map[string]*components)
	splitGroup(all, c.Stores, (*storage.DB).Module, func(p *components) *[]*storage.DB { return &p.Stores })
	splitGroup(all, c.Methods, func(o moduleMethods) string { return o.module }, func(p *components) *[]moduleMethods { return &p.Methods })
	splitGroup(all, c.Runners, func(r moduleRunner) string { return r.module }, func(p *components) *[]moduleRunner { return &p.Runners })
	splitGroup(all, c.Outboxes, (*events.Outbox).Module, func(p *components) *[]*events.Outbox { return &p.Outboxes })
	splitGroup(all, c.Consumers, (*events.Consumer).Module, func(p *components) *[]*events.Consumer { return &p.Consumers })
	splitGroup(all, c.HTTPHandlers, func(a moduleHandler) string { return a.module }, func(p *components) *[]moduleHandler { return &p.HTTPHandlers })
	splitGroup(all, c.Receivers, (*watching.Receiver).Host, func(p *components) *[]*watching.Receiver { return &p.Receivers })
	splitGroup(all, c.Inlets, (*inlets.Run).Module, func(p *components) *[]*inlets.Run { return &p.Inlets })
	return all
}

// splitGroup appends each member of a group to the given field of its module's entry in byModule.
func splitGroup[T any](byModule map[string]*components, group []T, moduleOf func(T) string, field func(*components) *[]T) {
	for _, member := range group {
		module := moduleOf(member)
		if byModule[module] == nil {
			byModule[module] = new(components)
		}
		list := field(byModule[module])
		*list = append(*list, member)
	}
}

// moduleMethods is a module's handlers on their way to the dispatcher.
type moduleMethods struct {
	module   string
	handlers []rpc.Handler
}

// moduleHandler is a module's handler on its way to the adapter.
type moduleHandler struct {
	module  string
	handler http.Handler
}

// moduleRunner is a module's work on its way to the host.
type moduleRunner struct {
	module string
	Runner
}

// Surfaces is how the gateway takes every surface of its node.
type Surfaces struct {
	fx.In

	All []web.Surface `group:"surfaces"`
}
