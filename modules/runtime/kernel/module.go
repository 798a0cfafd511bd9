package kernel

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/fx"

	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel/clients"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage"
	"holon/transport/contract"
)

// Module is what the kernel needs of a module's declaration. modules.Module describes the fields that have no comment here.
type Module struct {
	Name                                     string
	Contract                                 contract.Contract
	Needs, Uses                              []string
	Grants, Allows                           []Grant
	Subscribers                              []contract.Subscriber
	Watches, SurfaceWatches, Public, Inbound []contract.AnyTopic
	Settings                                 func() any
	Client, BaseClient, Surface              any
	Offer                                    fx.Option
	StopTimeout                              time.Duration
	// HealthPath is the path of a plain handler's health check, or empty.
	HealthPath string
	// MaxRequests limits the requests that a plain handler runs at once. Zero means the adapter's default.
	MaxRequests int
	// NeedsSignIn is true if the module has a plain handler that is not public.
	NeedsSignIn bool
	// ProgramMiddleware is the middleware that the program has put around the module. SurfaceParts holds the routes beyond
	// those of Surface, and the module's own middleware for all routes.
	ProgramMiddleware Middleware
	SurfaceParts      fx.Option
	OnDemand          []OnDemand
	Heritage          release.Heritage
	Tenants           TenantParts
}

// OnDemand is a value that a module's implementation and its routes each get if they take it: a feed of events, or the nil client of a
// module that the program lacks.
type OnDemand struct {
	Key         wiring.Key
	Constructor any
	// Watchers is the constructor of the watchers that send the events of Topics to a feed. It is nil for a client.
	Watchers any
	Topics   []contract.AnyTopic
}

// provideOnDemand returns code together with the values of m.OnDemand that it takes, and the topics that those values watch. code is the
// module's Offer or its routes, and watchers is the kind of that code's watchers.
func (m Module) provideOnDemand(all []Module, code fx.Option, watchers *wiring.Kind) (_ []fx.Option, watched []contract.AnyTopic) {
	options := []fx.Option{code}
	usage := sync.OnceValue(func() wiring.Usage { return wiring.InspectOptions(code) })
	for _, v := range m.OnDemand {
		if !slices.Contains(usage().Takes, v.Key) {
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
	if m.Surface == nil {
		return nil
	}
	return wiring.List(wiring.Contribute(Routes, m.Surface), m.SurfaceParts)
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
	Server func(module string) *storage.Server
	// Ports are the addresses on which this process listens.
	Ports *Ports
	// HTTPAddr is the address on which a gateway listens, from the setting http.addr. The field is set even on a node that runs no
	// gateway.
	HTTPAddr string
	// Roots are the certificate authorities to trust for outside services. If Roots is nil, the system's authorities are trusted.
	Roots *x509.CertPool
	// HasCrashed is true if the node's last run has ended with a panic or another fatal error of Go.
	HasCrashed bool
}

// moduleNames returns the modules' names, sorted.
func moduleNames(all []Module) []string {
	names := make([]string, 0, len(all))
	for _, m := range all {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return names
}

// findModule returns the module with this name, or an error that lists the existing modules.
func findModule(all []Module, name string) (Module, error) {
	for _, m := range all {
		if m.Name == name {
			return m, nil
		}
	}
	return Module{}, fmt.Errorf("no module %q; the modules are %s", name, strings.Join(moduleNames(all), ", "))
}

func (m Module) clientConstructors() clients.Constructors {
	return clients.Constructors{Client: m.Client, Base: m.BaseClient}
}

// clientSatisfiesType reports whether the module's client can be passed to a constructor that needs the type typeKey.
func (m Module) clientSatisfiesType(typeKey wiring.Key) bool {
	return typeKey.Name == "" && typeKey.Type != nil && m.clientConstructors().CanCreateClient(typeKey.Type)
}

// publishes reports whether the module's contract has this topic, with the same schema and type.
func (m Module) publishes(t contract.AnyTopic) bool {
	return slices.ContainsFunc(m.Contract.Topics, func(own contract.AnyTopic) bool { return own.Info() == t.Info() })
}
