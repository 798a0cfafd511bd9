package kernel

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/owntables/catalog"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/replies"
	"holon/modules/runtime/work/scheduler"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// These are the kinds of parts that add up. Each says what the kernel makes of the constructors' results.
var (
	Methods = newListKind[rpc.Handler]("modules.Serve",
		wiring.ProvideToGroup("offers", func(middleware moduleMiddleware, handlers []rpc.Handler) (moduleMethods, error) {
			handlers, err := middleware.wrapMethods(handlers)
			return moduleMethods{module: string(middleware.Name), handlers: handlers}, err
		}))
	EventHandlers = newListKind[EventHandler]("modules.On", wiring.Provide(newConsumer),
		wiring.ProvideToGroup("consumers,flatten", func(owner enclosingModule, c *consumer.Consumer) []*consumer.Consumer {
			if len(owner.Subscribers) == 0 { // all of them were optional
				return nil
			}
			return []*consumer.Consumer{c}
		}))
	Watchers  = newListKind[delivery.Watcher]("modules.Watch", wiring.ProvideToGroup("receivers", newWatchReceiver))
	Schedules = newListKind[schedule.Schedule]("modules.Schedules", wiring.Provide(newScheduler),
		wiring.ProvideToGroup("runners", func(name enclosingModuleName, scheduler *scheduler.Scheduler) moduleRunner {
			return moduleRunner{module: string(name), Runner: scheduler}
		}))
	StateProviders = wiring.NewKind("modules.ProvideState", joinStateProviders, func(constructor any) fx.Option {
		return wiring.List(wiring.Provide(constructor), wiring.Invoke(setStateProvider))
	})
	Routes        = wiring.NewKind("modules.Routes", joinSurfaces, func(constructor any) fx.Option { return wiring.Provide(constructor) })
	routeWatchers = newListKind[delivery.Watcher]("modules.Feed")
)

// newListKind returns a kind whose constructors return a []T. The options make use of the joined list.
func newListKind[T any](name string, options ...fx.Option) *wiring.Kind {
	return wiring.NewKind(name, concat[T], func(constructor any) fx.Option {
		return wiring.List(wiring.Provide(constructor), wiring.List(options...))
	})
}

func concat[T any](a, b []T) []T { return slices.Concat(a, b) }

// NewWorkersKind returns the kind of background workers. R is modules.Runner, which this package cannot import.
func NewWorkersKind[R Runner]() *wiring.Kind {
	join := func(a, b R) R {
		if Runner(a) == nil {
			return b
		} else if Runner(b) == nil {
			return a
		}
		return Runner(runnerPair{a, b}).(R)
	}
	return wiring.NewKind("modules.Run", join, func(constructor any) fx.Option {
		return wiring.List(wiring.Provide(constructor), wiring.ProvideToGroup("runners,flatten", func(name enclosingModuleName, r R) []moduleRunner {
			if Runner(r) == nil {
				return nil
			}
			return []moduleRunner{{module: string(name), Runner: r}}
		}))
	})
}

// joinStateProviders returns a provider of the states that a and b know. Either may be nil.
func joinStateProviders(a, b events.StateProvider) events.StateProvider {
	return func(ctx context.Context, keys []string) (all []contract.Fact, _ error) {
		for _, provider := range []events.StateProvider{a, b} {
			if provider == nil {
				continue
			}
			facts, err := provider(ctx, keys)
			if err != nil {
				return nil, err
			}
			all = append(all, facts...)
		}
		return all, nil
	}
}

// recordsDB is a module's database as the kernel's own parts take it, to record their work. impliedStorage can thus tell whether the
// module's own code takes the database.
type recordsDB struct{ *moduledb.DB }

func newScheduler(db recordsDB, o *delivery.Outbox, releases *release.Store, list []schedule.Schedule, c *ScheduleClock, log *slog.Logger,
	placement Placement,
) (*scheduler.Scheduler, error) {
	scheduler, err := scheduler.New(db.DB, list, log, c.Now)
	if err == nil {
		scheduler.PublishThrough(o)
		scheduler.SetRetryDelays(placement.Delivery.Retry)
		releases.AddSchedules(scheduler, list)
	}
	return scheduler, err
}

func newReleaseStore(db *moduledb.DB, owner enclosingModule) *release.Store {
	return release.NewStore(db, owner.Contract.Topics)
}

func newEventLog(db *moduledb.DB, releases *release.Store) *eventlog.Log {
	log := eventlog.New(db)
	log.SetHistory(releases)
	return log
}

func joinSurfaces(a, b httpapi.Surface) httpapi.Surface {
	joined := httpapi.Surface{Module: b.Module, Directory: cmp.Or(a.Directory, b.Directory)}
	joined.Routes = func(api *web.API) {
		for _, s := range []httpapi.Surface{a, b} {
			if s.Routes != nil {
				s.Routes(api)
			}
		}
	}
	return joined
}

// PlainHandler serves the http.Handler that the module provides.
func PlainHandler() fx.Option {
	return wiring.ProvideToGroup("handlers", func(middleware moduleMiddleware, handler http.Handler) (moduleHandler, error) {
		if handler == nil {
			return moduleHandler{}, errors.New("its Handler constructor has returned nil: return a handler, or an error")
		}
		handler, err := middleware.wrapHandler(handler)
		return moduleHandler{string(middleware.Name), handler}, err
	})
}

// Storage gives a module its database, its event log, its outbox, and its connections to brokers in both directions.
func Storage(migrations fs.FS, adoptedSchema string) fx.Option {
	return wiring.List(
		wiring.Provide(newEventLog, newReleaseStore, newOutletPublisher, newOutbox, newAuthorsOutbox, newTenantWork, newAuthorsEraser),
		wiring.Provide(func(db *moduledb.DB) *storage.DB { return (*storage.DB)(db) }),
		wiring.Provide(func(db *moduledb.DB) recordsDB { return recordsDB{db} }),
		wiring.ProvideToGroup("releases", func(s *release.Store, o *delivery.Outbox) *release.Store {
			s.Takeover.SetOutbox(o)
			return s
		}),
		wiring.ProvideToGroup("runners,flatten", brokerPublisherRunners),
		wiring.ProvideToGroup("outboxes", func(o *delivery.Outbox) *delivery.Outbox { return o }),
		wiring.ProvideToGroup("logs,flatten", sharedLogs),
		wiring.ProvideToGroup("inlets", newModuleInlets),
		wiring.Provide(func() *replyStoreSlot { return new(replyStoreSlot) }),
		wiring.Default[*moduledb.DB](wiring.KeyOf[*idempotency.Store](), Replies(replies.New)),
		wiring.Provide(func(owner enclosingModule, n Node, place Placement, log *slog.Logger, r prometheus.Registerer) (*moduledb.DB, error) {
			files, err := migrationFiles(migrations)
			if err != nil {
				return nil, fmt.Errorf("find the migrations of module %s: %w", owner.Name, err)
			}
			p := moduledb.Params{
				Module: owner.Name, Dir: n.DataDir, Migrations: files, Node: n.Name, Log: log, Metrics: r,
				NewStore: slices.Contains(n.NewStores, owner.Name), Release: n.Version, Twice: place.Strict, Testing: place.Testing, Adopt: adoptedSchema,
				ReservedTables: catalog.ReservedNames(), Tenant: tenantOf(place.All, owner.Name), SharedCommits: owner.SharedCommits,
				SharedTables: owner.Tenants.SharedTables,
			}
			if n.Server != nil {
				p.Server = n.Server(owner.Name)
			}
			db, err := moduledb.New(p)
			if err != nil {
				return nil, err
			}
			db.Unopened(db.Module()).SetHandedOver(handedOverTables(place.All, owner.Name))
			*place.createdStores = append(*place.createdStores, db)
			return db, nil
		}),
		wiring.ProvideToGroup("stores", func(db *moduledb.DB) *moduledb.DB { return db }),
	)
}

// migrationFiles returns the folder of the migrations, given the argument of modules.Database.
func migrationFiles(migrations fs.FS) (fs.FS, error) {
	if migrations == nil {
		return embed.FS{}, nil
	}
	if migrations == (embed.FS{}) {
		return nil, errors.New(`its embed.FS is empty: put "//go:embed migrations" above the variable, or pass nil for no tables`)
	}
	if info, err := fs.Stat(migrations, "migrations"); err == nil && info.IsDir() {
		return fs.Sub(migrations, "migrations")
	}
	return migrations, nil
}

// Replies provides the module's store of replies. newStore runs only if a constructor of the module takes its result, so other modules
// get no table for replies.
func Replies(newStore func(*moduledb.DB, *slog.Logger) *replies.Store) fx.Option {
	return wiring.Provide(func(db *moduledb.DB, releases *release.Store, lifecycle fx.Lifecycle, log *slog.Logger, owner enclosingModule,
		p Placement, slot *replyStoreSlot,
	) *idempotency.Store {
		s := newStore(db, log)
		slot.store = s
		releases.AddReplies(s)
		if !mayShareKeysWithJobs(Module(owner).withoutReplyEraser(), p.All) {
			s.SkipClaims()
		}
		lifecycle.Append(fx.StartStopHook(s.Start, s.Stop))
		return (*idempotency.Store)(s)
	})
}

// serveRoutes passes the httpapi.Surface that routes provides to the gateway, through [Surfaces]. It wraps the routes in their middleware.
func serveRoutes(routes fx.Option) fx.Option {
	return wiring.List(routes, wiring.ProvideToGroup("surfaces", moduleMiddleware.wrapHTTPRoutes))
}
