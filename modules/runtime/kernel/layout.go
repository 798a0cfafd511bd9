package kernel

import (
	"errors"
	"log/slog"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/dig"
	"go.uber.org/fx"

	"holon/modules/runtime/kernel/wiring"
	"holon/transport/runtime/tracedetail"
)

// wiringLayout records in which fx.App each module is constructed, and in which order the modules start. Most modules get a separate
// fx.App at each start, so that they can restart. The remaining modules share the fx.App of the node itself. The layout does not
// change once the node's fx.App is built.
type wiringLayout struct {
	placement Placement
	// offers holds the implementation of each module that this node starts with.
	//
	// surfaces holds the HTTP routes of all modules, and the routes that receive webhooks. It is empty unless this
	// node runs the gateway.
	offers, surfaces []*modulePart
	// unplaced describes the modules that the node did not start with.
	unplaced *modulesNotOnNode
	// stopRequests receives a value whenever a module calls fx.Shutdowner to stop the node.
	stopRequests chan StopRequest
	// hooks holds the OnStart and OnStop hooks of the modules that share the node's fx.App, by module.
	hooks map[string]*wiring.Lifecycle
	// hostCreated is true once fx has constructed the Host, the object that starts and stops modules. The Host then builds the
	// separate fx.Apps of the modules.
	hostCreated bool
}

// modulePart holds the fx options for one half of a module: either its implementation or its HTTP routes.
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

// assignFxApps decides which modules get a separate fx.App, which lets them restart. node lists the types that the node's own parts need
// and provide.
func (l *wiringLayout) assignFxApps(node wiring.Usage) {
	for _, p := range slices.Concat(l.offers, l.surfaces) {
		p.chooseFxApp(node)
	}
	for _, p := range l.partsInNodeApp() {
		l.hooks[p.owner] = new(wiring.Lifecycle) // routes share the gateway's hooks
	}
}

// chooseFxApp records which types the constructors in p need and provide, and whether p can have a separate fx.App.
func (p *modulePart) chooseFxApp(node wiring.Usage) {
	p.usage = wiring.InspectOptions(p.options)
	registry := wiring.KeyOf[*prometheus.Registry]()
	switch {
	case p.owner == gatewayModule:
		p.nodeAppReason = "it is part of the node itself"
	case slices.Contains(p.usage.ExternalDependencies(), registry) && slices.Contains(node.Public, registry):
		p.nodeAppReason = "it takes *prometheus.Registry, where metrics outlive a run: take a prometheus.Registerer instead"
	default:
		p.hasOwnApp = true
	}
}

// valuesFromNode returns the values that p takes from the node. They do not include the Host, which is made after the modules.
func (p *modulePart) valuesFromNode(node wiring.Usage) []wiring.Key {
	return slices.DeleteFunc(p.usage.ExternalDependencies(), func(k wiring.Key) bool {
		return k == wiring.KeyOf[*Host]() || !slices.Contains(node.Public, k)
	})
}

// partsInNodeApp returns the module implementations and HTTP routes that are constructed in the node's own fx.App.
func (l *wiringLayout) partsInNodeApp() []*modulePart {
	return slices.DeleteFunc(slices.Concat(l.offers, l.surfaces), func(p *modulePart) bool { return p.hasOwnApp })
}

// nodeAppOptions returns the fx options of all modules that share the node's fx.App. The options also provide a wiring.Values. It
// collects the dependencies that the node passes to modules with a separate fx.App.
func (l *wiringLayout) nodeAppOptions(node wiring.Usage) fx.Option {
	var options []fx.Option
	var wanted []wiring.Key
	for _, p := range slices.Concat(l.offers, l.surfaces) {
		if p.hasOwnApp {
			wanted = append(wanted, p.valuesFromNode(node)...)
		} else {
			options = append(options, l.optionsWithModuleLifecycle(p, l.hooks[p.owner]))
		}
	}
	return fx.Options(append(options, wiring.CollectValues(wanted))...)
}

// defaultTracerProvider provides a trace.TracerProvider, unless the node provides its own. A constructor can therefore take
// a TracerProvider whether tracing is on or off. The default records nothing, unless the node keeps its requests for the console.
func defaultTracerProvider(node wiring.Usage) fx.Option {
	if slices.Contains(node.Public, wiring.KeyOf[trace.TracerProvider]()) {
		return nil
	}
	if slices.Contains(node.Public, wiring.KeyOf[tracedetail.DefaultProvider]()) {
		return wiring.Export(func(p tracedetail.DefaultProvider) trace.TracerProvider { return p.TracerProvider })
	}
	return wiring.Export(func() trace.TracerProvider { return noop.NewTracerProvider() })
}

// buildFxApp builds a separate fx.App for one module, which calls the module's constructors. values holds the dependencies that the
// module gets from the node.
func (l *wiringLayout) buildFxApp(p *modulePart, values wiring.Values, log *slog.Logger, hooks *wiring.Lifecycle, more ...fx.Option) error {
	fromNode := values.Provide(p.usage.ExternalDependencies())
	if err := runConstructors(log, fromNode, l.optionsWithModuleLifecycle(p, hooks), fx.Options(more...)); err != nil {
		return l.explainFxError([]*modulePart{p}, slices.Collect(maps.Keys(values)), err)
	}
	return nil
}

// runConstructors builds an fx.App. It returns an error instead of the panic with which Prometheus refuses a metric that exists already.
func runConstructors(log *slog.Logger, options ...fx.Option) (err error) {
	defer func() {
		if p := recover(); p != nil {
			if !isRegisteredTwice(p) {
				panic(p)
			}
			err = errRegisteredTwice
		}
	}()
	err = fx.New(wiring.DebugLogger(log), fx.Options(options...)).Err()
	if err != nil {
		log.Debug("wiring failed", "err", err)
	}
	if recovered, ok := errors.AsType[dig.PanicError](err); ok && isRegisteredTwice(recovered.Panic) {
		return errRegisteredTwice
	}
	return err
}

var errRegisteredTwice = errors.New("a constructor registers a metric that exists already; constructors run again at each restart, " +
	"so take a prometheus.Registerer and register the metric there, as promauto.With(registerer) does")

func isRegisteredTwice(panicValue any) bool {
	_, ok := panicValue.(prometheus.AlreadyRegisteredError)
	return ok
}

// optionsWithModuleLifecycle returns the fx options of p, and gives them their module's own fx.Lifecycle and fx.Shutdowner. Hooks and shutdown
// requests thus work the same whether or not the module shares the node's fx.App.
//
// The two values are replaced in an enclosing fx.Module, so that the module can still decorate them itself.
func (l *wiringLayout) optionsWithModuleLifecycle(p *modulePart, hooks *wiring.Lifecycle) fx.Option {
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
	for _, name := range wiring.SortByDependencies(names, l.dependencies) {
		sorted = append(sorted, runs.find(name))
	}
	return sorted
}

// dependencies returns the modules that the given module calls, which start before it and stop after it. Of two modules
// that call each other, the one that is needed starts first.
func (l *wiringLayout) dependencies(module string) []string {
	m, _ := findModule(l.placement.All, module) // every run belongs to a module of the program
	return slices.DeleteFunc(l.placement.modulesCalledByImplementation(m), func(name string) bool {
		called, _ := findModule(l.placement.All, name)
		return slices.Contains(called.Needs, module) && !slices.Contains(m.Needs, name)
	})
}
