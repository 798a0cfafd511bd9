package modules

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/fx"

	"holon/modules/broker"
	"holon/modules/internal/defaultmetrics"
	"holon/modules/internal/inlets"
	"holon/modules/internal/wiring"
	"holon/transport/adapter"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

// gatewayModule is the module whose nodes carry every module's Surface.
const gatewayModule = string(contract.Gateway)

// Placement says what runs on a node.
type Placement struct {
	// All are the modules of the binary, Placed the names of those this node runs.
	All    []Module
	Placed []string
	// Settings are the pointers that the Settings functions gave, filled in, by module name.
	Settings map[string]any
	// Strict makes calls inside the process behave like calls over the network, and runs write functions twice, as a database server may.
	Strict bool
	// Delivery is how events are delivered.
	Delivery events.Settings
	// Outlets and Inlets connect events to brokers. Each runs on the nodes of the modules whose topics it has.
	Outlets []broker.Outlet
	Inlets  []broker.Inlet
}

// Wire makes the graph of a node, and runs no hook. The options are the node's own: they supply a Node and a prometheus.Registerer, and take
// the *Host, which gives each run of a module an fx.App of its own. If they do not take it, a module's constructors run only as far as its
// fx.Invoke needs them. Errors name the module and the remedy.
//
// Wire starts over once if a constructor repeats a metric with promauto, so provide a new Registerer each time rather than supply one.
func (p Placement) Wire(log *slog.Logger, node ...fx.Option) error {
	return defaultmetrics.Construct(func() error { return p.wire(log, node) })
}

func (p Placement) wire(log *slog.Logger, node []fx.Option) error {
	l, err := p.newLayout()
	if err != nil {
		return err
	}
	nodeOptions := fx.Options(p.kernelOptions(l), fx.Supply(log), fx.Options(node...))
	nodeUsage := wiring.Inspect(nodeOptions)
	l.assignApps(nodeUsage)
	var values wiring.Values
	if err := fx.New(wiring.DebugLogger(log), l.nodeGraphOptions(), nodeOptions, l.defaultTracerProvider(nodeUsage), fx.Populate(&values), l.inspectUnplaced(nodeUsage)).Err(); err != nil {
		log.Debug("wiring failed", "err", err)
		return l.explainError(l.nodeGraphParts(), wiring.RootCause(err))
	}
	for _, p := range l.offers {
		if p.hasOwnApp && !l.hostCreated {
			if err := l.wireApp(p, values, log, new(wiring.Lifecycle)); err != nil {
				return err
			}
		}
	}
	return nil
}

// Options turns a placement into one graph, for a program that makes its own fx.App: an Offer for every placed module and, with the gateway
// among them, every Surface. It expects a Node, a *slog.Logger and a prometheus.Registerer from outside. All modules share that app and its
// hooks, and none can be restarted.
func (p Placement) Options() (fx.Option, error) {
	l, err := p.newLayout()
	if err != nil {
		return nil, err
	}
	return fx.Options(p.kernelOptions(l), l.nodeGraphOptions()), nil
}

// kernelOptions is what all modules of a node share.
func (p Placement) kernelOptions(l *layout) fx.Option {
	return fx.Options(fx.Provide(p.newDispatcher, newAdapter, NewStatusTable, newInletHub, newHost), provideEventServices(), fx.Supply(p, l))
}

// optionalServices is what a node has of others; a node by itself has nothing.
type optionalServices struct {
	fx.In

	Remote *rpc.Remote          `optional:"true"`
	Tracer trace.TracerProvider `optional:"true"`
}

func (p Placement) newDispatcher(log *slog.Logger, metrics prometheus.Registerer, o optionalServices) (*rpc.Dispatcher, error) {
	grants, allows := addedCallers(p.All)
	return rpc.New(rpc.Params{Strict: p.Strict, Log: log, Metrics: metrics, Remote: o.Remote, Tracer: tracerOrNil(o.Tracer), Grants: grants, Allows: allows})
}

// addedCallers returns the callers that Grant and Allow have added, by method.
func addedCallers(all []Module) (grants, allows map[string][]contract.Caller) {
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

func newAdapter(log *slog.Logger, o optionalServices) *adapter.Adapter {
	return adapter.New(adapter.Params{Log: log, Tracer: tracerOrNil(o.Tracer)})
}

// tracerOrNil returns nil for that provider: with nil, calls and events skip the work of making spans.
func tracerOrNil(p trace.TracerProvider) trace.TracerProvider {
	if _, isNoop := p.(noop.TracerProvider); isNoop {
		return nil
	}
	return p
}

// newLayout puts all parts into the node's graph.
func (p Placement) newLayout() (*layout, error) {
	if err := cmp.Or(validateModules(p.All), p.validateInlets()); err != nil {
		return nil, err
	}
	l := &layout{placement: p, unplaced: new(unplacedModules), stopRequests: make(chan StopRequest, 1), hooks: make(map[string]*wiring.Lifecycle)}
	for _, name := range p.Placed {
		m, err := findModule(p.All, name)
		if err != nil {
			return nil, err
		}
		offer, err := p.offerPart(m)
		if err != nil {
			return nil, err
		}
		l.offers = append(l.offers, offer)
	}
	if slices.Contains(p.Placed, gatewayModule) {
		l.surfaces = p.surfaceParts()
	}
	return l, nil
}

func (p Placement) offerPart(m Module) (*part, error) {
	options, err := Part(p.All, m.Name, contract.Caller(m.Name), p.offerDependencies(m), m.Offer, p.supplySettings(m))
	if err != nil {
		return nil, err
	}
	return &part{module: m, title: "module " + m.Name, owner: m.Name, options: options, pinReason: singleGraphReason}, nil
}

// inspectOffer returns the part of a module that is not placed. Fx panics at some mistakes in options.
func (p Placement) inspectOffer(m Module) (offer *part, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("its options are faulty: %v", r)
		}
	}()
	if offer, err = p.offerPart(m); err == nil {
		offer.inspect()
	}
	return offer, err
}

// surfaceParts returns the Surfaces of all modules, and the routes of the inlets that get their messages by HTTP.
func (p Placement) surfaceParts() (parts []*part) {
	for _, m := range p.All {
		if m.Surface != nil {
			options := newScope(p.All, m.Name+".surface", contract.Gateway, p.surfaceDependencies(m), provideSurface(m.Surface), provideSurfaceWatchers(m), p.supplySettings(m))
			parts = append(parts, &part{title: "the Surface of module " + m.Name, owner: gatewayModule, options: options})
		}
	}
	for _, in := range p.Inlets {
		if in.Hook != nil {
			route := provideSurface(func(l rpc.Link) web.Surface { return inlets.HookSurface(l, in) })
			options := newScope(p.All, in.Module+".hook."+in.Name, contract.Gateway, nil, route)
			parts = append(parts, &part{title: "the route of inlet " + in.Name, owner: gatewayModule, options: options})
		}
	}
	return parts
}

// supplySettings gives a part of a module the module's settings, as this node has them.
func (p Placement) supplySettings(m Module) fx.Option {
	if settings, ok := p.Settings[m.Name]; ok {
		return fx.Supply(settings, fx.Private)
	}
	return fx.Options()
}

// offerDependencies are the modules whose clients an Offer gets: those that it needs, and those that it uses and the binary has.
func (p Placement) offerDependencies(m Module) []string {
	names := slices.Clone(m.Needs)
	for _, name := range m.Uses {
		names = slices.DeleteFunc(names, func(n string) bool { return n == name })
		if slices.Contains(Names(p.All), name) {
			names = append(names, name)
		}
	}
	return names
}

// surfaceDependencies are the modules whose clients a Surface gets: its own, and those of its module's Needs and Uses that it takes.
func (p Placement) surfaceDependencies(m Module) (needed []Module) {
	if m.Client != nil {
		needed = []Module{m}
	}
	taken := slices.DeleteFunc(wiring.Inspect(fx.Provide(m.Surface)).Takes, m.clientProvides)
	for _, other := range p.All {
		if slices.Contains(p.offerDependencies(m), other.Name) && slices.ContainsFunc(taken, other.clientProvides) {
			needed = append(needed, other)
		}
	}
	return needed
}

// subscribers are the outlets and those of every module of the binary, because events are kept for those that run elsewhere too.
func (p Placement) subscribers() []contract.Subscriber {
	out := p.OutletSubscribers()
	for _, m := range p.All {
		out = append(out, m.Subscribers...)
	}
	slices.SortFunc(out, func(a, b contract.Subscriber) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Part is a scope of the graph that has the clients of the needed modules, bound to the caller, as every interface of their contracts. The
// kernel makes the modules' parts; the binary makes one for its operator's verbs.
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
	return newScope(all, name, caller, needed, options...), nil
}

// newScope is Part for needed modules that are known to have clients.
func newScope(all []Module, name string, caller contract.Caller, needed []Module, options ...fx.Option) fx.Option {
	module, _, _ := strings.Cut(name, ".")
	scope := []fx.Option{
		fx.Provide(func(d *rpc.Dispatcher) rpc.Link { return d.For(caller) }, fx.Private),
		fx.Provide(func() partName { return partName(module) }, fx.Private),
		fx.Provide(func() (partModule, error) {
			m, err := findModule(all, module)
			return partModule(m), err
		}, fx.Private),
		fx.Decorate(func(log *slog.Logger) *slog.Logger { return log.With("module", module) }),
	}
	for _, m := range needed {
		scope = append(scope, fx.Provide(m.Client, fx.Private))
	}
	scope = append(scope, options...)
	return fx.Module(name, append(scope, provideContractInterfaces(needed, scope))...)
}

// partName is the module whose part a scope is.
type partName string

// partModule is the declaration of that module.
type partModule Module

// provideContractInterfaces provides the further interfaces of the needed contracts that a scope takes.
func provideContractInterfaces(needed []Module, scope []fx.Option) fx.Option {
	var options []fx.Option
	for _, k := range wiring.Inspect(scope...).ExternalKeys() {
		if i := slices.IndexFunc(needed, func(m Module) bool { return m.clientProvides(k) }); i >= 0 {
			options = append(options, needed[i].clientConstructors().Provide(k.Type))
		}
	}
	return fx.Options(options...)
}
