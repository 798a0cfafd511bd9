package modules

import (
	"log/slog"
	"net/http"
	"slices"

	"go.uber.org/fx"

	"holon/modules/broker"
	"holon/modules/runtime/db/owntables/catalog"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/mailer"
	"holon/modules/runtime/work/flow"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

// Node describes the process in which a module runs. Any constructor of a module can take it. Modules use these fields:
//   - Name is the name of the node, and Boot identifies this start of it.
//   - Program and Version are the name and the version of the binary.
//   - DataDir is the folder that holds the modules' databases, and Dir is this node's own folder below it.
//   - Roots are the certificate authorities to trust for outside services, or nil for those of the system.
//   - Ports are the node's listening addresses. To keep a URL from a client away from them, set net.Dialer.Control to Ports.Control.
type Node = kernel.Node

// These types are holon's machinery, which module authors do not need. The packages below holon/modules/internal describe them.
type (
	FlowAdmin           = flow.Admin
	Host                = kernel.Host
	InletState          = kernel.InletState
	ModuleStatus        = kernel.ModuleStatus
	OwnPortError        = kernel.OwnPortError
	Ports               = kernel.Ports
	ReleaseReport       = release.Report
	ReleaseModuleReport = release.ModuleReport
	SMTPSettings        = mailer.Settings
	State               = kernel.State
	StatusTable         = kernel.StatusTable
	StopRequest         = kernel.StopRequest
	Surfaces            = kernel.Surfaces
)

// A module passes through these states in this order.
const (
	Starting = kernel.Starting
	Ready    = kernel.Ready
	Stopping = kernel.Stopping
)

// ErrStorageTimeout is the health error of a module whose database does not finish its health check in time.
var ErrStorageTimeout = kernel.ErrStorageTimeout

// NewStatusTable returns an empty table. It is holon's machinery.
func NewStatusTable() *StatusTable { return kernel.NewStatusTable() }

// DefaultSMTPSettings returns the settings of a node without a mail server. It is holon's machinery.
func DefaultSMTPSettings() SMTPSettings { return mailer.DefaultSettings() }

// IsReservedTable reports whether holon may keep a table with this name in a module's database. It is holon's machinery.
func IsReservedTable(name string) bool { return catalog.IsReserved(name) }

// Placement describes which modules run on a node, and with which configuration. Only holon itself uses this type; module authors do
// not need it.
type Placement struct {
	// All lists the modules of the program. Placed names the modules that this node starts with.
	All    []Module
	Placed []string
	// Settings holds the configured settings of the modules, by module name. Each value is the pointer that Module.Settings returned.
	Settings map[string]any
	// Strict turns on checks that reveal mistakes early. Calls inside the process then behave like calls over the network. Functions
	// that write to the database run twice, as can happen when PostgreSQL retries a transaction.
	Strict bool
	// Testing is set by package modulestest. The functions of storage.Transact then run twice, even without Strict.
	Testing bool
	// Lenient is set by package modulestest for a program without the line //holon:strict; see rpc.Params.Lenient.
	Lenient bool
	// InDevelopment is true under the commands dev, demo and chaos. A node without a mail server then writes mails into files.
	InDevelopment bool
	// Accept names the changes with which the node starts although they lose work; see docs/change.md.
	Accept []string
	// Delivery configures the delivery of events.
	Delivery events.Settings
	// Outlets configure which events are sent to external brokers. Inlets configure which messages from brokers become events. Each
	// entry runs on the nodes of the modules that own its topics.
	Outlets []broker.Outlet
	Inlets  []broker.Inlet
	// SMTP describes the mail server of all modules. The zero value means no server.
	SMTP SMTPSettings
}

// Wire builds the fx dependency graph of a node. It calls constructors, but runs no hooks. Its errors name the module at fault and the
// remedy.
//
// The node argument holds the node's own fx options, which must provide a Node and a prometheus.Registerer. The options normally also
// depend on the *Host, which builds a separate fx.App each time a module starts. Without the Host, fx calls only the constructors that
// a module's fx.Invoke options need.
//
// If a constructor uses promauto to register a metric that already exists, Wire starts over, once. The second attempt needs a new
// Registerer, so provide the Registerer with fx.Provide and not with fx.Supply.
func (p Placement) Wire(log *slog.Logger, node ...fx.Option) error {
	if err := validateHandlers(p.All); err != nil {
		return err
	}
	return p.forKernel().Wire(log, node...)
}

// Options returns the fx options of the node's modules, for a program that builds its own fx.App. The result includes the
// implementation of each module that p.Placed names. If the gateway is among them, the result also includes the HTTP routes of all
// modules.
//
// The program must provide a Node, a *slog.Logger and a prometheus.Registerer. All modules share the program's fx.App and its hooks,
// so no module can be restarted.
func (p Placement) Options() (fx.Option, error) {
	if err := validateHandlers(p.All); err != nil {
		return nil, err
	}
	return p.forKernel().Options()
}

// OutletSubscribers returns the subscribers that forward events to external brokers, one for each entry of p.Outlets and in the same
// order. It reads only p.All and p.Outlets.
func (p Placement) OutletSubscribers() []contract.Subscriber {
	return kernel.Placement{All: forKernel(p.All), Outlets: p.Outlets}.OutletSubscribers()
}

func (p Placement) forKernel() kernel.Placement {
	p.All = ResolveNeeds(p.All)
	return kernel.Placement{All: forKernel(p.All), Placed: p.Placed, Settings: p.Settings, Strict: p.Strict, Testing: p.Testing, Accept: p.Accept,
		Lenient: p.Lenient, InDevelopment: p.InDevelopment, Delivery: p.Delivery, Outlets: p.Outlets, Inlets: p.Inlets, SMTP: p.SMTP, Supply: fx.Supply(p)}
}

func forKernel(all []Module) (out []kernel.Module) {
	for _, m := range all {
		k := kernel.Module{Name: m.Name, Contract: m.Contract, Needs: m.Needs, Uses: m.Uses, Grants: m.Grants, Allows: m.Allows,
			Subscribers: m.Subscribers, Watches: m.Watches, SurfaceWatches: m.SurfaceWatches, Public: m.Public, Inbound: m.Inbound,
			Settings: m.Settings, Client: m.Client, BaseClient: m.BaseClient, Surface: m.Surface, Offer: m.Offer, StopTimeout: m.StopTimeout,
			ProgramMiddleware: kernel.Middleware(m.programMiddleware), SurfaceParts: wiring.List(m.moreRoutes, m.routeMiddleware), OnDemand: m.onDemand,
			Heritage: m.heritage, Tenants: m.tenants}
		if m.HTTP != nil {
			k.HealthPath = m.HTTP.Health
			k.MaxRequests = m.HTTP.maxRequests()
			k.NeedsSignIn = m.HTTP.Access != web.Public
			if m.routeMiddleware != nil && slices.Contains(wiring.InspectOptions(m.Offer).Provides, wiring.KeyOf[http.Handler]()) { // a stand-in has none
				k.Offer = wiring.List(m.Offer, m.routeMiddleware)
			}
		}
		out = append(out, k)
	}
	return out
}

// ResolveNeeds returns a copy of a program's modules, with the Needs, Subscribers and watched topics that follow from their parts. It is
// holon's machinery.
func ResolveNeeds(all []Module) []Module {
	out := slices.Clone(all)
	for i, m := range kernel.Complete(forKernel(all)) {
		out[i].Needs = m.Needs
		out[i].Subscribers = m.Subscribers
		out[i].Watches = m.Watches
		out[i].SurfaceWatches = m.SurfaceWatches
	}
	return out
}

// Declarations returns what a program's modules declare, in the form that two releases are compared in. It is holon's machinery.
func Declarations(all []Module) *release.Declarations {
	return kernel.Declare(kernel.Complete(forKernel(all)))
}

// TenantValue describes the context value that a program's modules declare with [Tenant]. Its Name is empty if they declare none. It is
// holon's machinery.
func TenantValue(all []Module) contract.ContextValueInfo {
	return kernel.ProgramTenants(forKernel(all)).Value
}

// IsSharedByTenants reports whether the module declares [SharedByTenants]. It is holon's machinery.
func (m Module) IsSharedByTenants() bool { return m.tenants.IsShared }

// Part returns an fx.Module in which the given options can call the modules listed in needs. Module authors do not need Part. holon
// uses it to wire the modules and the commands of an operator.
//
// Each needed module's client is provided as every interface of that module's contract. The called modules see caller as the source of
// the calls. name is the name of the fx.Module. The text before its first dot names the holon module that owns the options.
func Part(all []Module, name string, caller contract.Caller, needs []string, options ...fx.Option) (fx.Option, error) {
	return kernel.Part(forKernel(all), name, caller, needs, options...)
}
