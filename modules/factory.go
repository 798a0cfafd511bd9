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

// storesCache is how many bytes of memory the databases of a node take together to keep pages of their files.
const storesCache = 56 << 20

// services are the node's objects that every run works with.
type services struct {
	dispatcher *rpc.Dispatcher
	adapter    *adapter.Adapter
	local      *events.Local
	hub        *watching.Hub
	board      *StatusTable
	log        *slog.Logger
}

// factory makes the runs of modules.
type factory struct {
	*services
	layout *layout
	// values are what the modules take from the node's graph.
	values  wiring.Values
	metrics *runmetrics.Node
	// cache is the share of storesCache for each store that the node starts with. An open store keeps its share, so one that comes later
	// gets absentCache: its share if the node had all modules.
	cache, absentCache int64
}

// first makes the first run of every module. Shared is what the node's graph has of them.
func (f *factory) first(shared placed) (all instances, err error) {
	made := make(map[string]*instance)
	for name, own := range shared.byModule() {
		made[name] = &instance{placed: *own, services: f.services, name: name}
	}
	for _, p := range f.layout.offers {
		i := made[p.owner]
		switch {
		case i != nil && i.part != nil:
			return nil, fmt.Errorf("module %s is placed twice", p.owner)
		case p.ownApp:
			if i, err = f.wire(p, maps.Clone(f.values)); err != nil {
				return nil, err
			}
		case i == nil:
			i = &instance{services: f.services, name: p.owner}
		}
		if i.part = p; !p.ownApp {
			i.hooks = f.layout.hooks[p.owner]
		}
		made[p.owner] = i
	}
	all = f.layout.ordered(slices.Collect(maps.Values(made)))
	stores := len(all.stores())
	f.cache, f.absentCache = storesCache/int64(max(stores, 1)), storesCache/int64(max(stores+f.layout.absent.stores(), 1))
	for _, i := range all {
		if err := f.prepare(i); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// next makes a later run, which may be unseen. The node has other modules to serve, so a constructor's panic is an error here.
func (f *factory) next(p *part, unseen bool) (i *instance, err error) {
	values := make(wiring.Values)
	maps.Copy(values, f.layout.absent.values)
	maps.Copy(values, f.values)
	if n, ok := wiring.Get[Node](values); ok {
		n.NewStores = nil // a later run must find the data of the one before
		wiring.Set(values, n)
	}
	err = defaultmetrics.Construct(func() error {
		i, err = f.wire(p, values, fx.RecoverFromPanics())
		return err
	})
	if err != nil {
		return nil, err
	}
	i.unseen = unseen
	return i, f.prepare(i)
}

// wire makes the app of a run. It changes values.
func (f *factory) wire(p *part, values wiring.Values, options ...fx.Option) (*instance, error) {
	i := &instance{services: f.services, name: p.owner, part: p, hooks: new(wiring.Lifecycle), metrics: f.metrics.NewRun()}
	wiring.Set[prometheus.Registerer](values, i.metrics)
	if err := f.layout.wireApp(p, values, f.log, i.hooks, fx.Options(options...), fx.Invoke(func(parts placed) { i.placed = parts })); err != nil {
		i.metrics.End()
		return nil, err
	}
	return i, nil
}

// prepare makes a wired run ready to start.
func (f *factory) prepare(i *instance) error {
	cache := f.cache
	if slices.Contains(f.layout.absent.offers, i.part) {
		cache = f.absentCache
	}
	for _, s := range i.Stores {
		s.LimitCache(cache)
		i.probes = append(i.probes, &probe{store: s})
	}
	if i.part != nil && !i.unseen {
		f.board.Set(i.name, Starting)
	}
	return i.register()
}
