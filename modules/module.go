package modules

import (
	"fmt"
	"slices"

	"go.uber.org/fx"

	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
)

// Module is the declaration of a module, which [New] returns. It is only a value: holon calls its constructors on the nodes where they
// are needed.
//
// It has two fields to read. Name identifies the module, and InboundAdapters holds the functions of [InboundAdapter] by name.
type Module kernel.Sealed

// New declares the module that has the contract c. Its name, c.Module, must be unique in the program. The name has up to 40 lower-case
// letters, digits, dashes and underscores, and begins with a letter. "all" and "node" are reserved.
//
// Each part is one of these:
//   - a constructor, such as func(*sql.DB, user.Service) *service. The module's other constructors and functions can take its result.
//   - the result of a function of this package, such as [Serve], [Database] or [On].
//   - an option of package fx, for code that already uses fx. To take another module's client there, add [Needs].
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
	return seal(kernel.Module{Name: c.Module, Contract: c}).With(parts...)
}

// With returns a copy of m with more parts, which are like those of [New].
func (m Module) With(parts ...any) Module {
	opened := add(kernel.Open(m), parts...)
	opened.Implementation = wiring.List(opened.Implementation)
	return seal(opened)
}

func seal(m kernel.Module) Module { return Module(kernel.Seal(m)) }

// add is like With, but does not merge the parts of the implementation yet, which would be slow if each part did it.
func add(m kernel.Module, parts ...any) kernel.Module {
	for _, part := range parts {
		if wiring.IsNil(part) {
			continue
		}
		switch part := part.(type) {
		case Option:
			m = part(m)
		case fx.Option:
			m.Implementation = wiring.Group(m.Implementation, wiring.Raw(part))
		default:
			m.Implementation = wiring.Group(m.Implementation, wiring.Provide(part))
		}
	}
	return m
}

// Option is a part for [New] and [Module.With].
type Option func(kernel.Module) kernel.Module

// adding returns the part that adds options to the module's implementation.
func adding(options ...any) Option {
	return func(m kernel.Module) kernel.Module { return add(m, options...) }
}

// withOnDemand returns a copy of m in which v replaces any earlier value of its type.
func withOnDemand(m kernel.Module, v kernel.OnDemand) kernel.Module {
	m.OnDemand = slices.DeleteFunc(slices.Clone(m.OnDemand), func(earlier kernel.OnDemand) bool { return earlier.Key == v.Key })
	m.OnDemand = append(m.OnDemand, v)
	return m
}

// withError returns a copy of m that fails to start with the given error.
func withError(m kernel.Module, format string, args ...any) kernel.Module {
	return add(m, fx.Error(fmt.Errorf(format, args...)))
}

// Grant returns a copy of m that lets the named modules call one of its methods with an admin's rights. They call as themselves, not
// on behalf of a user. Use Grant in a program's list of modules:
//
//	orderfx.Module().Grant(order.Confirm, "payment")
//
// The rights hold for one call: the calls that the method makes in turn are anonymous. A method cannot be both granted and allowed to the
// same module. "holon describe" shows both kinds of permission.
func (m Module) Grant(method contract.Described, to ...string) Module {
	opened := kernel.Open(m)
	opened.Grants = append(slices.Clone(opened.Grants), kernel.Grant{Method: method, To: to})
	return seal(opened)
}

// Allow returns a copy of m that lets the named modules call one of its methods on behalf of the user of their request:
//
//	userfx.Module().Allow(user.Get, "article")
//
// The method gets the principal of the caller's context, which may be anonymous, and checks that user's rights itself: the Access and
// Roles of its route do not apply. Use [Module.Grant] for a call that needs an admin's rights. The program does not start if Allow names
// a method for operators, which checks no user. Such a method has the caller node, and not gateway.
func (m Module) Allow(method contract.Described, to ...string) Module {
	opened := kernel.Open(m)
	opened.Allows = append(slices.Clone(opened.Allows), kernel.Grant{Method: method, To: to})
	return seal(opened)
}
