package kernel

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/fx"

	"holon/modules/broker"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel/clients"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
)

// Module is the declaration of a module, which the parts of modules.New fill in. A field without a comment holds the arguments of the
// part with its name.
type Module struct {
	Name     string
	About    string
	Contract contract.Contract
	// Needs names the modules that this module calls, to which [Complete] adds those whose client a constructor takes. A module that is
	// also in Uses is needed if the program includes it, and otherwise ignored.
	Needs, Uses    []string
	Grants, Allows []Grant
	// Subscribers are the module's consumers of events. One instance of the module handles each event.
	Subscribers []contract.Subscriber
	// Watches lists the topics that are broadcast to every instance of the module, and RouteWatches those that are broadcast to its routes
	// on every gateway.
	Watches, RouteWatches []contract.AnyTopic
	Public, Inbound       []contract.AnyTopic
	InboundAdapters       map[string]broker.Adapter
	// Settings returns a pointer to a struct with the default settings. It is nil for a module without settings.
	Settings func() any
	// Client constructs the module's client from an rpc.Link. It is nil for a module that is never called.
	Client any
	// Implementation holds the constructors, storage and handlers, which are wired on the nodes that run the module. Routes holds the typed
	// routes, which are wired on the gateway's node. It is nil if there are none.
	Implementation, Routes fx.Option
	// RouteMiddleware is the module's own middleware for its routes.
	RouteMiddleware fx.Option
	// HTTP describes the module's plain handler, or is nil.
	HTTP          *HTTP
	StopTimeout   time.Duration
	SharedCommits bool
	Commands      []any
	// ProgramMiddleware is the middleware that the program has put around the module.
	ProgramMiddleware Middleware
	OnDemand          []OnDemand
	Heritage          release.Heritage
	Tenants           TenantParts
	// AccountDeletion is nil for a module without modules.DeletesAccounts.
	AccountDeletion *AccountDeletion
	// ReplyEraser is the element of Subscribers that [Complete] has added to erase the stored replies of deleted accounts, or nil.
	ReplyEraser *contract.Subscriber
	// EnclosingSubscriber is the name of a subscriber while modules.Subscribe adds its handlers, and otherwise empty.
	EnclosingSubscriber string
}

// OnDemand is a value that a module's implementation and its routes each get if they take it: a feed of events, or the nil client of a
// module that the program lacks.
type OnDemand struct {
	Key         wiring.Key
	Constructor any
	// StandsInFor names the module whose client the value replaces in a program without it. It is empty for a feed.
	StandsInFor string
	// Watchers is the constructor of the watchers that send the events of Topics to a feed. It is nil for a client.
	Watchers any
	Topics   []contract.AnyTopic
}

// provideOnDemand returns code together with the values of m.OnDemand that it takes, and the topics that those values watch. code is the
// module's implementation or its routes, and watchers is the kind of that code's watchers.
func (m Module) provideOnDemand(all []Module, code fx.Option, watchers *wiring.Kind) (_ []fx.Option, watched []contract.AnyTopic) {
	options := []fx.Option{code}
	usage := sync.OnceValue(func() wiring.Usage { return wiring.InspectOptions(code) })
	for _, v := range m.OnDemand {
		if !slices.Contains(usage().Takes, v.Key) && !usage().HasRaw {
			continue
		}
		if v.Watchers == nil { // such a value only stands in for a required one that no module provides
			hasClient := func(other Module) bool { return other.clientSatisfiesType(v.Key) }
			if slices.Contains(usage().Optional, v.Key) || slices.ContainsFunc(all, hasClient) {
				continue
			}
		}
		options = append(options, wiring.Provide(v.Constructor), wiring.Contribute(watchers, v.Watchers))
		watched = append(watched, v.Topics...)
	}
	return options, watched
}

// routes returns the constructors that run on the gateway's node.
func (m Module) routes() fx.Option {
	if m.Routes == nil {
		return nil
	}
	return wiring.List(m.Routes, m.RouteMiddleware)
}

// Grant permits more modules to call a method than the method's contract lists. The field To names these modules.
type Grant struct {
	Method contract.Described
	To     []string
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
	Server func(module string) *moduledb.Server
	// Ports are the addresses on which this process listens.
	Ports *Ports
	// HTTPAddr is the address on which a gateway listens, from the setting http.addr. The field is set even on a node that runs no
	// gateway.
	HTTPAddr string
	// Roots are the certificate authorities to trust for outside services. If Roots is nil, the system's authorities are trusted.
	Roots *x509.CertPool
	// InDevelopment is true under the commands dev, demo and chaos, and in tests.
	InDevelopment bool
	// HasCrashed is true if the node's last run has ended with a panic or another fatal error of Go.
	HasCrashed bool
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

// Contracts returns the contracts of the modules, in the same order.
func Contracts(all []Module) []contract.Contract {
	contracts := make([]contract.Contract, len(all))
	for i, m := range all {
		contracts[i] = m.Contract
	}
	return contracts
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

func (m Module) clientConstructor() clients.Constructor { return clients.Constructor{Func: m.Client} }

// clientSatisfiesType reports whether the module's client can be passed to a constructor that needs the type typeKey.
func (m Module) clientSatisfiesType(typeKey wiring.Key) bool {
	return typeKey.Name == "" && typeKey.Type != nil && m.clientConstructor().CanCreateClient(typeKey.Type)
}

// publishes reports whether the module's contract has this topic, with the same schema and type.
func (m Module) publishes(t contract.AnyTopic) bool {
	return slices.ContainsFunc(m.Contract.Topics, func(own contract.AnyTopic) bool { return own.Info() == t.Info() })
}
