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
	board      *Board
	log        *slog.Logger
}

// factory makes the runs of modules.
type factory struct {
	*services
	layout *layout
	// values are what the modules take from the node's graph.
	values  wiring.Values
	metrics *runmetrics.Node
	// cache is each store's share of storesCache.
	cache int64
}

// first makes the first run of every module. Shared is what the node's graph has of them.
func (f *factory) first(shared placed) (all instances, err error) {
	parts := shared.byModule()
	made := make(map[string]*instance)
	for name, own := range parts {
		made[name] = &instance{placed: *own, services: f.services, name: name}
	}
	for _, p := range f.layout.offers {
		i := made[p.owner]
		switch {
		case i != nil && i.part != nil:
			return nil, fmt.Errorf("module %s is placed twice", p.owner)
		case p.ownApp:
			if i, err = f.wire(p); err != nil {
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
	for _, name := range wiring.Order(slices.Collect(maps.Keys(made)), f.layout.dependencies, f.layout.sources) {
		all = append(all, made[name])
	}
	f.cache = storesCache / int64(max(len(all.stores()), 1))
	for _, i := range all {
		if err := f.prepare(i); err != nil {
			return nil, err
		}
	}
	if n, ok := wiring.Get[Node](f.values); ok {
		n.NewStores = nil // a later run must find the data of the one before
		wiring.Set(f.values, n)
	}
	return all, nil
}

// next makes a later run. The node has other modules to serve, so a constructor's panic is an error here.
func (f *factory) next(p *part) (i *instance, err error) {
	err = defaultmetrics.Construct(func() error {
		i, err = f.wire(p, fx.RecoverFromPanics())
		return err
	})
	if err != nil {
		return nil, err
	}
	return i, f.prepare(i)
}

// wire makes the app of a run.
func (f *factory) wire(p *part, options ...fx.Option) (*instance, error) {
	i := &instance{services: f.services, name: p.owner, part: p, hooks: new(wiring.Lifecycle), metrics: f.metrics.Begin()}
	values := maps.Clone(f.values)
	wiring.Set[prometheus.Registerer](values, i.metrics)
	if err := f.layout.wireApp(p, values, f.log, i.hooks, fx.Options(options...), fx.Invoke(func(parts placed) { i.placed = parts })); err != nil {
		i.metrics.End()
		return nil, err
	}
	return i, nil
}

// prepare makes a wired run ready to start.
func (f *factory) prepare(i *instance) error {
	for _, s := range i.Stores {
		s.LimitCache(f.cache)
		i.probes = append(i.probes, &probe{store: s})
	}
	if i.part != nil {
		f.board.Set(i.name, Starting)
	}
	return i.register()
}
