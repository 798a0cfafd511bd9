package modules

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/fx"

	"holon/modules/internal/wiring"
)

// layout records the graph in which each part of a placement is wired: either the node's graph, or a separate fx.App for each run of
// the part's module. It also determines the order in which the modules start. It does not change after the node has been wired.
type layout struct {
	placement Placement
	// offers are the Offers of the placed modules. surfaces are the Surfaces of all modules, but only if the gateway is placed.
	offers, surfaces []*part
	// unplaced describes the modules that the node did not start with.
	unplaced *unplacedModules
	// sharedValues are the values that one module takes from another.
	sharedValues []sharedValue
	// stopRequests receives the modules' calls of fx.Shutdowner.
	stopRequests chan StopRequest
	// hooks holds the lifecycles of the modules in the node's graph, by module. It is empty with Placement.Options, where the
	// program's own app runs the hooks.
	hooks map[string]*wiring.Lifecycle
	// hostCreated is true once the node's graph has created the Host, which wires the parts that have their own app.
	hostCreated bool
}

// part is an Offer or a Surface that is ready to be wired.
type part struct {
	// module is the declaration of an Offer's module. It is not set for a Surface.
	module Module
	// title names the part in errors. owner is the module with which the part starts and stops: the gateway for a Surface.
	title, owner string
	options      fx.Option
	usage        wiring.Usage
	// hasOwnApp is true if each run of the part gets an fx.App of its own. Otherwise pinReason explains why the part is in the node's
	// graph.
	hasOwnApp bool
	pinReason string
}

// sharedValue is a value that a part takes from the Offer of another module. That works only while both are on the same node.
type sharedValue struct {
	key                wiring.Key
	provider, consumer *part
}

// singleGraphReason is the initial pinReason of every Offer. It remains only with Placement.Options, which never calls assignApps.
const singleGraphReason = "the program wires it with Placement.Options"

// nodeOnlyKeys lists the values that only a module in the node's graph can use, each with the reason.
var nodeOnlyKeys = map[wiring.Key]string{
	wiring.KeyOf[*Host]():                "it takes *modules.Host, which is made after the modules with an app of their own",
	wiring.KeyOf[*prometheus.Registry](): "it takes *prometheus.Registry, where metrics outlive a run: take a prometheus.Registerer instead",
}

// assignApps gives each module an app of its own, except for the gateway and the modules that share a value with the node or with
// another module. The argument describes the node's own options.
func (l *layout) assignApps(node wiring.Usage) {
	for _, p := range slices.Concat(l.offers, l.surfaces) {
		p.inspect()
	}
	l.pinSharingParts(node)
	for _, p := range l.nodeGraphParts() {
		l.hooks[p.owner] = new(wiring.Lifecycle) // a Surface shares the gateway's hooks
	}
}

// inspect records which values the part takes and provides. It gives the part its own app, unless the gateway owns the part.
func (p *part) inspect() {
	p.usage = wiring.Inspect(p.options)
	p.hasOwnApp, p.pinReason = p.owner != gatewayModule, "it is part of the node itself"
}

// pinSharingParts pins each part that shares a value with the node or with another module, and records the values that modules share.
func (l *layout) pinSharingParts(node wiring.Usage) {
	for _, k := range node.ExternalKeys() {
		if k.Group == "" { // groups need no pinning, because the Host collects them from each app
			for _, provider := range l.providers(k) {
				provider.pin(fmt.Sprintf("the node itself uses its %v", k))
			}
		}
	}
	for _, consumer := range slices.Concat(l.offers, l.surfaces) {
		for _, k := range consumer.usage.ExternalKeys() {
			if reason, ok := nodeOnlyKeys[k]; ok && slices.Contains(node.Public, k) {
				consumer.pin(reason)
			}
			for _, provider := range l.providers(k) {
				if provider != consumer && provider.owner != consumer.owner && !slices.Contains(node.Public, k) {
					l.sharedValues = append(l.sharedValues, sharedValue{k, provider, consumer})
					provider.pin(fmt.Sprintf("%s takes its %v", consumer.title, k))
					consumer.pin(fmt.Sprintf("it takes %v from %s", k, provider.title))
				}
			}
		}
	}
}

// pin keeps a part in the node's graph, so its module can neither restart nor move. The first reason is kept.
func (p *part) pin(reason string) {
	if p.hasOwnApp {
		p.hasOwnApp, p.pinReason = false, reason
	}
}

// providers returns the parts that supply the value k to other parts. If several parts provide the same type, each is assumed to
// provide it for its own use, and only the gateway counts as a provider.
func (l *layout) providers(k wiring.Key) []*part {
	found := l.exporters(k)
	if k.Group == "" && len(found) > 1 {
		return slices.DeleteFunc(found, func(p *part) bool { return p.owner != gatewayModule })
	}
	return found
}

// exporters returns the parts that provide a key without fx.Private.
func (l *layout) exporters(k wiring.Key) []*part {
	return slices.DeleteFunc(slices.Concat(l.offers, l.surfaces), func(p *part) bool { return !slices.Contains(p.usage.Public, k) })
}

// nodeGraphParts returns the parts that are wired into the node's graph.
func (l *layout) nodeGraphParts() []*part {
	return slices.DeleteFunc(slices.Concat(l.offers, l.surfaces), func(p *part) bool { return p.hasOwnApp })
}

// nodeGraphOptions returns the options that add those parts to the node's graph. They also provide a wiring.Values with the values
// that the parts with their own app take from the node.
func (l *layout) nodeGraphOptions() fx.Option {
	var options []fx.Option
	var wanted []wiring.Key
	for _, p := range slices.Concat(l.offers, l.surfaces) {
		if p.hasOwnApp {
			wanted = append(wanted, p.usage.ExternalKeys()...)
		} else {
			options = append(options, l.withLifecycle(p, l.hooks[p.owner]))
		}
	}
	return fx.Options(append(options, wiring.Collect(wanted))...)
}

// defaultTracerProvider provides a trace.TracerProvider that records nothing, unless the node or a module provides its own. A
// constructor can therefore take a TracerProvider whether tracing is on or off.
func (l *layout) defaultTracerProvider(node wiring.Usage) fx.Option {
	if k := wiring.KeyOf[trace.TracerProvider](); slices.Contains(node.Public, k) || len(l.exporters(k)) > 0 {
		return fx.Options()
	}
	return fx.Provide(func() trace.TracerProvider { return noop.NewTracerProvider() })
}

// wireApp builds a separate fx.App for a part, and supplies it with values from the node's graph.
func (l *layout) wireApp(p *part, values wiring.Values, log *slog.Logger, hooks *wiring.Lifecycle, more ...fx.Option) error {
	if err := fx.New(wiring.DebugLogger(log), values.Provide(p.usage.ExternalKeys()), l.withLifecycle(p, hooks), fx.Options(more...)).Err(); err != nil {
		log.Debug("wiring failed", "module", p.owner, "err", err)
		return l.explainError([]*part{p}, wiring.RootCause(err))
	}
	return nil
}

// withLifecycle returns the part's options with an fx.Lifecycle and an fx.Shutdowner that belong to its module, so that both work the
// same in either graph. They are replaced in an enclosing scope, so that the part can still decorate them itself.
func (l *layout) withLifecycle(p *part, hooks *wiring.Lifecycle) fx.Option {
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

// inStartOrder returns the runs in the order in which they start.
func (l *layout) inStartOrder(runs runList) (sorted runList) {
	names := collect(runs, func(run *moduleRun) []string { return []string{run.name} })
	for _, name := range wiring.SortByDependencies(names, l.dependencies, l.valueProviders) {
		sorted = append(sorted, runs.find(name))
	}
	return sorted
}

// dependencies returns the modules that start before the given module and stop after it: the modules that it calls, and those whose
// values it takes.
func (l *layout) dependencies(module string) (names []string) {
	if m, err := findModule(l.placement.All, module); err == nil {
		names = l.placement.offerDependencies(m)
	}
	return append(names, l.valueProviders(module)...)
}

// valueProviders returns the modules whose values the given module takes. They start first even if they call that module, because a
// caller can cope with a module that has not started yet.
func (l *layout) valueProviders(module string) (names []string) {
	for _, s := range l.sharedValues {
		if s.consumer.owner == module {
			names = append(names, s.provider.owner)
		}
	}
	return names
}
