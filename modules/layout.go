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

// layout says in which graph each part of a placement is wired: the node's, or one for each run of its module.
type layout struct {
	placement Placement
	// offers are those of the placed modules; surfaces are those of all modules where the gateway is placed.
	offers, surfaces []*part
	// unplaced has the modules that are not placed.
	unplaced *unplacedModules
	// sharedValues are the values that one module takes from another.
	sharedValues []sharedValue
	// stopRequests gets what modules ask of fx.Shutdowner.
	stopRequests chan StopRequest
	// hooks are those of the modules in the node's graph, by module. With Placement.Options there are none: the program's app has them.
	hooks map[string]*wiring.Lifecycle
	// hostCreated says that the node has taken the Host, which wires the parts with an app of their own.
	hostCreated bool
}

// part is an Offer or a Surface, ready to be wired.
type part struct {
	module Module
	// title names the part in errors, and owner is the module that it starts and stops with.
	title, owner string
	options      fx.Option
	usage        wiring.Usage
	// hasOwnApp says that each run has an fx.App of its own. If not, why is the reason.
	hasOwnApp bool
	pinReason string
}

// sharedValue is a value that a part takes from another module's Offer, which works only while both are on one node.
type sharedValue struct {
	key                wiring.Key
	provider, consumer *part
}

// singleGraphReason is why no part has an app of its own unless the layout is isolated.
const singleGraphReason = "the program wires it with Placement.Options"

// nodeOnlyKeys are the values that only a module in the node's graph can use, with the reason.
var nodeOnlyKeys = map[wiring.Key]string{
	wiring.KeyOf[*Host]():                "it takes *modules.Host, which is made after the modules with an app of their own",
	wiring.KeyOf[*prometheus.Registry](): "it takes *prometheus.Registry, where metrics outlive a run: take a prometheus.Registerer instead",
}

// assignApps gives each module an app of its own, except the gateway and those that share a value with the node or with another module.
func (l *layout) assignApps(node wiring.Usage) {
	for _, p := range slices.Concat(l.offers, l.surfaces) {
		p.inspect()
	}
	l.pinSharingParts(node)
	for _, p := range l.nodeGraphParts() {
		l.hooks[p.owner] = new(wiring.Lifecycle) // those of a Surface are the gateway's
	}
}

// inspect finds out what a part takes and provides, and gives it an app of its own unless it is the gateway's.
func (p *part) inspect() {
	p.usage = wiring.Inspect(p.options)
	p.hasOwnApp, p.pinReason = p.owner != gatewayModule, "it is part of the node itself"
}

// pinSharingParts keeps the parts in the node's graph that share a value with the node or with another module.
func (l *layout) pinSharingParts(node wiring.Usage) {
	for _, k := range node.ExternalKeys() {
		if k.Group == "" { // the host takes its groups from each app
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

// pin keeps a part in the node's graph.
func (p *part) pin(reason string) {
	if p.hasOwnApp {
		p.hasOwnApp, p.pinReason = false, reason
	}
}

// providers returns the parts that give a key to others. A type that several provide is for each one's own use, unless one is the gateway.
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

// nodeGraphParts returns the parts of the node's graph.
func (l *layout) nodeGraphParts() []*part {
	return slices.DeleteFunc(slices.Concat(l.offers, l.surfaces), func(p *part) bool { return p.hasOwnApp })
}

// nodeGraphOptions installs them, and collects what the other parts take from the node.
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

// defaultTracerProvider provides a trace.TracerProvider that records nothing, unless the node or a module provides one. So a constructor can take
// one whether tracing is on or off.
func (l *layout) defaultTracerProvider(node wiring.Usage) fx.Option {
	if k := wiring.KeyOf[trace.TracerProvider](); slices.Contains(node.Public, k) || len(l.exporters(k)) > 0 {
		return fx.Options()
	}
	return fx.Provide(func() trace.TracerProvider { return noop.NewTracerProvider() })
}

// wireApp makes the own app of a part from the node's values.
func (l *layout) wireApp(p *part, values wiring.Values, log *slog.Logger, hooks *wiring.Lifecycle, more ...fx.Option) error {
	if err := fx.New(wiring.DebugLogger(log), values.Provide(p.usage.ExternalKeys()), l.withLifecycle(p, hooks), fx.Options(more...)).Err(); err != nil {
		log.Debug("wiring failed", "module", p.owner, "err", err)
		return l.explainError([]*part{p}, wiring.RootCause(err))
	}
	return nil
}

// withLifecycle gives a part its module's fx.Lifecycle and fx.Shutdowner, which work alike in both graphs. The scope is around the part's own, so
// that the part may decorate them too.
func (l *layout) withLifecycle(p *part, hooks *wiring.Lifecycle) fx.Option {
	if hooks == nil {
		return p.options
	}
	shutdown := wiring.Shutdowner(func(code int) {
		select {
		case l.stopRequests <- StopRequest{Module: p.owner, ExitCode: code}:
		default: // the first request counts
		}
	})
	return fx.Module(p.owner, fx.Decorate(func() (fx.Lifecycle, fx.Shutdowner) { return hooks, shutdown }), p.options)
}

// inStartOrder returns runs in the order of a start.
func (l *layout) inStartOrder(runs runList) (sorted runList) {
	names := collect(runs, func(i *moduleRun) []string { return []string{i.name} })
	for _, name := range wiring.SortByDependencies(names, l.dependencies, l.valueProviders) {
		sorted = append(sorted, runs.find(name))
	}
	return sorted
}

// dependencies are the modules that start before one and stop after it: those that it calls, and those whose values it takes.
func (l *layout) dependencies(module string) (names []string) {
	if m, err := findModule(l.placement.All, module); err == nil {
		names = l.placement.offerDependencies(m)
	}
	return append(names, l.valueProviders(module)...)
}

// valueProviders are the modules whose values one takes. They start first even if they call it: a call can cope with a module that is not there yet.
func (l *layout) valueProviders(module string) (names []string) {
	for _, s := range l.sharedValues {
		if s.consumer.owner == module {
			names = append(names, s.provider.owner)
		}
	}
	return names
}
