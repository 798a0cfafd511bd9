package core

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"holon/modules/registry"
	"holon/modules/registry/internal/catalog"
	"holon/modules/registry/internal/lease"
	"holon/transport/rendezvous"
)

// viewMirror copies the view into the catalogue.
type viewMirror struct {
	node    string
	view    View
	catalog *catalog.Catalog

	mu            sync.Mutex
	modules       map[string][]registry.Instance
	registryNodes atomic.Pointer[[]string]
}

// isAssignedHere reports whether this node checks an instance.
func (m *viewMirror) isAssignedHere(k lease.Key) bool {
	return rendezvous.Owner(k.Service, k.ID, *m.registryNodes.Load()) == m.node
}

// run keeps the catalogue as gossip has the modules.
func (m *viewMirror) run(ctx context.Context) {
	changed, stop := m.view.Watch()
	defer stop()
	for {
		m.refresh() // the first time for what turned before anybody watched
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// refresh takes over what the view says of modules, and who the registry nodes are. Whoever reads has it done before: what this
// node knows of itself should not be old.
func (m *viewMirror) refresh() {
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
