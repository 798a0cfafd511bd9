// Package runmetrics removes a module's metrics from the node's registry when the module's run ends, so that the next run can register them
// again.
//
// A node has one [CollectorTracker], and each run of a module registers its collectors through a [ModuleRegisterer].
package runmetrics

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// CollectorTracker tracks which module has registered which Prometheus collectors in the node's registry, so that they can be removed
// when the module stops.
type CollectorTracker struct {
	registry prometheus.Registerer

	mu sync.Mutex
	// refCounts counts the running modules that use each collector, keyed by collectorID. Several modules can share a collector by
	// handling prometheus.AlreadyRegisteredError.
	refCounts map[string]int
	// unchecked holds each running module's unchecked collectors, which is Prometheus's term for collectors whose Describe sends
	// nothing. A registry cannot unregister such collectors, so the CollectorTracker collects their metrics itself.
	unchecked map[*ModuleRegisterer][]prometheus.Collector
}

// New returns a tracker for the collectors that modules add to registry. The tracker registers itself as a collector too. It exports
// the metrics of collectors without descriptors, because a registry cannot unregister those.
func New(registry prometheus.Registerer) (*CollectorTracker, error) {
	n := &CollectorTracker{registry: registry, refCounts: make(map[string]int), unchecked: make(map[*ModuleRegisterer][]prometheus.Collector)}
	return n, registry.Register(n)
}

// Describe deliberately sends no descriptors. The Prometheus registry then accepts any metrics from Collect.
func (*CollectorTracker) Describe(chan<- *prometheus.Desc) {}

// Collect sends the metrics of the modules' collectors that have no descriptors, which Prometheus calls unchecked collectors.
func (n *CollectorTracker) Collect(ch chan<- prometheus.Metric) {
	n.mu.Lock()
	collectors := slices.Concat(slices.Collect(maps.Values(n.unchecked))...)
	n.mu.Unlock()
	for _, c := range collectors {
		c.Collect(ch)
	}
}

// ModuleRegisterer is the prometheus.Registerer of one module, from the module's start to its stop. It remembers the module's
// collectors, so that UnregisterAll can remove them. CollectorTracker.mu guards its fields.
type ModuleRegisterer struct {
	node    *CollectorTracker
	checked map[string]prometheus.Collector
	ended   bool
}

// NewModuleRegisterer returns the registerer for a module that is about to start.
func (n *CollectorTracker) NewModuleRegisterer() *ModuleRegisterer {
	return &ModuleRegisterer{node: n, checked: make(map[string]prometheus.Collector)}
}

// Register adds a collector to the node's metrics until the module stops. If the module has already stopped, Register ignores the
// collector and returns nil.
func (r *ModuleRegisterer) Register(c prometheus.Collector) error {
	id, n := collectorID(c), r.node
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case r.ended:
		return nil
	case id == "":
		n.unchecked[r] = append(n.unchecked[r], c)
		return nil
	}
	err := n.registry.Register(c)
	_, exists := errors.AsType[prometheus.AlreadyRegisteredError](err)
	if r.checked[id] == nil && (err == nil || exists && n.refCounts[id] > 0) {
		r.checked[id] = c
		n.refCounts[id]++
	}
	return err
}

// MustRegister is like Register, but panics on an error.
func (r *ModuleRegisterer) MustRegister(collectors ...prometheus.Collector) {
	for _, c := range collectors {
		if err := r.Register(c); err != nil {
			panic(err)
		}
	}
}

// Unregister removes a collector, and reports whether it was registered through r. It cannot remove an unchecked collector, whose
// Describe sends nothing.
func (r *ModuleRegisterer) Unregister(c prometheus.Collector) bool {
	id := collectorID(c)
	r.node.mu.Lock()
	defer r.node.mu.Unlock()
	return r.releaseCollector(id)
}

// Gather gathers the node's whole registry. It exists for modules that type-assert their Registerer to prometheus.Gatherer.
func (r *ModuleRegisterer) Gather() ([]*dto.MetricFamily, error) {
	if g, ok := r.node.registry.(prometheus.Gatherer); ok {
		return g.Gather()
	}
	return nil, errors.New("the node's prometheus.Registerer is not a Gatherer")
}

// UnregisterAll removes all collectors that were registered through r. Call it when the module stops. A second call does nothing.
func (r *ModuleRegisterer) UnregisterAll() {
	n := r.node
	n.mu.Lock()
	defer n.mu.Unlock()
	for id := range r.checked {
		r.releaseCollector(id)
	}
	r.ended = true
	delete(n.unchecked, r)
}

// releaseCollector records that this module no longer uses a collector. It unregisters the collector if no other module uses it. It
// returns false if this module had not registered the collector. The caller holds CollectorTracker.mu.
func (r *ModuleRegisterer) releaseCollector(id string) bool {
	c, n := r.checked[id], r.node
	if c == nil {
		return false
	}
	delete(r.checked, id)
	if n.refCounts[id]--; n.refCounts[id] == 0 {
		delete(n.refCounts, id)
		n.registry.Unregister(c)
	}
	return true
}

// collectorID identifies a collector by its descriptors, as a Prometheus registry does. It returns "" for a collector without
// descriptors.
func collectorID(c prometheus.Collector) string {
	descs := make(chan *prometheus.Desc, 16)
	go func() {
		defer close(descs)
		c.Describe(descs)
	}()
	var descriptions []string
	for d := range descs {
		descriptions = append(descriptions, d.String())
	}
	slices.Sort(descriptions)
	return strings.Join(slices.Compact(descriptions), "\n")
}
