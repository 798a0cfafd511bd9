package core

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"holon/modules/registry"
	"holon/modules/registry/internal/catalog"
	"holon/modules/registry/internal/lease"
	"holon/transport/runtime/peers/rendezvous"
)

// moduleInstanceMirror copies the instances of holon modules from the cluster's state into the service catalog. It also keeps the list
// of registry nodes.
type moduleInstanceMirror struct {
	node    string
	view    View
	catalog *catalog.Catalog

	// mu serializes refreshes and guards modules. It is locked before the catalog's lock.
	mu sync.Mutex
	// modules has the instances that the last refresh put into the catalog.
	modules map[string][]registry.Instance
	// registryNodes has the names of all registry nodes, including this one.
	registryNodes atomic.Pointer[[]string]
}

// isHealthCheckedHere reports whether this node runs the health check of an instance. All nodes compute the same assignment by
// rendezvous hashing.
func (m *moduleInstanceMirror) isHealthCheckedHere(k lease.Key) bool {
	return rendezvous.Owner(k.Service, k.ID, *m.registryNodes.Load()) == m.node
}

// run copies the modules' instances into the catalog whenever the cluster changes, until ctx ends.
func (m *moduleInstanceMirror) run(ctx context.Context) {
	changed, stop := m.view.Watch()
	defer stop()
	for {
		m.refresh() // The first refresh covers changes from before Watch was called.
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// refresh copies the current instances of all modules into the catalog. Core.List, Core.Get and Core.Graph call it first, so that they
// never report an outdated state of this node's own modules.
func (m *moduleInstanceMirror) refresh() {
	m.mu.Lock()
	defer m.mu.Unlock()
	current := m.view.Services()
	for name, instances := range m.modules {
		for _, i := range instances {
			if !slices.ContainsFunc(current[name], func(n registry.Instance) bool { return n.ID == i.ID }) {
				m.catalog.Set(name, i.ID, nil)
			}
		}
	}
	for name, instances := range current {
		for _, i := range instances {
			m.catalog.Set(name, i.ID, &i)
		}
	}
	m.modules = current
	registries := []string{m.node}
	for _, p := range m.view.Peers() {
		registries = append(registries, p.Node)
	}
	m.registryNodes.Store(&registries)
}
