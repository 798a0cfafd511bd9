package livemap

import (
	"maps"
	"sync"
	"time"

	"holon/cluster"
)

// roster remembers the modules that the cluster has had since this node started, also while nobody looks at the map.
type roster struct {
	mu sync.Mutex
	// ended is when each module lost its last instance, zero while it has one.
	ended map[string]time.Time
}

// note takes a new view of the cluster.
func (r *roster) note(v *cluster.View, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := make(map[string]time.Time, len(r.ended))
	for module, since := range r.ended {
		if next[module] = since; since.IsZero() {
			next[module] = now
		}
	}
	for _, n := range v.Nodes {
		for _, m := range n.Modules {
			next[m.Name] = time.Time{}
		}
	}
	r.ended = next
}

// had returns those modules, each with the time since which it runs nowhere.
func (r *roster) had() map[string]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.ended)
}
