package modules

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules/broker"
	"holon/modules/internal/defaultmetrics"
	"holon/modules/internal/wiring"
	"holon/transport/adapter"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
)

// gateway is the module whose nodes carry every module's Surface.
const gateway = string(contract.Gateway)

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
	l, err := p.layout()
	if err != nil {
		return err
	}
	own := fx.Options(p.kernel(l), fx.Supply(log), fx.Options(node...))
	use := wiring.Inspect(own)
	l.isolate(use)
	var values wiring.Values
	if err := fx.New(wiring.DebugLogger(log), l.nodeParts(), own, l.idleTracing(use), fx.Populate(&values), l.readAbsent(use)).Err(); err != nil {
		log.Debug("wiring failed", "err", err)
		return l.explain(l.inNode(), wiring.RootCause(err))
	}
	for _, p := range l.offers {
		if p.ownApp && !l.hosted {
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
	l, err := p.layout()
	if err != nil {
		return nil, err
	}
	return fx.Options(p.kernel(l), l.nodeParts()), nil
}

// kernel is what all modules of a node share.
func (p Placement) kernel(l *layout) fx.Option {
	return fx.Options(fx.Provide(p.newDispatcher, newAdapter, NewStatusTable, newInletHub, newHost), delivering(), fx.Supply(p, l))
}

// settingsOf gives a part of a module the module's settings, as this node has them.
func (p Placement) settingsOf(m Module) fx.Option {
	if settings, ok := p.Settings[m.Name]; ok {
		return fx.Supply(settings, fx.Private)
	}
	return fx.Options()
}

// Fitted returns the modules without needs that this list of them can do without and does not have.
func Fitted(all []Module) []Module {
	out, names := slices.Clone(all), Names(all)
	for i, m := range out {
		out[i].Needs = slices.DeleteFunc(slices.Clone(m.Needs), func(n string) bool { return slices.Contains(m.Uses, n) && !slices.Contains(names, n) })
	}
	return out
}

// clients are the modules whose clients an Offer gets: those that it needs, and those that it uses and the binary has.
func (p Placement) clients(m Module) []string {
	names := slices.Clone(m.Needs)
	for _, name := range m.Uses {
		names = slices.DeleteFunc(names, func(n string) bool { return n == name })
		if slices.Contains(Names(p.All), name) {
			names = append(names, name)
		}
	}
	return names
}

// outside is what a node has of others; a node by itself has nothing.
type outside struct {
	fx.In

	Remote *rpc.Remote          `optional:"true"`
	Tracer trace.TracerProvider `optional:"true"`
}

func (p Placement) newDispatcher(log *slog.Logger, metrics prometheus.Registerer, o outside) (*rpc.Dispatcher, error) {
	grants, allows := addedCallers(p.All)
	return rpc.New(rpc.Params{Strict: p.Strict, Log: log, Metrics: metrics, Remote: o.Remote, Tracer: recording(o.Tracer), Grants: grants, Allows: allows})
}

func newAdapter(log *slog.Logger, o outside) *adapter.Adapter {
	return adapter.New(adapter.Params{Log: log, Tracer: recording(o.Tracer)})
}

// Contracts are those of every module of the binary.
func Contracts(all []Module) []contract.Contract {
	out := make([]contract.Contract, len(all))
	for i, m := range all {
		out[i] = m.Contract
		out[i].Module = m.Name // a module without methods may leave it out
	}
	return out
}

// Part is a scope of the graph that has the clients of the needed modules, bound to the caller, as every interface of their contracts. The
// kernel makes the modules' parts; the binary makes one for its operator's verbs.
func Part(all []Module, name string, caller contract.Caller, needs []string, options ...fx.Option) (fx.Option, error) {
	module, _, _ := strings.Cut(name, ".")
	scope := []fx.Option{
		fx.Provide(func(d *rpc.Dispatcher) rpc.Link { return d.For(caller) }, fx.Private),
		fx.Provide(func() partName { return partName(module) }, fx.Private),
		fx.Decorate(func(log *slog.Logger) *slog.Logger { return log.With("module", module) }),
	}
	var needed []Module
	for _, need := range needs {
		m, err := find(all, need)
		if err != nil {
			return nil, fmt.Errorf("module %q has %q in its Needs: %w", module, need, err)
		}
		if m.Client == nil {
			return nil, fmt.Errorf("module %q has %q in its Needs, but that module has no client: remove it there", module, need)
		}
		scope, needed = append(scope, fx.Provide(m.Client, fx.Private)), append(needed, m)
	}
	scope = append(scope, options...)
	return fx.Module(name, append(scope, interfaces(needed, scope))...), nil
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

func find(all []Module, name string) (Module, error) {
	for _, m := range all {
		if m.Name == name {
			return m, nil
		}
	}
	return Module{}, fmt.Errorf("no module %q; the modules are %s", name, strings.Join(Names(all), ", "))
}

// checkHTTP looks at a module that is a handler, by itself and beside the others.
func checkHTTP(all []Module, m Module) error {
	if m.HTTP == nil {
		return nil
	}
	if err := m.HTTP.check(); err != nil {
		return err
	}
	for _, other := range m.HTTP.takes(all) {
		if !slices.Contains(m.Needs, other) && !slices.Contains(m.Uses, other) {
			return fmt.Errorf("module %q: Handler takes the client of module %s: say so in Needs", m.Name, other)
		}
	}
	for _, other := range all {
		if other.HTTP != nil && other.Name != m.Name && other.HTTP.Prefix == m.HTTP.Prefix {
			return fmt.Errorf("modules %q and %q both have the Prefix %q: give one of them another", m.Name, other.Name, m.HTTP.Prefix)
		}
	}
	return nil
}

// isForOthers reports whether a contract has more than what a module on one node asks of itself on others.
func isForOthers(c contract.Contract) bool {
	return slices.ContainsFunc(c.Infos(), func(i contract.Info) bool {
		return !slices.Equal(i.Callers, []contract.Caller{contract.Caller(c.Module)})
	})
}

// check refuses declarations that contradict each other.
func check(all []Module) error {
	seen := make(map[string]bool, len(all))
	for _, m := range all {
		switch {
		case m.Name == "all" || m.Name == string(contract.Node):
			return fmt.Errorf("no module may be named %q: the word is taken", m.Name)
		case seen[m.Name]:
			return fmt.Errorf("two modules are named %q", m.Name)
		case m.Contract.Module != "" && m.Contract.Module != m.Name:
			return fmt.Errorf("module %q declares the contract of %q", m.Name, m.Contract.Module)
		case m.StopTimeout < 0:
			return fmt.Errorf("module %q: StopTimeout cannot be less than 0", m.Name)
		case m.Offer == nil:
			return fmt.Errorf("module %q offers nothing", m.Name)
		case m.Surface != nil && m.Client == nil && isForOthers(m.Contract):
			return fmt.Errorf("module %q has a Surface and no Client for it", m.Name)
		}
		if !contract.IsModuleName(m.Name) {
			return fmt.Errorf("a module's name has lower-case letters, digits, dashes and underscores, and begins with a letter, not %q", m.Name)
		}
		if err := checkHTTP(all, m); err != nil {
			return err
		}
		seen[m.Name] = true
		for _, info := range m.Contract.Infos() {
			if owner := info.Module(); owner != m.Name {
				return fmt.Errorf("module %q declares method %q of %q", m.Name, info.Name, owner)
			}
		}
		for _, former := range m.Contract.Former {
			if former.Module != m.Name || former.Major >= m.Contract.Major || len(former.Topics)+len(former.Former) > 0 {
				return fmt.Errorf("module %q: a former contract is of the same module, has a lower major than %d, and methods only",
					m.Name, m.Contract.Major)
			}
		}
	}
	if err := checkGrants(all); err != nil {
		return err
	}
	return checkEvents(all)
}
