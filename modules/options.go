package modules

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules/internal/inlets"
	"holon/modules/internal/watching"
	"holon/modules/storage"
	"holon/modules/storage/eventlog"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/schedule"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

// Methods, as an option in Module.Offer, supplies the handlers for the methods of the module's contract. The constructor returns
// []rpc.Handler, with one handler for each method. The generated function Methods is such a constructor.
func Methods(constructor any) fx.Option {
	return provideUnlessNil(constructor,
		provideToGroup("offers", func(middleware moduleMiddleware, handlers []rpc.Handler) (moduleMethods, error) {
			handlers, err := middleware.wrapMethods(handlers)
			return moduleMethods{module: string(middleware.Name), handlers: handlers}, err
		}),
	)
}

// Storage, as an option in Module.Offer, gives the module a database of its own. The function migrations returns the module's goose
// migrations, which are applied when the database opens. It is nil for a module without tables. Most modules use [Database] instead.
//
// The module's constructors can then take a *storage.DB, an *events.Outbox to publish events, and an *idempotency.Store. The database
// opens after the constructors have run and before the OnStart hooks, so a constructor must not query it.
func Storage(migrations func() (fs.FS, error)) fx.Option { return provideStorage(migrations, "") }

// provideStorage implements [Storage] and [Adopt].
func provideStorage(migrations func() (fs.FS, error), adoptedSchema string) fx.Option {
	return fx.Options(
		provideOutboxAndInlets(),
		fx.Provide(newReplyStore, fx.Private),
		fx.Provide(func(name enclosingModuleName, n Node, place Placement, log *slog.Logger, r prometheus.Registerer) (_ *storage.DB, err error) {
			var files fs.FS
			if migrations != nil {
				if files, err = migrations(); err != nil {
					return nil, fmt.Errorf("find the migrations of module %s: %w", name, err)
				}
			}
			if files == nil {
				files = embed.FS{}
			}
			p := storage.Params{
				Module: string(name), Dir: n.DataDir, Migrations: files, Node: n.Name, Log: log, Metrics: r,
				NewStore: slices.Contains(n.NewStores, string(name)), Release: n.Version, Twice: place.Strict, Testing: place.Testing, Adopt: adoptedSchema,
			}
			if n.Server != nil {
				p.Server = n.Server(string(name))
			}
			return storage.New(p)
		}, fx.Private),
		provideToGroup("stores", func(db *storage.DB) *storage.DB { return db }),
	)
}

// newReplyStore runs only if a constructor of the module takes its result. Other modules get no table for replies.
func newReplyStore(db *storage.DB, lifecycle fx.Lifecycle, log *slog.Logger) *idempotency.Store {
	s := idempotency.New(db, log)
	lifecycle.Append(fx.StartStopHook(s.Start, s.Stop))
	return s
}

// Subscriptions, as an option in Module.Offer, supplies the event handlers for Module.Subscribers. The constructor returns
// []events.Subscription, with one subscription for each subscriber. The module records the handled events in its database, which holon
// adds if the module has none. For a single function, [On] and [Job] are shorter.
func Subscriptions(constructor any) fx.Option {
	return provideUnlessNil(constructor,
		fx.Provide(newConsumer, fx.Private),
		provideToGroup("consumers", func(consumer *events.Consumer) *events.Consumer { return consumer }),
	)
}

// Watches is an option for a module's implementation (Module.Offer). It supplies the handlers for the topics in Module.Watches, which
// are broadcast to every running instance of the module. A module can use this to push events to its connected clients, for example.
//
// The constructor returns []events.Watcher, made with [events.Watch]. The module does not need [Storage].
func Watches(constructor any) fx.Option {
	return provideUnlessNil(constructor, provideToGroup("receivers", newWatchReceiver))
}

// ProvideState is an option for a module's implementation (Module.Offer). It lets the subscribers of the module's events repair their
// data after a restore from a backup.
//
// After either side is restored, the subscriber's data may no longer match the publisher's. The subscriber then receives the current
// state of each affected entity, such as an order, identified by its event key.
//
// The constructor returns the events.StateProvider that reads this state. The module also needs [Storage].
func ProvideState(constructor any) fx.Option {
	return provideUnlessNil(constructor, fx.Invoke(func(o *events.Outbox, p events.StateProvider) { o.SetStateProvider(p) }))
}

// Run, as an option in Module.Offer, adds a background worker. The worker starts and stops with the module, on every node that runs
// the module. The constructor returns a [Runner], or nil for none. A module can use Run only once.
func Run(constructor any) fx.Option {
	return provideUnlessNil(constructor,
		provideToGroup("runners,flatten", func(name enclosingModuleName, r Runner) []moduleRunner {
			if r == nil {
				return nil
			}
			return []moduleRunner{{module: string(name), Runner: r}}
		}),
	)
}

// Runner is a module's background worker, which the option [Run] adds. The worker starts after the module's OnStart hooks, and stops
// before the OnStop hooks.
//
// Start must return within a second, and must clean up if it fails. The context of Start ends when the startup is over, so the
// background work needs a context of its own.
//
// Stop must return when the work has ended, within the module's StopTimeout.
type Runner interface {
	Start(ctx context.Context) error
	Stop()
}

// Schedules, as an option in Module.Offer, runs jobs at calendar times, like cron. If several nodes run the module, only one of them
// runs the job each time. The constructor returns []schedule.Schedule. The module also needs [Storage], where it records when each
// schedule has run.
func Schedules(constructor any) fx.Option {
	return provideUnlessNil(constructor,
		fx.Provide(func(db *storage.DB, list []schedule.Schedule, c *events.Clock, log *slog.Logger) (*schedule.Scheduler, error) {
			// Ignore a sudden forward jump of the system clock until the new time is trusted. Otherwise a scheduled job could run
			// early.
			return schedule.New(db, list, log, func() time.Time { return time.Now().Add(-max(c.Jump().By, 0)) })
		}, fx.Private),
		provideToGroup("runners", func(name enclosingModuleName, scheduler *schedule.Scheduler) moduleRunner {
			return moduleRunner{module: string(name), Runner: scheduler}
		}),
	)
}

// provideOutboxAndInlets provides the event components of a module that has a database: its event log, its outbox, and its connections
// to brokers in both directions.
func provideOutboxAndInlets() fx.Option {
	return fx.Options(
		fx.Provide(eventlog.New, newOutletPublisher, newOutbox, fx.Private),
		provideToGroup("runners,flatten", brokerPublisherRunners),
		provideToGroup("outboxes", func(o *events.Outbox) *events.Outbox { return o }),
		provideToGroup("inlets", newModuleInlets),
	)
}

// provideHTTPRoutes passes the HTTP routes that the constructor returns to the gateway, through [Surfaces]. It wraps the routes in the
// program's middleware.
func provideHTTPRoutes(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		provideToGroup("surfaces", moduleMiddleware.wrapHTTPRoutes),
	)
}

// provideUnlessNil provides the result of a module's constructor, together with the options that use that result. A nil constructor
// stands for none, and adds nothing.
func provideUnlessNil(constructor any, options ...fx.Option) fx.Option {
	if isNil(constructor) {
		return fx.Options()
	}
	return fx.Options(fx.Provide(constructor, fx.Private), fx.Options(options...))
}

// isNil reports whether v is nil, or a nil function.
func isNil(v any) bool {
	value := reflect.ValueOf(v)
	return !value.IsValid() || value.Kind() == reflect.Func && value.IsNil()
}

// provideToGroup adds the result of a constructor to an fx value group. The group's name must match a struct tag in moduleComponents
// or [Surfaces]. fx reports no error for a misspelled group, which just stays empty.
func provideToGroup(group string, constructor any) fx.Option {
	return fx.Provide(fx.Annotate(constructor, fx.ResultTags(`group:"`+group+`"`)))
}

// moduleComponents holds the objects of a module that holon starts and stops, such as its database and its workers. Each field is an
// fx value group, which options such as [Storage] and [Run] fill.
type moduleComponents struct {
	fx.In

	Stores       []*storage.DB          `group:"stores"`
	Methods      []moduleMethods        `group:"offers"`
	Runners      []moduleRunner         `group:"runners"`
	Outboxes     []*events.Outbox       `group:"outboxes"`
	Consumers    []*events.Consumer     `group:"consumers"`
	HTTPHandlers []moduleHandler        `group:"handlers"`
	Receivers    []*watching.Receiver   `group:"receivers"`
	Inlets       []*inlets.ModuleInlets `group:"inlets"`
}

// byModule groups the components by the name of their module. This is needed for the modules that share the node's fx.App, because fx
// collects their components in the same lists.
func (c moduleComponents) byModule() map[string]*moduleComponents {
	all := make(map[string]*moduleComponents)
	splitByModule(all, c.Stores, (*storage.DB).Module, func(p *moduleComponents) *[]*storage.DB { return &p.Stores })
	splitByModule(all, c.Methods, func(o moduleMethods) string { return o.module }, func(p *moduleComponents) *[]moduleMethods { return &p.Methods })
	splitByModule(all, c.Runners, func(r moduleRunner) string { return r.module }, func(p *moduleComponents) *[]moduleRunner { return &p.Runners })
	splitByModule(all, c.Outboxes, (*events.Outbox).Module, func(p *moduleComponents) *[]*events.Outbox { return &p.Outboxes })
	splitByModule(all, c.Consumers, (*events.Consumer).Module, func(p *moduleComponents) *[]*events.Consumer { return &p.Consumers })
	splitByModule(all, c.HTTPHandlers, func(a moduleHandler) string { return a.module }, func(p *moduleComponents) *[]moduleHandler { return &p.HTTPHandlers })
	splitByModule(all, c.Receivers, (*watching.Receiver).HostModule, func(p *moduleComponents) *[]*watching.Receiver { return &p.Receivers })
	splitByModule(all, c.Inlets, (*inlets.ModuleInlets).ModuleName, func(p *moduleComponents) *[]*inlets.ModuleInlets { return &p.Inlets })
	return all
}

// splitByModule sorts the items in group into one list per module. moduleOf returns the name of an item's module. field selects the
// list in byModule[name] to which the item is appended.
func splitByModule[T any](byModule map[string]*moduleComponents, group []T, moduleOf func(T) string, field func(*moduleComponents) *[]T) {
	for _, member := range group {
		module := moduleOf(member)
		if byModule[module] == nil {
			byModule[module] = new(moduleComponents)
		}
		list := field(byModule[module])
		*list = append(*list, member)
	}
}

// moduleMethods holds the handlers of a module's methods, together with the module's name.
type moduleMethods struct {
	module   string
	handlers []rpc.Handler
}

// moduleHandler holds the http.Handler of a [FromHTTP] module, together with the module's name.
type moduleHandler struct {
	module  string
	handler http.Handler
}

// moduleRunner is a background worker together with the name of its module.
type moduleRunner struct {
	module string
	Runner
}

// Surfaces is the fx parameter through which the gateway gets the HTTP routes (Module.Surface) of all modules.
type Surfaces struct {
	fx.In

	All []web.Surface `group:"surfaces"`
}
