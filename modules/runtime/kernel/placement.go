package kernel

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/fx"

	"holon/modules/broker"
	"holon/modules/mail"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/unfit"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/inlets"
	"holon/modules/runtime/messaging/mailer"
	"holon/modules/runtime/messaging/outlets"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
)

// gatewayModule is the name of the gateway module. A node that runs the gateway serves the HTTP routes of all modules.
const gatewayModule = string(contract.Gateway)

// Placement describes which modules run on a node, and with which configuration.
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
	// InDevelopment is true under the commands dev, demo and chaos. A node without a mail server then writes mails into files.
	InDevelopment bool
	// Accept names the changes with which the node starts although they lose work; see docs/change.md.
	Accept []string
	// IgnoresDatabaseURL is for release.Deploy.
	IgnoresDatabaseURL bool
	// Delivery configures the delivery of events.
	Delivery model.Settings
	// Outlets configure which events are sent to external brokers. Inlets configure which messages from brokers become events. Each
	// entry runs on the nodes of the modules that own its topics.
	Outlets []outlets.Destination
	Inlets  []broker.Inlet
	// SMTP describes the mail server of all modules. The zero value means no server.
	SMTP mailer.Settings

	// createdStores collects the databases that constructors create.
	createdStores *storeList
}

// storeList holds databases that no Host owns yet.
type storeList []*moduledb.DB

// closeAll is needed because a *sql.DB has a goroutine, even if it was never used.
func (l *storeList) closeAll() {
	for _, db := range *l {
		_ = db.Close(context.Background()) // it was never opened, so it has nothing to save
	}
}

// Wire builds the fx dependency graph of a node. It calls constructors, but runs no hooks. Its errors name the module at fault and the
// remedy.
//
// The node argument holds the node's own parts, from package wiring. They must provide a Node and a prometheus.Registerer. They normally
// also take the *Host, which builds a separate fx.App each time a module starts. Without the Host, fx calls only the constructors that
// a module's invoked functions need.
func (p Placement) Wire(log *slog.Logger, node ...fx.Option) (err error) {
	p.All = Complete(p.All)
	p.createdStores = new(storeList)
	l, err := p.newWiringLayout()
	if err != nil {
		return err
	}
	defer func() {
		if err != nil || !l.hostCreated {
			p.createdStores.closeAll()
		}
		*p.createdStores = nil
	}()
	nodeOptions := wiring.Group(p.sharedServiceOptions(l), wiring.ExportValues(log), wiring.Group(node...))
	nodeOptions = wiring.Group(nodeOptions, defaultTracerProvider(wiring.InspectOptions(nodeOptions)))
	nodeUsage := wiring.InspectOptions(nodeOptions)
	l.assignFxApps(nodeUsage)
	if err := l.refuseSharedValues(); err != nil {
		return err
	}
	var values wiring.Values
	moduleOptions := l.nodeAppOptions(nodeUsage)
	if err := runConstructors(log, moduleOptions, nodeOptions, fx.Populate(&values), l.inspectModulesNotOnNode(nodeUsage)); err != nil {
		return l.explainFxError(l.partsInNodeApp(), nodeUsage.Public, err)
	}
	for _, p := range l.offers {
		if p.hasOwnApp && !l.hostCreated {
			if err := l.buildFxApp(p, values, log, new(wiring.Lifecycle)); err != nil {
				return err
			}
		}
	}
	return nil
}

// sharedServiceOptions returns the fx options that provide the objects which all modules of a node share.
func (p Placement) sharedServiceOptions(l *wiringLayout) fx.Option {
	return wiring.Group(wiring.Export(p.newDispatcher, p.newAdapter, newMailClient, NewStatusTable, newInletHub, newErasureHub, newHost),
		provideEventServices(), wiring.ExportValues(p, l))
}

// optionalNodeServices holds the dependencies that a node may lack. A node outside a cluster has no Remote, and a node without tracing
// has no Tracer.
type optionalNodeServices struct {
	fx.In

	Remote *dispatch.Remote     `optional:"true"`
	Tracer trace.TracerProvider `optional:"true"`
}

func (p Placement) newDispatcher(log *slog.Logger, metrics prometheus.Registerer, o optionalNodeServices) (*dispatch.Dispatcher, error) {
	grants, allows := callersAddedByProgram(p.All)
	return dispatch.New(dispatch.Params{Strict: p.Strict, Log: log, Metrics: metrics, Remote: o.Remote, Reclassify: unfit.AsInvalid,
		Tracer: tracerOrNil(o.Tracer), Grants: grants, Allows: allows})
}

// callersAddedByProgram returns the modules that may call a method although its contract does not list them, by method name. grants
// come from Module.Grant, and allows from Module.Allow.
func callersAddedByProgram(all []Module) (grants, allows map[string][]contract.Caller) {
	grants, allows = make(map[string][]contract.Caller), make(map[string][]contract.Caller)
	add := func(callers map[string][]contract.Caller, list []Grant) {
		for _, g := range list {
			name := g.Method.Info().Name
			for _, to := range g.To {
				callers[name] = append(callers[name], contract.Caller(to))
			}
		}
	}
	for _, m := range all {
		add(grants, m.Grants)
		add(allows, m.Allows)
	}
	return grants, allows
}

func (p Placement) newAdapter(log *slog.Logger, o optionalNodeServices) *adapter.Adapter {
	return adapter.New(adapter.Params{Log: log, Tracer: tracerOrNil(o.Tracer), Strict: p.Strict})
}

// tracerOrNil returns p, or nil if p is the no-op provider. With nil, calls and events skip the work of creating spans.
func tracerOrNil(p trace.TracerProvider) trace.TracerProvider {
	if _, isNoop := p.(noop.TracerProvider); isNoop {
		return nil
	}
	return p
}

// newWiringLayout validates the modules' declarations, and collects the fx options of the modules that this node starts with. In the result,
// all modules still share one fx.App. assignFxApps separates them later.
func (p Placement) newWiringLayout() (*wiringLayout, error) {
	if err := cmp.Or(validateModules(p.All), p.validateInlets()); err != nil {
		return nil, err
	}
	l := &wiringLayout{placement: p, unplaced: new(modulesNotOnNode), stopRequests: make(chan StopRequest, 1), hooks: make(map[string]*wiring.Lifecycle)}
	for _, name := range p.Placed {
		m, err := findModule(p.All, name)
		if err != nil {
			return nil, err
		}
		offer, err := p.implementationPart(m)
		if err != nil {
			return nil, err
		}
		l.offers = append(l.offers, offer)
	}
	if slices.Contains(p.Placed, gatewayModule) {
		l.surfaces = p.httpRouteParts()
	}
	return l, nil
}

func (p Placement) implementationPart(m Module) (*modulePart, error) {
	offer, _ := m.provideOnDemand(p.All, m.Implementation, Watchers)
	offer = append(offer, impliedStorage(m), erasureParticipant(p.All, m), p.supplySettings(m))
	if wiring.InspectOptions(m.Implementation).HasRaw {
		offer = append(offer, wiring.MayTake[func(Node, *slog.Logger, prometheus.Registerer, trace.TracerProvider, mail.Sender)]())
	}
	options, err := Part(p.All, m.Name, contract.Caller(m.Name), p.modulesCalledByImplementation(m), offer...)
	if err != nil {
		return nil, err
	}
	return &modulePart{module: m, title: "module " + m.Name, owner: m.Name, options: options}, nil
}

// inspectImplementation finds out which types a module's implementation needs and provides, without calling its constructors. It is used for
// modules that this node does not start with. It recovers from panics, because fx panics on some invalid options.
func (p Placement) inspectImplementation(m Module, node wiring.Usage) (offer *modulePart, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("its parts are faulty: %v", r)
		}
	}()
	if offer, err = p.implementationPart(m); err == nil {
		offer.chooseFxApp(node)
	}
	return offer, err
}

// httpRouteParts returns the fx options for the HTTP routes that a gateway serves. These are the routes of all modules,
// and the routes that receive webhooks.
func (p Placement) httpRouteParts() (parts []*modulePart) {
	for _, m := range p.All {
		if m.Routes != nil {
			code, _ := m.provideOnDemand(p.All, m.routes(), routeWatchers)
			routes := wiring.List(code...)
			options := newFxModuleWithClients(m.Name+".surface", contract.Gateway, p.modulesCalledByRoutes(m), serveRoutes(routes), provideRouteEventWatchers(m), p.supplySettings(m))
			parts = append(parts, &modulePart{title: routesTitle(m), owner: gatewayModule, options: options})
		}
	}
	for _, in := range p.Inlets {
		if in.Hook != nil {
			route := serveRoutes(wiring.Provide(func(l rpc.Link, hub *inlets.Hub, log *slog.Logger) httpapi.Surface {
				return inlets.WebhookRoutes(l, in, hub, log)
			}))
			options := newFxModuleWithClients(in.Module+".hook."+in.Name, contract.Gateway, nil, route)
			parts = append(parts, &modulePart{title: "the route of inlet " + in.Name, owner: gatewayModule, options: options})
		}
	}
	return parts
}

// routesTitle names the routes of a module in errors.
func routesTitle(m Module) string { return "modules.Routes of module " + m.Name }

// supplySettings returns an fx option that gives the constructors of m the module's settings, as they are configured on this node.
func (p Placement) supplySettings(m Module) fx.Option {
	if settings, ok := p.Settings[m.Name]; ok && settings != nil {
		return wiring.Supply(settings)
	}
	return fx.Options()
}

// modulesCalledByImplementation returns the modules that the implementation of m can call. These are the modules in m.Needs and m.Uses, except for
// any in m.Uses that the program lacks.
func (p Placement) modulesCalledByImplementation(m Module) []string {
	names := slices.Clone(m.Needs)
	for _, name := range m.Uses {
		names = slices.DeleteFunc(names, func(n string) bool { return n == name })
		if slices.Contains(Names(p.All), name) {
			names = append(names, name)
		}
	}
	return names
}

// modulesCalledByRoutes returns the modules that the HTTP routes of m can call, including m itself. Another module is included only if m
// lists it in Needs or Uses, and the routes' constructor takes its client.
func (p Placement) modulesCalledByRoutes(m Module) (needed []Module) {
	if m.Client != nil {
		needed = []Module{m}
	}
	taken := slices.DeleteFunc(wiring.InspectOptions(m.routes()).Takes, m.clientSatisfiesType)
	for _, other := range p.All {
		if slices.Contains(p.modulesCalledByImplementation(m), other.Name) && slices.ContainsFunc(taken, other.clientSatisfiesType) {
			needed = append(needed, other)
		}
	}
	return needed
}

// subscribers returns all event subscribers of the program, sorted by name. These are the modules' subscribers, and the subscribers
// that forward events to brokers. The result covers modules on other nodes too, because an outbox also stores events for their
// subscribers.
func (p Placement) subscribers() []contract.Subscriber {
	out := p.OutletSubscribers()
	for _, m := range p.All {
		out = append(out, m.Subscribers...)
	}
	slices.SortFunc(out, func(a, b contract.Subscriber) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Part returns an fx.Module in which the given options can call the modules listed in needs, by any interface of their contracts. The
// called modules see caller as the source of the calls. The text of name before its first dot names the module that owns the options.
func Part(all []Module, name string, caller contract.Caller, needs []string, options ...fx.Option) (fx.Option, error) {
	module, _, _ := strings.Cut(name, ".")
	var needed []Module
	for _, need := range needs {
		m, err := findModule(all, need)
		if err != nil {
			return nil, fmt.Errorf("module %q has %q in its Needs: %w", module, need, err)
		}
		if m.Client == nil {
			return nil, fmt.Errorf("module %q has %q in its Needs, but that module has no client: remove it there", module, need)
		}
		needed = append(needed, m)
	}
	return newFxModuleWithClients(name, caller, needed, options...), nil
}

// newFxModuleWithClients returns an fx.Module in which the given options can use the clients of the needed modules. The called modules see caller as
// the source of the calls. All needed modules must have a Client.
func newFxModuleWithClients(name string, caller contract.Caller, needed []Module, options ...fx.Option) fx.Option {
	module, _, _ := strings.Cut(name, ".")
	scope := []fx.Option{
		wiring.Provide(func(d *dispatch.Dispatcher) rpc.Link { return d.For(caller) }),
		wiring.Provide(func() enclosingModuleName { return enclosingModuleName(module) }),
		wiring.Provide(func(p Placement) (enclosingModule, error) {
			m, err := findModule(p.All, module)
			return enclosingModule(m), err
		}),
		wiring.Invoke(func() {}), // fx searches a scope for cycles of constructors only if the scope has an Invoke
		wiring.MayTake[func(*slog.Logger)](),
		fx.Decorate(func(log *slog.Logger) *slog.Logger { return log.With("module", module) }),
	}
	for _, m := range needed {
		scope = append(scope, wiring.Provide(m.Client))
	}
	scope = append(scope, wiring.List(options...))
	return wiring.Scope(name, append(scope, provideTakenInterfaces(needed, scope))...)
}

// enclosingModuleName is the name of a module. A constructor takes a parameter of this type to learn which module it belongs to.
type enclosingModuleName string

// enclosingModule is the declaration of a module. A constructor takes a parameter of this type to learn which module it belongs to. fx
// reports an error if the constructor belongs to no module.
type enclosingModule Module

// provideTakenInterfaces lets constructors take a mail.Sender, and a needed module's client as any interface of that module's contract.
// It provides only the interfaces that the options in scope need and do not provide themselves.
func provideTakenInterfaces(needed []Module, scope []fx.Option) fx.Option {
	var options []fx.Option
	for _, k := range wiring.InspectOptions(scope...).ExternalDependencies() {
		if k == wiring.KeyOf[mail.Sender]() {
			options = append(options, wiring.Provide(newMailSender))
		} else if i := slices.IndexFunc(needed, func(m Module) bool { return m.clientSatisfiesType(k) }); i >= 0 {
			options = append(options, needed[i].clientConstructor().Provide(k.Type))
		}
	}
	return wiring.Group(options...)
}
