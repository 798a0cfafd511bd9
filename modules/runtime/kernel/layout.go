package kernel

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/fx"

	"holon/modules/runtime/kernel/wiring"
	"holon/transport/runtime/tracedetail"
)

// wiringLayout records in which fx.App each module is constructed, and in which order the modules start. Most modules get a separate
// fx.App at each start, so that they can restart. The remaining modules share the fx.App of the node itself. The layout does not
// change once the node's fx.App is built.
type wiringLayout struct {
	placement Placement
	// offers holds the implementation (Module.Offer) of each module that this node starts with.
	//
	// surfaces holds the HTTP routes (Module.Surface) of all modules, and the routes that receive webhooks. It is empty unless this
	// node runs the gateway.
	offers, surfaces []*modulePart
	// unplaced describes the modules that the node did not start with.
	unplaced *modulesNotOnNode
	// sharedValues lists the dependencies that one module gets from another module's fx constructors.
	sharedValues []crossModuleDependency
	// stopRequests receives a value whenever a module calls fx.Shutdowner to stop the node.
	stopRequests chan StopRequest
	// hooks holds the OnStart and OnStop hooks of the modules that share the node's fx.App, by module. The map is empty if the program
	// builds its own fx.App, which then runs the hooks itself.
	hooks map[string]*wiring.Lifecycle
	// hostCreated is true once fx has constructed the Host, the object that starts and stops modules. The Host then builds the
	// separate fx.Apps of the modules.
	hostCreated bool
}

// modulePart holds the fx options for one half of a module: either its implementation (Module.Offer) or its HTTP routes (Module.Surface).
type modulePart struct {
	// module is the module's declaration. It is set if this struct holds a module's implementation, and empty if the struct holds HTTP
	// routes.
	module Module
	// title describes this code in errors, as in "module order".
	//
	// owner names the module with which this code starts and stops. For HTTP routes, the owner is always the gateway.
	title, owner string
	options      fx.Option
	usage        wiring.Usage
	// hasOwnApp is true if this code gets a new fx.App each time its module starts. Otherwise the code shares the node's fx.App, and
	// nodeAppReason says why.
	hasOwnApp     bool
	nodeAppReason string
}

// crossModuleDependency is a dependency that one module gets from the fx constructors of another module. Such sharing works only while both
// modules are on the same node.
type crossModuleDependency struct {
	key                wiring.Key
	provider, consumer *modulePart
}

// singleGraphReason is the default explanation of why a module cannot restart or move to another node. It applies if the program
// builds a single fx.App for all modules. Otherwise assignFxApps replaces it.
const singleGraphReason = "the program wires it with Placement.Options"

// nodeOnlyKeys lists the types that only the node's own fx.App can supply. A module that needs such a type cannot get a separate
// fx.App. The values explain that in errors.
var nodeOnlyKeys = map[wiring.Key]string{
	wiring.KeyOf[*Host]():                "it takes *modules.Host, which is made after the modules with an app of their own",
	wiring.KeyOf[*prometheus.Registry](): "it takes *prometheus.Registry, where metrics outlive a run: take a prometheus.Registerer instead",
}

// assignFxApps decides which modules get a separate fx.App, which lets them restart. The gateway stays in the node's fx.App. So does
// each module that shares a value with the node or with another module. node lists the types that the node's own fx options need and
// provide.
func (l *wiringLayout) assignFxApps(node wiring.Usage) {
	for _, p := range slices.Concat(l.offers, l.surfaces) {
		p.inspectDependencies()
	}
	l.keepValueSharingModulesInNodeApp(node)
	for _, p := range l.partsInNodeApp() {
		l.hooks[p.owner] = new(wiring.Lifecycle) // a Surface shares the gateway's hooks
	}
}

// inspectDependencies records which types the constructors in p need and provide. It also chooses a separate fx.App for p, unless p
// belongs to the gateway.
func (p *modulePart) inspectDependencies() {
	p.usage = wiring.InspectOptions(p.options)
	p.hasOwnApp, p.nodeAppReason = p.owner != gatewayModule, "it is part of the node itself"
}

// keepValueSharingModulesInNodeApp denies a separate fx.App to each module that shares a value with the node or with another module. It records
// the values that modules share with each other in l.sharedValues.
func (l *wiringLayout) keepValueSharingModulesInNodeApp(node wiring.Usage) {
	for _, typeKey := range node.ExternalDependencies() {
		if typeKey.Group == "" { // a value group keeps no module in the node's app, because the Host collects groups from each app
			for _, provider := range l.partsSupplyingOtherModules(typeKey) {
				provider.keepInNodeApp(fmt.Sprintf("the node itself uses its %v", typeKey))
			}
		}
	}
	for _, consumer := range slices.Concat(l.offers, l.surfaces) {
		for _, typeKey := range consumer.usage.ExternalDependencies() {
			if reason, ok := nodeOnlyKeys[typeKey]; ok && slices.Contains(node.Public, typeKey) {
				consumer.keepInNodeApp(reason)
			}
			for _, provider := range l.partsSupplyingOtherModules(typeKey) {
				if provider != consumer && provider.owner != consumer.owner && !slices.Contains(node.Public, typeKey) {
					l.sharedValues = append(l.sharedValues, crossModuleDependency{typeKey, provider, consumer})
					provider.keepInNodeApp(fmt.Sprintf("%s takes its %v", consumer.title, typeKey))
					consumer.keepInNodeApp(fmt.Sprintf("it takes %v from %s", typeKey, provider.title))
				}
			}
		}
	}
}

// keepInNodeApp records that p must be constructed in the node's own fx.App, and why. The module of p can then neither restart nor
// move to another node. After several calls, the first reason is kept.
func (p *modulePart) keepInNodeApp(reason string) {
	if p.hasOwnApp {
		p.hasOwnApp, p.nodeAppReason = false, reason
	}
}

// partsSupplyingOtherModules returns the module implementations and HTTP routes that supply the type typeKey to other modules. If several of them
// provide the type, each is assumed to provide the type only for its own use. The result is then limited to the gateway and the routes that it
// serves.
func (l *wiringLayout) partsSupplyingOtherModules(typeKey wiring.Key) []*modulePart {
	found := l.partsExporting(typeKey)
	if typeKey.Group == "" && len(found) > 1 {
		return slices.DeleteFunc(found, func(p *modulePart) bool { return p.owner != gatewayModule })
	}
	return found
}

// partsExporting returns the module implementations and HTTP routes that provide the type typeKey without fx.Private. Other modules can
// depend on such a type.
func (l *wiringLayout) partsExporting(typeKey wiring.Key) []*modulePart {
	return slices.DeleteFunc(slices.Concat(l.offers, l.surfaces), func(p *modulePart) bool { return !slices.Contains(p.usage.Public, typeKey) })
}

// partsInNodeApp returns the module implementations and HTTP routes that are constructed in the node's own fx.App.
func (l *wiringLayout) partsInNodeApp() []*modulePart {
	return slices.DeleteFunc(slices.Concat(l.offers, l.surfaces), func(p *modulePart) bool { return p.hasOwnApp })
}

// nodeAppOptions returns the fx options of all modules that share the node's fx.App. The options also provide a wiring.Values. It
// collects the dependencies that the node passes to modules with a separate fx.App.
func (l *wiringLayout) nodeAppOptions() fx.Option {
	var options []fx.Option
	var wanted []wiring.Key
	for _, p := range slices.Concat(l.offers, l.surfaces) {
		if p.hasOwnApp {
			wanted = append(wanted, p.usage.ExternalDependencies()...)
		} else {
			options = append(options, l.optionsWithModuleLifecycle(p, l.hooks[p.owner]))
		}
	}
	return fx.Options(append(options, wiring.CollectValues(wanted))...)
}

// defaultTracerProvider provides a trace.TracerProvider, unless the node or a module provides its own. A constructor can therefore take
// a TracerProvider whether tracing is on or off. The default records nothing, unless the node keeps its requests for the console.
func (l *wiringLayout) defaultTracerProvider(node wiring.Usage) fx.Option {
	if typeKey := wiring.KeyOf[trace.TracerProvider](); slices.Contains(node.Public, typeKey) || len(l.partsExporting(typeKey)) > 0 {
		return fx.Options()
	}
	if slices.Contains(node.Public, wiring.KeyOf[tracedetail.DefaultProvider]()) {
		return fx.Provide(func(p tracedetail.DefaultProvider) trace.TracerProvider { return p.TracerProvider })
	}
	return fx.Provide(func() trace.TracerProvider { return noop.NewTracerProvider() })
}

// buildFxApp builds a separate fx.App for one module, which calls the module's constructors. values holds the dependencies that the
// module gets from the node.
func (l *wiringLayout) buildFxApp(p *modulePart, values wiring.Values, log *slog.Logger, hooks *wiring.Lifecycle, more ...fx.Option) error {
	fromNode := values.Provide(p.usage.ExternalDependencies())
	app := fx.New(wiring.DebugLogger(log), fromNode, l.optionsWithModuleLifecycle(p, hooks), fx.Options(more...))
	if err := app.Err(); err != nil {
		log.Debug("wiring failed", "module", p.owner, "err", err)
		return l.explainFxError([]*modulePart{p}, wiring.RootCause(err))
	}
	return nil
}

// optionsWithModuleLifecycle returns the fx options of p, and gives them their module's own fx.Lifecycle and fx.Shutdowner. Hooks and shutdown
// requests thus work the same whether or not the module shares the node's fx.App.
//
// The two values are replaced in an enclosing fx.Module, so that the module can still decorate them itself.
func (l *wiringLayout) optionsWithModuleLifecycle(p *modulePart, hooks *wiring.Lifecycle) fx.Option {
	if hooks == nil {
		return p.options
	}
	shutdown := wiring.Shutdowner(func(code int) {
		select {
		case l.stopRequests <- StopRequest{Module: p.owner, ExitCode: code}:
		default: // an earlier request is pending, and takes precedence
		}
	})
	return fx.Module(p.owner, fx.Decorate(func() (fx.Lifecycle, fx.Shutdowner) { return hooks, shutdown }), p.options)
}

// inStartOrder sorts the modules so that each comes after the modules that it depends on.
func (l *wiringLayout) inStartOrder(runs moduleRunList) (sorted moduleRunList) {
	names := collectFromModules(runs, func(run *moduleRun) []string { return []string{run.name} })
	for _, name := range wiring.SortByDependencies(names, l.dependencies, l.modulesProvidingValuesTo) {
		sorted = append(sorted, runs.find(name))
	}
	return sorted
}

// dependencies returns the modules that start before the given module and stop after it. These are the modules that it calls, and the
// modules whose fx constructors provide one of its dependencies.
func (l *wiringLayout) dependencies(module string) (names []string) {
	if m, err := findModule(l.placement.All, module); err == nil {
		names = l.placement.modulesCalledByImplementation(m)
	}
	return append(names, l.modulesProvidingValuesTo(module)...)
}

// modulesProvidingValuesTo returns the modules whose fx constructors provide a dependency of the given module. Such a provider always
// starts first, even if it also calls the given module. That is safe because a caller can cope with a module that has not started yet.
func (l *wiringLayout) modulesProvidingValuesTo(module string) (names []string) {
	for _, s := range l.sharedValues {
		if s.consumer.owner == module {
			names = append(names, s.provider.owner)
		}
	}
	return names
}
