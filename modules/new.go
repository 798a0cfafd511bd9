package modules

import (
	"context"
	"database/sql"
	"fmt"
	"io/fs"
	"reflect"
	"slices"

	"go.uber.org/fx"

	"holon/modules/internal/wiring"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

// New declares the module that has the contract c. [Module.With] describes the parts:
//
//	modules.New(cart.Contract, newService, modules.Serve(NewClient, Methods[*service]), modules.Database(migrations))
func New(c contract.Contract, parts ...any) Module {
	return Module{Name: c.Module, Contract: c}.With(parts...)
}

// With returns a copy of m with more parts, in any order. Each part is one of these:
//   - a constructor, such as func(*sql.DB, user.Service) *service. The module's other constructors and functions can take its result.
//   - an [Option], such as [Serve], [Routes], [On] or [Job].
//   - an fx.Option for the module's Offer, such as [Database], [Run] or [Schedules].
//   - nil, which adds nothing.
func (m Module) With(parts ...any) Module {
	if m.Offer == nil {
		m.Offer = fx.Options()
	}
	for _, part := range parts {
		if isNil(part) {
			continue
		}
		switch part := part.(type) {
		case Option:
			m = part(m)
		case fx.Option:
			m.Offer = fx.Options(m.Offer, part)
		default:
			m.Offer = fx.Options(m.Offer, fx.Provide(part, fx.Private))
		}
	}
	return m
}

// Option is a part for [New] and [Module.With] that sets several fields of a [Module] at once.
type Option func(Module) Module

// Serve makes the module serve the methods of its contract. Both arguments are generated: pass NewClient, and Methods[T] for the type T
// that implements the methods.
func Serve(newClient, methods any) Option {
	return func(m Module) Module {
		m.Client = newClient
		return m.With(Methods(methods))
	}
}

// Routes gives the module typed HTTP routes. The function addRoutes takes a *web.API, and adds the routes to it with web.Add. It runs on
// the gateway's node, so its other parameters can only be the module's settings and clients, such as the module's own Service.
func Routes(addRoutes any) Option {
	return func(m Module) Module {
		surface, ok := wiring.Inject(addRoutes, []reflect.Type{reflect.TypeFor[*web.API]()}, nil, func(call wiring.Call) web.Surface {
			return web.Surface{Module: m.Name, Routes: func(a *web.API) { call(reflect.ValueOf(a)) }}
		})
		switch {
		case !ok:
			return m.With(fx.Error(fmt.Errorf("modules.Routes takes a function such as func(*web.API, Service), not a %T", addRoutes)))
		case m.Surface != nil:
			return m.With(fx.Error(fmt.Errorf("modules.Routes is given to module %s, which has routes already: add them all in one function", m.Name)))
		}
		m.Surface = surface
		return m
	}
}

// Database gives the module a database of its own. migrations holds its goose migrations, at its root or in a folder named migrations,
// as //go:embed leaves them. It is nil for a module without tables.
//
// The module's constructors can then take a *sql.DB, an *events.Outbox and an *idempotency.Store. Database is short for [Storage] and
// storage.SQL. A transaction's function may run more than once, and must change nothing outside the database.
func Database(migrations fs.FS) fx.Option {
	return fx.Options(fx.Provide(storage.SQL, fx.Private), Storage(func() (fs.FS, error) {
		if migrations != nil {
			if info, err := fs.Stat(migrations, "migrations"); err == nil && info.IsDir() {
				return fs.Sub(migrations, "migrations")
			}
		}
		return migrations, nil
	}))
}

// Adopt is like [Database], for tables that already exist in a PostgreSQL schema, such as public. The module's SQL finds them by their
// plain names. holon never migrates that schema, so keep your own migration tool. The module's events are stored in a new schema with
// the module's name.
//
// Since holon's own tables stay out of the adopted schema, existing SQL and migration tools work unchanged. The cost is that holon must
// qualify the table names in its own statements, and that "holon db copy" cannot copy the module.
func Adopt(schema string) fx.Option {
	if schema == "" {
		return fx.Error(fmt.Errorf("modules.Adopt needs the name of a schema, such as %q", "public"))
	}
	return fx.Options(fx.Provide(storage.SQL, fx.Private), provideStorage(nil, schema))
}

// Isolation sets the isolation level of the statements, transactions and event handlers of a module with [Database] or [Adopt], unless
// they request another. Without it the level is sql.LevelSerializable, whereas PostgreSQL's own default is sql.LevelReadCommitted.
func Isolation(level sql.IsolationLevel) fx.Option {
	return fx.Invoke(func(db *storage.DB) error { return db.SetIsolation(level) })
}

// On subscribes the module to a topic. The function handle takes a context.Context and the event, and returns an error. Its other
// parameters are like those of a constructor, so it can be a method such as (*service).orderPlaced.
//
// handle runs in a transaction of the module's database, and its changes take effect exactly once; see events.On. It cannot call other
// modules. All functions of On belong to the subscriber <module>.events, which gets the events with the same event key in order.
//
// Because the functions share a subscriber, that order also holds across topics, and renaming a function loses no events. The cost is
// that a slow event delays the other events of its batch. To avoid that, declare separate subscribers with [Subscriptions].
func On[E any](topic contract.Topic[E], handle any) Option {
	return subscribe("On", "events", topic, handle, events.On[E])
}

// Job is like [On], for work outside the database, such as sending a mail or calling other modules. run is not in a transaction, and
// after an error it is repeated as the setting delivery.retry says, and then parked. After a crash it may run again for the same event;
// see events.OnPrepared.
//
// The module needs no [Database]: holon then adds one for its record of the handled events. All jobs belong to the subscriber
// <module>.jobs.
func Job[E any](topic contract.Topic[E], run any) Option {
	return subscribe("Job", "jobs", topic, run, func(t contract.Topic[E], run func(context.Context, E) error) events.Handler {
		return events.OnPrepared(t, run, nil)
	})
}

// subscribe adds a topic to the subscriber <module>.<purpose>, and provides the topic's handler. option is the name of the public
// function, for errors.
func subscribe[E any](option, purpose string, topic contract.Topic[E], fn any, newHandler func(contract.Topic[E], func(context.Context, E) error) events.Handler) Option {
	return func(m Module) Module {
		name, args := m.Name+"."+purpose, []reflect.Type{reflect.TypeFor[context.Context](), reflect.TypeFor[E]()}
		constructor, ok := wiring.Inject(fn, args, []reflect.Type{reflect.TypeFor[error]()}, func(call wiring.Call) topicHandler {
			return topicHandler{name, newHandler(topic, func(ctx context.Context, e E) error {
				err, _ := reflect.TypeAssert[error](call(reflect.ValueOf(ctx), reflect.ValueOf(&e).Elem())[0])
				return err
			})}
		})
		if !ok {
			return m.With(fx.Error(fmt.Errorf("modules.%s for %s takes a function such as func(context.Context, %v) error, not a %T", option, topic.Name, args[1], fn)))
		}
		m.Subscribers = slices.Clone(m.Subscribers)
		i := slices.IndexFunc(m.Subscribers, func(s contract.Subscriber) bool { return s.Name == name })
		if i < 0 {
			i, m.Subscribers = len(m.Subscribers), append(m.Subscribers, contract.Subscriber{Name: name})
		}
		m.Subscribers[i].Topics = append(slices.Clip(m.Subscribers[i].Topics), topic)
		return m.With(fx.Provide(fx.Annotate(constructor, fx.ResultTags(`group:"`+topicHandlersKey.Group+`"`)), fx.Private))
	}
}
