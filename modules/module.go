package modules

import (
	"fmt"
	"slices"
	"time"

	"go.uber.org/fx"

	"holon/modules/broker"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
)

// Module is the declaration of a module, which [New] returns. It is only a value: holon calls its constructors on the nodes where they
// are needed.
//
// The parts of New fill in the fields, so an author need not touch them. A program that sets them itself must set Name and Offer.
type Module struct {
	// Name identifies the module, and must be unique in the program. It has up to 40 lower-case letters, digits, dashes and
	// underscores, and begins with a letter. The names "all" and "node" are reserved.
	Name string
	// About describes in one sentence what the module is for, without repeating its name.
	About string
	// Contract lists the methods that the module serves and the topics that it publishes.
	Contract contract.Contract
	// Needs names the modules that this module calls. holon adds each module whose client a constructor takes, so the field is usually
	// left empty. A needed module on the same node starts before this module, and stops after it.
	Needs []string
	// Uses names optional dependencies: modules that this module calls if the program includes them. Constructors take their clients
	// as optional fx parameters. A module may be listed in both Needs and Uses. It is then required if the program includes it, and
	// otherwise ignored.
	Uses []string
	// Grants and Allows list modules that may call this module's methods although the contract does not name them. A program fills the
	// lists with [Module.Grant] and [Module.Allow].
	Grants, Allows []Grant
	// Subscribers declares the module's consumers of events, for its own topics or the topics of other modules. One instance of the
	// module handles each event. A subscriber of [On] or [Job] gets its events even if a program removes it from this list.
	Subscribers []contract.Subscriber
	// Watches lists the topics that are broadcast to every instance of the module. Each instance receives an event at most once, and
	// the event is not stored for it.
	//
	// SurfaceWatches lists the topics that are broadcast in the same way to the module's HTTP routes, on every gateway. Unless they
	// come from [Feed], the constructor in Surface must return (web.Surface, []events.Watcher).
	Watches, SurfaceWatches []contract.AnyTopic
	// Public lists the topics of the Contract that may be sent to brokers and webhooks. No other topic leaves the program. Inbound
	// lists the topics of the Contract on which messages from brokers and webhooks may be published. A topic cannot be in both lists.
	Public, Inbound []contract.AnyTopic
	// InboundAdapters holds, by name, the functions that rewrite messages from brokers and webhooks into the shape of the Inbound
	// topics. The setting inlets.NAME.adapters selects among them and [broker.BuiltInAdapters].
	InboundAdapters map[string]broker.Adapter
	// Settings returns a pointer to a struct with the module's default settings. The module's constructors can take that pointer type,
	// and get the struct with the configured values. Package holon/configs describes the struct's tags. Settings is nil for a module
	// without settings.
	Settings func() any
	// Client constructs the client through which other code calls this module. It is a function that takes an rpc.Link and returns the
	// contract's service interface, such as the generated NewClient. A caller's constructors can take any interface of the contract's
	// package that the client implements. Client is nil for a module that is never called.
	Client any
	// BaseClient constructs a fallback client, which supplies any interface of the contract that the result of Client lacks. Set both
	// fields if programs may replace the module's Client. A replacement then keeps working when the contract gains an interface.
	BaseClient any
	// Surface constructs the module's HTTP routes. It is a function that returns a web.Surface, or nil if the module has no typed
	// routes. Setting it replaces the first part [Routes], and nil removes them all.
	//
	// The function can take the module's own client, and the clients of other modules. The called modules see the
	// gateway as the caller. The function can also take the module's settings, as configured on the gateway's node.
	Surface any
	// HTTP describes the module's plain [Handler], or is nil.
	HTTP *HTTP
	// Offer holds the module's implementation: its constructors, storage and handlers. It is wired on the nodes that run the module.
	Offer fx.Option
	// StopTimeout is the argument of the part [StopTimeout].
	StopTimeout time.Duration
	// Commands holds the arguments of the part cmd.Commands.
	Commands []any

	// programMiddleware is the middleware that the program has put around the module with [Middleware.Wrap].
	programMiddleware Middleware
	// moreRoutes holds the parts [Routes] after the first, which is in Surface.
	moreRoutes fx.Option
	// routeMiddleware and onDemand hold the parts that can serve both the Offer and the Surface.
	routeMiddleware fx.Option
	onDemand        []kernel.OnDemand
	// heritage holds the parts [RenamedFrom], [TakeTables] and [TakeHandler].
	heritage release.Heritage
	// tenants holds the parts [Tenant], [FirstTenant], [SharedByTenants] and [TenantOf].
	tenants kernel.TenantParts
	// enclosingSubscriber is the name of a subscriber while [Subscribe] adds its handlers, and otherwise empty.
	enclosingSubscriber string
}

// New declares the module that has the contract c. Each part is one of these:
//   - a constructor, such as func(*sql.DB, user.Service) *service. The module's other constructors and functions can take its result.
//   - the result of a function of this package, such as [Serve], [Database] or [On].
//   - an option of package fx, for code that already uses fx.
//   - nil, which adds nothing.
//
// Parts may come in any order, and add up. A module has at most one database, one type of settings and one plain handler, and a second
// job for a topic needs [Subscribe]. A node reports a mistake in the parts when it starts, and so does package modulestest.
//
// Besides the results of the module's other constructors, a constructor can take:
//   - any interface of another module's contract, to call that module;
//   - the values that [Settings], [Database] and [Feed] provide;
//   - a *slog.Logger, a trace.TracerProvider, a prometheus.Registerer, a mail.Sender and a [Node];
//   - an rpc.Link, from which a long poll learns that the module is about to stop;
//   - an fx.Lifecycle, and an fx.Shutdowner. Shutdown stops the whole node as SIGTERM does, with the exit code of fx.ExitCode.
//
// Constructors must only validate and allocate. They run before the database opens, also for commands such as "holon db copy" and for the
// dry run of a move. They run again when the module restarts or moves, so keep state in their results, and not in global variables.
func New(c contract.Contract, parts ...any) Module {
	return Module{Name: c.Module, Contract: c}.With(parts...)
}

// With returns a copy of m with more parts, which are like those of [New].
func (m Module) With(parts ...any) Module {
	m = m.add(wiring.Group()).add(parts...) // an Option may rely on an Offer that is not nil
	m.Offer = wiring.List(m.Offer)
	return m
}

// add is like With, but does not merge the parts of the Offer yet, which would be slow if each part did it.
func (m Module) add(parts ...any) Module {
	for _, part := range parts {
		if wiring.IsNil(part) {
			continue
		}
		switch part := part.(type) {
		case Option:
			m = part(m)
		case fx.Option:
			m.Offer = wiring.Group(m.Offer, part)
		default:
			m.Offer = wiring.Group(m.Offer, wiring.Provide(part))
		}
	}
	return m
}

// Option is a part for [New] and [Module.With].
type Option func(Module) Module

// withOnDemand returns a copy of m in which v replaces any earlier value of its type.
func (m Module) withOnDemand(v kernel.OnDemand) Module {
	m.onDemand = append(slices.DeleteFunc(slices.Clone(m.onDemand), func(earlier kernel.OnDemand) bool { return earlier.Key == v.Key }), v)
	return m
}

// withError returns a copy of m that fails to start with the given error.
func (m Module) withError(format string, args ...any) Module {
	return m.add(fx.Error(fmt.Errorf(format, args...)))
}

// Grant permits the modules in its field To to call the method in its field Method. [Module.Grant] and [Module.Allow] create such values.
type Grant = kernel.Grant

// Grant returns a copy of m that lets the named modules call one of its methods with an admin's rights. They call as themselves, not
// on behalf of a user. Use Grant in a program's list of modules:
//
//	orderfx.Module().Grant(order.Confirm, "payment")
//
// The rights hold for one call: the calls that the method makes in turn are anonymous. A method cannot be both granted and allowed to the
// same module. "holon describe" shows both kinds of permission.
func (m Module) Grant(method contract.Described, to ...string) Module {
	m.Grants = append(slices.Clone(m.Grants), Grant{Method: method, To: to})
	return m
}

// Allow returns a copy of m that lets the named modules call one of its methods on behalf of the user of their request:
//
//	userfx.Module().Allow(user.Get, "article")
//
// The method gets the principal of the caller's context, which may be anonymous, and checks that user's rights itself: the Access and
// Roles of its route do not apply. Use [Module.Grant] for a call that needs an admin's rights. The program does not start if Allow names
// a method for operators, which checks no user. Such a method has the caller node, and not gateway.
func (m Module) Allow(method contract.Described, to ...string) Module {
	m.Allows = append(slices.Clone(m.Allows), Grant{Method: method, To: to})
	return m
}

// Names returns the modules' names, sorted.
func Names(all []Module) []string {
	names := make([]string, 0, len(all))
	for _, m := range all {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return names
}

// Contracts returns the contracts of the modules, in the same order. It fills in each contract's Module field.
func Contracts(all []Module) []contract.Contract {
	out := make([]contract.Contract, len(all))
	for i, m := range all {
		out[i] = m.Contract
		out[i].Module = m.Name // a module without methods may leave the field empty
	}
	return out
}
