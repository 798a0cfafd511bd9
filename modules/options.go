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

// Methods is an option for an Offer that serves the methods of the module's contract. The constructor returns []rpc.Handler, with one
// handler for each method. The generated function Methods is such a constructor.
func Methods(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		provideToGroup("offers", func(middleware partMiddleware, handlers []rpc.Handler) (moduleMethods, error) {
			handlers, err := middleware.wrapMethods(handlers)
			return moduleMethods{module: string(middleware.Name), handlers: handlers}, err
		}),
	)
}

// Storage is an option for an Offer that gives the module a database of its own. The function migrations returns the module's goose
// migrations, which are applied when the database opens.
//
// The module's constructors can then take a *storage.DB, and an *events.Outbox to publish events. The database opens after the
// constructors have run and before the OnStart hooks, so a constructor must not query it.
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

// Subscriptions is an option for an Offer that supplies the handlers of Module.Subscribers. The constructor returns
// []events.Subscription, with one subscription for each subscriber. The module also needs [Storage], where it records the events that
// it has handled.
func Subscriptions(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, newConsumer, fx.Private),
		provideToGroup("consumers", func(consumer *events.Consumer) *events.Consumer { return consumer }),
	)
}

// Watches is an option for an Offer that lets every running instance of the module receive the topics in Module.Watches, for example
// to feed its streams. The constructor returns []events.Watcher, made with [events.Watch]. The module does not need [Storage].
func Watches(constructor any) fx.Option {
	return fx.Options(fx.Provide(constructor, fx.Private), provideToGroup("receivers", newOfferReceiver))
}

// ProvideState is an option for an Offer that lets subscribers be corrected after a restore from a backup. When either side was
// restored, a subscriber may have handled events that the module's data no longer reflects. The subscriber then receives the current
// state of the affected keys.
//
// The constructor returns the events.StateProvider that reads this state. The module also needs [Storage].
func ProvideState(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		fx.Invoke(func(o *events.Outbox, p events.StateProvider) { o.SetStateProvider(p) }),
	)
}

// Run is an option for an Offer that adds a background worker. The worker starts and stops with the module, on every node that runs
// the module. The constructor returns a [Runner]. A module can use Run only once.
func Run(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		provideToGroup("runners", func(name partName, r Runner) moduleRunner { return moduleRunner{module: string(name), Runner: r} }),
	)
}

// Runner is a module's background worker; see [Run]. It starts after the module's OnStart hooks, and stops before its OnStop hooks.
//
// Start must return within a second, and must clean up if it fails. Its context ends when the start is over, so the background work
// needs a context of its own. Stop must return when the work has ended, within the module's StopTimeout.
type Runner interface {
	Start(ctx context.Context) error
	Stop()
}

// Schedules is an option for an Offer that runs work at calendar times. If several nodes run the module, only one of them does the work
// at each of these times. The constructor returns []schedule.Schedule. The module also needs [Storage], where it records when each
// schedule has run.
func Schedules(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		fx.Provide(func(db *storage.DB, list []schedule.Schedule, c *events.Clock, log *slog.Logger) (*schedule.Scheduler, error) {
			// If the clock has jumped ahead, ignore the jump until the new time is trusted, so that no schedule runs early.
			return schedule.New(db, list, log, func() time.Time { return time.Now().Add(-max(c.Jump().By, 0)) })
		}, fx.Private),
		provideToGroup("runners", func(name partName, scheduler *schedule.Scheduler) moduleRunner {
			return moduleRunner{module: string(name), Runner: scheduler}
		}),
	)
}

// provideOutboxAndInlets gives a part that has a database its event log, its outbox, its outlets and its inlets.
func provideOutboxAndInlets() fx.Option {
	return fx.Options(
		fx.Provide(eventlog.New, newOutletPublisher, newOutbox, fx.Private),
		provideToGroup("runners,flatten", outletRunners),
		provideToGroup("outboxes", func(o *events.Outbox) *events.Outbox { return o }),
		provideToGroup("inlets", newInletRun),
	)
}

// provideSurface adds the web.Surface that the constructor returns to the gateway's [Surfaces], wrapped in the program's middleware.
func provideSurface(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		provideToGroup("surfaces", partMiddleware.wrapSurface),
	)
}

// provideToGroup adds the result of a constructor to an fx value group. The group must match a tag in components or [Surfaces]: fx
// reports no error for a misspelled group, which just stays empty.
func provideToGroup(group string, constructor any) fx.Option {
	return fx.Provide(fx.Annotate(constructor, fx.ResultTags(`group:"`+group+`"`)))
}

// components are the objects of a module that the kernel starts and stops. The options above add them to these value groups, and the
// runFactory collects them from the graph.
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

// byModule splits the components of the node's graph, which several modules share, by the name of their module.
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

// moduleMethods holds the handlers of a module's methods, which its run registers with the dispatcher.
type moduleMethods struct {
	module   string
	handlers []rpc.Handler
}

// moduleHandler holds the handler of a [FromHTTP] module, which its run registers with the adapter.
type moduleHandler struct {
	module  string
	handler http.Handler
}

// moduleRunner is a Runner together with the name of its module.
type moduleRunner struct {
	module string
	Runner
}

// Surfaces is the fx parameter through which the gateway takes the Surfaces of all modules.
type Surfaces struct {
	fx.In

	All []web.Surface `group:"surfaces"`
}
