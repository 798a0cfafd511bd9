package modules

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/fx"

	"holon/modules/internal/clients"
	"holon/modules/internal/wiring"
	"holon/modules/storage"
	"holon/transport/contract"
)

// Module declares a module. It has three parts: the Client is installed wherever the module is needed, the Surface on gateway nodes, and
// the Offer on the nodes that run the module. Each part has a dependency scope of its own, so no other part can reach its private values.
type Module struct {
	// Name is unique in the program: up to 40 lower-case letters, digits, dashes and underscores, beginning with a letter.
	Name string
	// About says in a sentence what the module is for, without repeating its name.
	About string
	// Contract lists the module's methods and topics.
	Contract contract.Contract
	// Needs are the modules that the Offer calls.
	Needs []string
	// Uses are modules that the Offer calls if the program has them. Constructors take their clients as optional. A module that is also in
	// Needs is required only if the program has it.
	Uses []string
	// Grants and Allows are set by [Module.Grant] and [Module.Allow].
	Grants, Allows []Grant
	// Subscribers consume topics of other modules or of this one. [Subscriptions] in the Offer gives them their handlers.
	Subscribers []contract.Subscriber
	// Watches are the topics that every instance of the module hears, with the watchers of [Watches] in the Offer. SurfaceWatches are
	// those that the Surface hears on every gateway: its constructor then returns (web.Surface, []events.Watcher).
	Watches, SurfaceWatches []contract.AnyTopic
	// Public are the topics of the Contract that outlets may send to brokers and webhooks. No other topic leaves the program.
	// Inbound are those that inlets may feed with messages from outside. A topic cannot be both.
	Public, Inbound []contract.AnyTopic
	// Settings returns a pointer to a struct with the defaults of the module's section of the configuration. Constructors can take that
	// pointer, filled in. Package holon/configs describes the struct's tags. Nil for a module without settings.
	Settings func() any
	// Client is a constructor func(rpc.Link) of the contract's service interface, such as the generated NewClient. Callers may take any
	// interface of the contract's package that its result implements. Nil for a module nobody calls.
	Client any
	// BaseClient has the form of Client, and supplies the interfaces that the result of Client lacks. A module sets both if programs may
	// replace its Client: a replacement then keeps working when the contract gains an interface.
	BaseClient any
	// Surface is a constructor of a web.Surface. It may take the module's settings as the gateway's node has them, its client, and the
	// clients of its Needs and Uses. All of these clients call as the gateway. Nil for a module without routes.
	Surface any
	// programMiddleware is the program's middleware, see Middleware.Wrap.
	programMiddleware Middleware
	// HTTP describes the module's plain handler. [FromHTTP] sets it; it is nil for other modules.
	HTTP *HTTP
	// Offer holds everything else: storage, rules and handlers. It consists of fx options, such as fx.Provide, [Storage] and [Methods].
	Offer fx.Option
	// StopTimeout is how long the module's Runner and its OnStop hooks may take together when the module stops; 0 means 10 s.
	StopTimeout time.Duration
}

// Grant names modules that may call a method whose owner did not know them. [Module.Grant] and [Module.Allow] make one.
type Grant struct {
	Method contract.Described
	To     []string
}

// Grant returns the module with a method that further modules may call with an admin's rights. Use it in a program's list of modules:
//
//	orderfx.Module().Grant(order.Confirm, "payment")
//
// They call as themselves, not for a user.
func (m Module) Grant(method contract.Described, to ...string) Module {
	m.Grants = append(slices.Clone(m.Grants), Grant{method, to})
	return m
}

// Allow returns the module with a method that further modules may call for the user of their request:
//
//	userfx.Module().Allow(user.Get, "article")
//
// The method gets the principal of the caller's context, which may be anonymous, and gives that user the same rights as over HTTP. Use
// [Module.Grant] for a call that needs an admin's rights.
func (m Module) Allow(method contract.Described, to ...string) Module {
	m.Allows = append(slices.Clone(m.Allows), Grant{method, to})
	return m
}

// Node describes the process in which a module runs. A constructor can take it.
type Node struct {
	Name, Version string
	// Program is the name of the binary, such as holon.
	Program string
	// Boot is the UUIDv7 of this start.
	Boot string
	// DataDir holds the modules' databases. Dir is this node's own folder below it.
	DataDir, Dir string
	// NewStores are modules whose data may be missing from the data dir, or may be another store. They start with what is there.
	NewStores []string
	// Server returns the database server that keeps a module's data, or nil if the module has a file. The function itself may be nil.
	Server func(module string) *storage.Server
	// Ports are the addresses on which this process listens.
	Ports *Ports
	// HTTPAddr is the setting http.addr, also on a node that runs no gateway and does not listen there.
	HTTPAddr string
	// Roots are the certificate authorities that are trusted for outside services; nil means those of the system.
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

// Contracts are those of every module of the binary.
func Contracts(all []Module) []contract.Contract {
	out := make([]contract.Contract, len(all))
	for i, m := range all {
		out[i] = m.Contract
		out[i].Module = m.Name // a module without methods may leave it out
	}
	return out
}

// DropMissingOptionalNeeds returns the modules without needs that this list of them can do without and does not have.
func DropMissingOptionalNeeds(all []Module) []Module {
	out, names := slices.Clone(all), Names(all)
	for i, m := range out {
		out[i].Needs = slices.DeleteFunc(slices.Clone(m.Needs), func(n string) bool { return slices.Contains(m.Uses, n) && !slices.Contains(names, n) })
	}
	return out
}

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

// clientProvides reports whether a constructor that takes the key gets the module's client.
func (m Module) clientProvides(k wiring.Key) bool {
	return k.Name == "" && k.Type != nil && m.clientConstructors().CanProvide(k.Type)
}
