package kernel

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules/runtime/kernel/runmetrics"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/watching"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/http/adapter"
)

// totalPageCache is the memory, in bytes, that all SQLite databases of a node share for their page caches.
const totalPageCache = 56 << 20

// nodeServices holds the objects that all modules on a node share.
type nodeServices struct {
	dispatcher  *dispatch.Dispatcher
	adapter     *adapter.Adapter
	localEvents *bus.Local
	watchHub    *watching.Hub
	statuses    *StatusTable
	deployer    *deployer
	log         *slog.Logger
}

// moduleRunFactory creates a fresh, unstarted instance of a module by calling the module's constructors. The factory is used when the
// node starts, and whenever a module restarts or moves to this node.
type moduleRunFactory struct {
	*nodeServices
	layout *wiringLayout
	// values holds the dependencies that the node's initial modules get from the node.
	values  wiring.Values
	metrics *runmetrics.CollectorTracker
	// placedCacheSize is the size of the SQLite page cache for each module that the node starts with. These modules share
	// totalPageCache equally.
	//
	// unplacedCacheSize is the size for a module that is added later: totalPageCache divided among all modules of the program. The
	// caches of open databases do not shrink to make room.
	placedCacheSize, unplacedCacheSize int64
}

// constructInitialModules returns the modules that the node starts with, in start order. It calls the constructors of each module that
// has a separate fx.App. The node's fx.App has already constructed the remaining modules, and shared holds their components.
func (f *moduleRunFactory) constructInitialModules(shared moduleComponents) (all moduleRunList, err error) {
	runs := make(map[string]*moduleRun)
	for name, own := range shared.byModule() {
		runs[name] = &moduleRun{moduleComponents: *own, nodeServices: f.nodeServices, name: name}
	}
	for _, p := range f.layout.offers {
		run := runs[p.owner]
		switch {
		case run != nil && run.part != nil:
			return nil, fmt.Errorf("module %s is placed twice", p.owner)
		case p.hasOwnApp:
			if run, err = f.constructInSeparateFxApp(p, maps.Clone(f.values)); err != nil {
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
	f.placedCacheSize = totalPageCache / int64(max(stores, 1))
	f.unplacedCacheSize = totalPageCache / int64(max(stores+f.layout.unplaced.countDatabases(), 1))
	for _, run := range all {
		if err := f.finishModuleSetup(run); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// constructModule constructs a module that restarts or moves to this node. A panic in a constructor becomes an error, because the node
// must keep serving its other modules. The caller must stop a non-nil result, even after an error.
//
// If hidden is true, status reports do not show the new instance until it has started.
func (f *moduleRunFactory) constructModule(p *modulePart, hidden bool) (run *moduleRun, err error) {
	values := make(wiring.Values)
	maps.Copy(values, f.layout.unplaced.values)
	maps.Copy(values, f.values)
	if n, ok := wiring.Get[Node](values); ok {
		n.NewStores = nil // a later run must find the data of the previous run
		wiring.Set(values, n)
	}
	place := f.layout.placement
	place.createdStores = new(storeList)
	wiring.Set(values, place)
	if run, err = f.constructInSeparateFxApp(p, values, fx.RecoverFromPanics()); err != nil {
		place.createdStores.closeAll()
		return nil, err
	}
	run.hidden = hidden
	return run, f.finishModuleSetup(run)
}

// constructInSeparateFxApp constructs a module in a separate fx.App. The module gets its own prometheus.Registerer, so that its metrics can
// be unregistered when it stops.
func (f *moduleRunFactory) constructInSeparateFxApp(p *modulePart, values wiring.Values, options ...fx.Option) (*moduleRun, error) {
	run := &moduleRun{nodeServices: f.nodeServices, name: p.owner, part: p, hooks: new(wiring.Lifecycle), metrics: f.metrics.NewModuleRegisterer()}
	wiring.Set[prometheus.Registerer](values, run.metrics)
	keepComponents := fx.Invoke(func(parts moduleComponents) { run.moduleComponents = parts })
	if err := f.layout.buildFxApp(p, values, f.log, run.hooks, fx.Options(options...), keepComponents); err != nil {
		run.metrics.UnregisterAll()
		return nil, err
	}
	return run, nil
}

// finishModuleSetup finishes the setup of a module whose constructors have run. It limits the page cache of the module's database, creates the
// database's health check, and registers the module's handlers.
func (f *moduleRunFactory) finishModuleSetup(run *moduleRun) error {
	cache := f.placedCacheSize
	if slices.Contains(f.layout.unplaced.offers, run.part) {
		cache = f.unplacedCacheSize
	}
	for _, s := range run.Stores {
		s.LimitCache(cache)
		run.probes = append(run.probes, &databaseHealthChecker{store: s})
	}
	if !run.hidden {
		f.statuses.Set(run.name, Starting)
	}
	return run.registerHandlers()
}
