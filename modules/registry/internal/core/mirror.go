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

	mu         sync.Mutex
	modules    map[string][]registry.Instance
	registries atomic.Pointer[[]string]
}

// mine reports whether this node checks an instance.
func (m *viewMirror) mine(k lease.Key) bool {
	return rendezvous.Owner(k.Service, k.ID, *m.registries.Load()) == m.node
}

// follow keeps the catalogue as gossip has the modules.
func (m *viewMirror) follow(ctx context.Context) {
	turned, stop := m.view.Watch()
	defer stop()
	for {
		m.refresh() // the first time for what turned before anybody watched
		select {
		case <-ctx.Done():
			return
		case <-turned:
		}
	}
}

// refresh takes over what the view says of modules, and who the registry nodes are. Whoever reads has it done before: what this
// node knows of itself should not be old.
func (m *viewMirror) refresh() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.view.Services()
	for name, instances := range m.modules {
		for _, i := range instances {
			if !slices.ContainsFunc(now[name], func(n registry.Instance) bool { return n.ID == i.ID }) {
				m.catalog.Set(name, i.ID, nil)
			}
		}
	}
	for name, instances := range now {
		for _, i := range instances {
			m.catalog.Set(name, i.ID, &i)
		}
	}
	m.modules = now
	registries := []string{m.node}
	for _, p := range m.view.Peers() {
		registries = append(registries, p.Node)
	}
	m.registries.Store(&registries)
}
