// Package runmetrics removes a module's metrics from the node's registry when the module's run ends, so that the next run can register
// them again. It is part of holon's machinery.
//
// A node has one [Node], and each run of a module registers its collectors through a [Run].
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

// Node tracks the collectors that the runs of all modules have registered in one registry.
type Node struct {
	registry prometheus.Registerer

	mu sync.Mutex
	// refCounts counts the runs that use a collector, keyed by collectorID. Several runs can share a collector by handling
	// prometheus.AlreadyRegisteredError.
	refCounts map[string]int
	// unchecked holds each run's unchecked collectors, which is Prometheus's term for collectors whose Describe sends nothing. A
	// registry cannot unregister these, so the Node collects them itself.
	unchecked map[*Run][]prometheus.Collector
}

// New returns a Node for the registry. The Node registers itself there, as a stand-in for the unchecked collectors of all runs.
func New(registry prometheus.Registerer) (*Node, error) {
	n := &Node{registry: registry, refCounts: make(map[string]int), unchecked: make(map[*Run][]prometheus.Collector)}
	return n, registry.Register(n)
}

// Describe implements prometheus.Collector. It sends nothing, which makes the Node an unchecked collector.
func (*Node) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector. It collects the metrics of the runs' unchecked collectors.
func (n *Node) Collect(ch chan<- prometheus.Metric) {
	n.mu.Lock()
	collectors := slices.Concat(slices.Collect(maps.Values(n.unchecked))...)
	n.mu.Unlock()
	for _, c := range collectors {
		c.Collect(ch)
	}
}

// Run is the prometheus.Registerer of one run of a module. Node.mu guards its fields.
type Run struct {
	node    *Node
	checked map[string]prometheus.Collector
	ended   bool
}

// NewRun returns the registerer of a new run.
func (n *Node) NewRun() *Run { return &Run{node: n, checked: make(map[string]prometheus.Collector)} }

// Register registers a collector until the run ends. After End it ignores the collector and returns nil.
func (r *Run) Register(c prometheus.Collector) error {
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
func (r *Run) MustRegister(collectors ...prometheus.Collector) {
	for _, c := range collectors {
		if err := r.Register(c); err != nil {
			panic(err)
		}
	}
}

// Unregister removes a collector, and reports whether this run had registered it. It cannot remove an unchecked collector.
func (r *Run) Unregister(c prometheus.Collector) bool {
	id := collectorID(c)
	r.node.mu.Lock()
	defer r.node.mu.Unlock()
	return r.release(id)
}

// Gather gathers the node's whole registry. It exists for modules that type-assert their Registerer to prometheus.Gatherer.
func (r *Run) Gather() ([]*dto.MetricFamily, error) {
	if g, ok := r.node.registry.(prometheus.Gatherer); ok {
		return g.Gather()
	}
	return nil, errors.New("the node's prometheus.Registerer is not a Gatherer")
}

// End removes all collectors of the run. A second call does nothing.
func (r *Run) End() {
	n := r.node
	n.mu.Lock()
	defer n.mu.Unlock()
	for id := range r.checked {
		r.release(id)
	}
	r.ended = true
	delete(n.unchecked, r)
}

// release drops the run's reference to a collector, and unregisters the collector if no other run uses it. It returns false if the run
// has no such collector. The caller holds Node.mu.
func (r *Run) release(id string) bool {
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

// collectorID identifies a collector by its descriptors, as a registry does. The ID of an unchecked collector is empty.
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
