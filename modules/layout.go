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
	place Placement
	// offers are those of the placed modules; surfaces are those of all modules where the gateway is placed.
	offers, surfaces []*part
	// absent has the modules that are not placed.
	absent *absent
	// shared are the values that one module takes from another.
	shared []sharing
	// stops gets what modules ask of fx.Shutdowner.
	stops chan StopRequest
	// hooks are those of the modules in the node's graph, by module. With Placement.Options there are none: the program's app has them.
	hooks map[string]*wiring.Lifecycle
	// hosted says that the node has taken the Host, which wires the parts with an app of their own.
	hosted bool
}

// part is an Offer or a Surface, ready to be wired.
type part struct {
	module Module
	// title names the part in errors, and owner is the module that it starts and stops with.
	title, owner string
	options      fx.Option
	use          wiring.Usage
	// ownApp says that each run has an fx.App of its own. If not, why is the reason.
	ownApp bool
	why    string
}

// sharing is a value that a part takes from another module's Offer, which works only while both are on one node.
type sharing struct {
	key      wiring.Key
	from, to *part
}

// whyOneGraph is why no part has an app of its own unless the layout is isolated.
const whyOneGraph = "the program wires it with Placement.Options"

// nodeOnly are the values that only a module in the node's graph can use, with the reason.
var nodeOnly = map[wiring.Key]string{
	wiring.KeyOf[*Host]():                "it takes *modules.Host, which is made after the modules with an app of their own",
	wiring.KeyOf[*prometheus.Registry](): "it takes *prometheus.Registry, where metrics outlive a run: take a prometheus.Registerer instead",
}

// isolate gives each module an app of its own, except the gateway and those that share a value with the node or with another module.
func (l *layout) isolate(node wiring.Usage) {
	for _, p := range slices.Concat(l.offers, l.surfaces) {
		p.read()
	}
	l.pinShared(node)
	for _, p := range l.inNode() {
		l.hooks[p.owner] = new(wiring.Lifecycle) // those of a Surface are the gateway's
	}
}

// read finds out what a part takes and provides, and gives it an app of its own unless it is the gateway's.
func (p *part) read() {
	p.use = wiring.Inspect(p.options)
	p.ownApp, p.why = p.owner != gateway, "it is part of the node itself"
}

// pinShared keeps the parts in the node's graph that share a value with the node or with another module.
func (l *layout) pinShared(node wiring.Usage) {
	for _, k := range node.ExternalKeys() {
		if k.Group == "" { // the host takes its groups from each app
			for _, from := range l.providers(k) {
				from.pin(fmt.Sprintf("the node itself uses its %v", k))
			}
		}
	}
	for _, to := range slices.Concat(l.offers, l.surfaces) {
		for _, k := range to.use.ExternalKeys() {
			if why, ok := nodeOnly[k]; ok && slices.Contains(node.Public, k) {
				to.pin(why)
			}
			for _, from := range l.providers(k) {
				if from != to && from.owner != to.owner && !slices.Contains(node.Public, k) {
					l.shared = append(l.shared, sharing{k, from, to})
					from.pin(fmt.Sprintf("%s takes its %v", to.title, k))
					to.pin(fmt.Sprintf("it takes %v from %s", k, from.title))
				}
			}
		}
	}
}

// pin keeps a part in the node's graph.
func (p *part) pin(why string) {
	if p.ownApp {
		p.ownApp, p.why = false, why
	}
}

// providers returns the parts that give a key to others. A type that several provide is for each one's own use, unless one is the gateway.
func (l *layout) providers(k wiring.Key) []*part {
	found := l.exporters(k)
	if k.Group == "" && len(found) > 1 {
		return slices.DeleteFunc(found, func(p *part) bool { return p.owner != gateway })
	}
	return found
}

// exporters returns the parts that provide a key without fx.Private.
func (l *layout) exporters(k wiring.Key) []*part {
	return slices.DeleteFunc(slices.Concat(l.offers, l.surfaces), func(p *part) bool { return !slices.Contains(p.use.Public, k) })
}

// inNode returns the parts of the node's graph.
func (l *layout) inNode() []*part {
	return slices.DeleteFunc(slices.Concat(l.offers, l.surfaces), func(p *part) bool { return p.ownApp })
}

// nodeParts installs them, and collects what the other parts take from the node.
func (l *layout) nodeParts() fx.Option {
	var options []fx.Option
	var wanted []wiring.Key
	for _, p := range slices.Concat(l.offers, l.surfaces) {
		if p.ownApp {
			wanted = append(wanted, p.use.ExternalKeys()...)
		} else {
			options = append(options, l.scoped(p, l.hooks[p.owner]))
		}
	}
	return fx.Options(append(options, wiring.Collect(wanted))...)
}

// idleTracing provides a trace.TracerProvider that records nothing, unless the node or a module provides one. So a constructor can take
// one whether tracing is on or off.
func (l *layout) idleTracing(node wiring.Usage) fx.Option {
	if k := wiring.KeyOf[trace.TracerProvider](); slices.Contains(node.Public, k) || len(l.exporters(k)) > 0 {
		return fx.Options()
	}
	return fx.Provide(func() trace.TracerProvider { return noop.NewTracerProvider() })
}

// wireApp makes the own app of a part from the node's values.
func (l *layout) wireApp(p *part, values wiring.Values, log *slog.Logger, hooks *wiring.Lifecycle, more ...fx.Option) error {
	if err := fx.New(wiring.DebugLogger(log), values.Provide(p.use.ExternalKeys()), l.scoped(p, hooks), fx.Options(more...)).Err(); err != nil {
		log.Debug("wiring failed", "module", p.owner, "err", err)
		return l.explain([]*part{p}, wiring.RootCause(err))
	}
	return nil
}

// scoped gives a part its module's fx.Lifecycle and fx.Shutdowner, which work alike in both graphs. The scope is around the part's own, so
// that the part may decorate them too.
func (l *layout) scoped(p *part, hooks *wiring.Lifecycle) fx.Option {
	if hooks == nil {
		return p.options
	}
	shutdown := wiring.Shutdowner(func(code int) {
		select {
		case l.stops <- StopRequest{Module: p.owner, ExitCode: code}:
		default: // the first request counts
		}
	})
	return fx.Module(p.owner, fx.Decorate(func() (fx.Lifecycle, fx.Shutdowner) { return hooks, shutdown }), p.options)
}

// ordered returns runs in the order of a start.
func (l *layout) ordered(all instances) (sorted instances) {
	names := gather(all, func(i *instance) []string { return []string{i.name} })
	for _, name := range wiring.SortByDependencies(names, l.dependencies, l.sources) {
		sorted = append(sorted, all.find(name))
	}
	return sorted
}

// dependencies are the modules that start before one and stop after it: those that it calls, and those whose values it takes.
func (l *layout) dependencies(module string) (names []string) {
	if m, err := find(l.place.All, module); err == nil {
		names = l.place.clients(m)
	}
	return append(names, l.sources(module)...)
}

// sources are the modules whose values one takes. They start first even if they call it: a call can cope with a module that is not there yet.
func (l *layout) sources(module string) (names []string) {
	for _, s := range l.shared {
		if s.to.owner == module {
			names = append(names, s.from.owner)
		}
	}
	return names
}
