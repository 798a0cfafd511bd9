// Package runmetrics removes the metrics of a module's run from the node's registry when the run ends, so that the next run can register
// them again.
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

// Node has the collectors of all runs of a node.
type Node struct {
	registry prometheus.Registerer

	mu sync.Mutex
	// refCounts counts the runs that have a collector, by its id. Runs share one through prometheus.AlreadyRegisteredError.
	refCounts map[string]int
	// unchecked has the collectors that describe nothing.
	unchecked map[*Run][]prometheus.Collector
}

// New registers one collector, for those that a registry cannot unregister: the ones that describe nothing.
func New(registry prometheus.Registerer) (*Node, error) {
	n := &Node{registry: registry, refCounts: make(map[string]int), unchecked: make(map[*Run][]prometheus.Collector)}
	return n, registry.Register(n)
}

// Describe sends nothing, like the collectors that n stands for.
func (*Node) Describe(chan<- *prometheus.Desc) {}

// Collect asks the collectors that describe nothing.
func (n *Node) Collect(ch chan<- prometheus.Metric) {
	n.mu.Lock()
	collectors := slices.Concat(slices.Collect(maps.Values(n.unchecked))...)
	n.mu.Unlock()
	for _, c := range collectors {
		c.Collect(ch)
	}
}

// Run is the prometheus.Registerer of one run. Node.mu guards its fields.
type Run struct {
	node    *Node
	checked map[string]prometheus.Collector
	ended   bool
}

// NewRun returns the registerer of a new run.
func (n *Node) NewRun() *Run { return &Run{node: n, checked: make(map[string]prometheus.Collector)} }

// Register adds a collector until the run ends. What a run registers after its end is not exported.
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

// MustRegister panics where Register fails.
func (r *Run) MustRegister(collectors ...prometheus.Collector) {
	for _, c := range collectors {
		if err := r.Register(c); err != nil {
			panic(err)
		}
	}
}

// Unregister removes a collector of this run, and reports whether it was one.
func (r *Run) Unregister(c prometheus.Collector) bool {
	id := collectorID(c)
	r.node.mu.Lock()
	defer r.node.mu.Unlock()
	return r.release(id)
}

// Gather is that of the node's registry, for modules that assert prometheus.Gatherer on their Registerer.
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

// collectorID identifies a collector as a registry does, by what it describes.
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
