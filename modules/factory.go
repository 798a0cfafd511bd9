package modules

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules/internal/defaultmetrics"
	"holon/modules/internal/runmetrics"
	"holon/modules/internal/watching"
	"holon/modules/internal/wiring"
	"holon/transport/adapter"
	"holon/transport/events"
	"holon/transport/rpc"
)

// totalPageCache is the memory, in bytes, that all SQLite databases of a node share for their page caches.
const totalPageCache = 56 << 20

// nodeServices are the objects of the node that all runs use.
type nodeServices struct {
	dispatcher  *rpc.Dispatcher
	adapter     *adapter.Adapter
	localEvents *events.Local
	watchHub    *watching.Hub
	statuses    *StatusTable
	log         *slog.Logger
}

// runFactory wires the runs of modules: the first ones when the node is wired, and a new one for each restart or move.
type runFactory struct {
	*nodeServices
	layout *layout
	// values holds the values of the node's graph that the placed modules take.
	values  wiring.Values
	metrics *runmetrics.Node
	// placedCacheSize is the share of totalPageCache for each module that the node starts with. An open database keeps its share, so a
	// module that is added later gets unplacedCacheSize: the share that it would have if the node ran all modules.
	placedCacheSize, unplacedCacheSize int64
}

// newFirstRuns creates the first run of every placed module, and returns the runs in start order. A module with its own app is wired
// here. The other modules were wired with the node's graph, and shared holds their components.
func (f *runFactory) newFirstRuns(shared components) (all runList, err error) {
	runs := make(map[string]*moduleRun)
	for name, own := range shared.byModule() {
		runs[name] = &moduleRun{components: *own, nodeServices: f.nodeServices, name: name}
	}
	for _, p := range f.layout.offers {
		run := runs[p.owner]
		switch {
		case run != nil && run.part != nil:
			return nil, fmt.Errorf("module %s is placed twice", p.owner)
		case p.hasOwnApp:
			if run, err = f.wireRun(p, maps.Clone(f.values)); err != nil {
				return nil, err
			}
		case run == nil:
			run = &moduleRun{nodeServices: f.nodeServices, name: p.owner}
		}
		if run.part = p; !p.hasOwnApp {
			run.hooks = f.layout.hooks[p.owner]
		}
		runs[p.owner] = run
	}
	all = f.layout.inStartOrder(slices.Collect(maps.Values(runs)))
	stores := len(all.stores())
	f.placedCacheSize, f.unplacedCacheSize = totalPageCache/int64(max(stores, 1)), totalPageCache/int64(max(stores+f.layout.unplaced.countStores(), 1))
	for _, run := range all {
		if err := f.prepare(run); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// newRun wires a run for a restart or a move. It returns a constructor's panic as an error, because the node must keep serving its
// other modules. If the result is not nil, the caller must stop it, even after an error. If hidden is true, the run stays out of the
// StatusTable until it has started.
func (f *runFactory) newRun(p *part, hidden bool) (run *moduleRun, err error) {
	values := make(wiring.Values)
	maps.Copy(values, f.layout.unplaced.values)
	maps.Copy(values, f.values)
	if n, ok := wiring.Get[Node](values); ok {
		n.NewStores = nil // a later run must find the data of the previous run
		wiring.Set(values, n)
	}
	err = defaultmetrics.Construct(func() error {
		run, err = f.wireRun(p, values, fx.RecoverFromPanics())
		return err
	})
	if err != nil {
		return nil, err
	}
	run.hidden = hidden
	return run, f.prepare(run)
}

// wireRun creates a run with an fx.App of its own. It replaces the prometheus.Registerer in values with that of the run.
func (f *runFactory) wireRun(p *part, values wiring.Values, options ...fx.Option) (*moduleRun, error) {
	run := &moduleRun{nodeServices: f.nodeServices, name: p.owner, part: p, hooks: new(wiring.Lifecycle), metrics: f.metrics.NewRun()}
	wiring.Set[prometheus.Registerer](values, run.metrics)
	if err := f.layout.wireApp(p, values, f.log, run.hooks, fx.Options(options...), fx.Invoke(func(parts components) { run.components = parts })); err != nil {
		run.metrics.End()
		return nil, err
	}
	return run, nil
}

// prepare limits the page caches of a wired run, creates its probes, and registers its handlers.
func (f *runFactory) prepare(run *moduleRun) error {
	cache := f.placedCacheSize
	if slices.Contains(f.layout.unplaced.offers, run.part) {
		cache = f.unplacedCacheSize
	}
	for _, s := range run.Stores {
		s.LimitCache(cache)
		run.probes = append(run.probes, &storeProbe{store: s})
	}
	if run.part != nil && !run.hidden {
		f.statuses.Set(run.name, Starting)
	}
	return run.register()
}
