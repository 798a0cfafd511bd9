package modules

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/fx"

	"holon/modules/broker"
	"holon/modules/internal/clients"
	"holon/modules/internal/wiring"
	"holon/modules/storage"
	"holon/transport/contract"
)

// Module declares a module: its name, its dependencies, and the constructors of its code. The declaration is only a value. The kernel
// calls the constructors on the nodes where they are needed. [New] is a shorter way to fill in the common fields.
//
// A module has up to three parts, which may be on different nodes:
//   - The Offer holds the module's storage, rules and handlers. It is wired on the nodes that run the module.
//   - The Surface adds the module's HTTP routes. It is wired on the nodes that run the gateway.
//   - The Client lets other code call the module. It is wired into every part that needs the module.
//
// Each part has a dependency scope of its own, so no other part can reach its private values. Only Name and Offer are required.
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
	// module handles each event. Supply the handlers with the option [Subscriptions].
	Subscribers []contract.Subscriber
	// Watches lists the topics that are broadcast to every instance of the module. Each instance receives an event at most once, and
	// the event is not stored for it. Supply the handlers with the option [Watches].
	//
	// SurfaceWatches lists the topics that are broadcast in the same way to the module's HTTP routes, on every gateway. The
	// constructor in Surface must then return (web.Surface, []events.Watcher).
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
	// routes.
	//
	// The function can take the module's own client, and the clients of other modules. The called modules see the
	// gateway as the caller. The function can also take the module's settings, as configured on the gateway's node.
	Surface any
	// programMiddleware is the middleware that the program has put around the module with [Middleware.Wrap].
	programMiddleware Middleware
	// HTTP describes the http.Handler of a module that was made by [FromHTTP]. It is nil for other modules.
	HTTP *HTTP
	// Offer holds the module's implementation: its storage, rules and handlers. It is a list of fx options, such as fx.Provide,
	// [Storage] and [Methods]. The constructors run again whenever the module restarts, and before its database is open, so they
	// should only validate and allocate. Other startup work belongs in an fx.Hook or a [Runner].
	Offer fx.Option
	// StopTimeout limits how long the module may take to stop. It covers the module's event watchers, its [Runner] and its OnStop
	// hooks together. Zero means 10 s.
	//
	// When the time is over, the remaining hooks are skipped and the database closes. The error names the module, and a node that was
	// stopping exits with 1.
	StopTimeout time.Duration
}

// Grant permits more modules to call a method than the method's contract lists. The field To names these modules. [Module.Grant] and
// [Module.Allow] create Grant values.
type Grant struct {
	Method contract.Described
	To     []string
}

// Grant returns a copy of m that lets the named modules call one of its methods with an admin's rights. They call as themselves, not
// on behalf of a user. Use Grant in a program's list of modules:
//
//	orderfx.Module().Grant(order.Confirm, "payment")
//
// The rights hold for one call: the calls that the method makes in turn are anonymous. A method cannot be both granted and allowed to the
// same module. "holon describe" shows both kinds of permission.
func (m Module) Grant(method contract.Described, to ...string) Module {
	m.Grants = append(slices.Clone(m.Grants), Grant{method, to})
	return m
}

// Allow returns a copy of m that lets the named modules call one of its methods on behalf of the user of their request:
//
//	userfx.Module().Allow(user.Get, "article")
//
// The method gets the principal of the caller's context, which may be anonymous, and gives that user the same rights as over HTTP. Use
// [Module.Grant] for a call that needs an admin's rights.
func (m Module) Allow(method contract.Described, to ...string) Module {
	m.Allows = append(slices.Clone(m.Allows), Grant{method, to})
	return m
}

// Node describes the process in which a module runs. Any constructor of a module can take it.
type Node struct {
	// Name is the name of the node, and Version is the version of its binary.
	Name, Version string
	// Program is the name of the binary, such as holon.
	Program string
	// Boot is a UUIDv7 that identifies this start of the node.
	Boot string
	// DataDir is the folder that holds the modules' databases. Dir is this node's own folder below DataDir.
	DataDir, Dir string
	// NewStores names the modules that may start with a new or unexpected database. Normally a module refuses to start if its database
	// is missing from the data directory, or has been replaced by another.
	NewStores []string
	// Server returns the PostgreSQL server that holds a module's data, or nil if the module uses SQLite. The function itself may be
	// nil.
	Server func(module string) *storage.Server
	// Ports are the addresses on which this process listens.
	Ports *Ports
	// HTTPAddr is the address on which a gateway listens, from the setting http.addr. The field is set even on a node that runs no
	// gateway.
	HTTPAddr string
	// Roots are the certificate authorities to trust for outside services. If Roots is nil, the system's authorities are trusted.
	Roots *x509.CertPool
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

// findModule returns the module with this name, or an error that lists the existing modules.
func findModule(all []Module, name string) (Module, error) {
	for _, m := range all {
		if m.Name == name {
			return m, nil
		}
	}
	return Module{}, fmt.Errorf("no module %q; the modules are %s", name, strings.Join(Names(all), ", "))
}

func (m Module) clientConstructors() clients.Constructors {
	return clients.Constructors{Client: m.Client, Base: m.BaseClient}
}

// clientSatisfiesType reports whether the module's client can be passed to a constructor that needs the type typeKey.
func (m Module) clientSatisfiesType(typeKey wiring.Key) bool {
	return typeKey.Name == "" && typeKey.Type != nil && m.clientConstructors().CanCreateClient(typeKey.Type)
}
