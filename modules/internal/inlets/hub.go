// Package inlets announces messages from brokers and webhooks as events of a module.
//
// A node has one [Hub], which keeps the state and the counts of its inlets. Each run of a module has a [Run]. It reads messages from a
// broker (receiver) or gets them from a gateway (hook), turns each into an arrival (reader), and stores them with their receipts (feed).
// docs/design/events.md has the reasons.
package inlets

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/broker"
	"holon/transport/wake"
)

// Hub is the part of a node's inlets that outlives the runs of its modules.
type Hub struct {
	// inlets are sorted by name.
	inlets   []*inlet
	draining atomic.Bool
	// placedModules are the modules whose inlets are reported; nil for all.
	placedModules atomic.Pointer[[]string]
	// drainingChanged wakes the receivers when draining changes.
	drainingChanged wake.Signal
}

// NewHub takes the inlets of all modules.
func NewHub(configured []broker.Inlet, metrics prometheus.Registerer) (*Hub, error) {
	h := new(Hub)
	for _, c := range configured {
		in := &inlet{Inlet: c}
		in.setState(statePaused, reasonNotRunning)
		h.inlets = append(h.inlets, in)
	}
	slices.SortFunc(h.inlets, func(a, b *inlet) int { return strings.Compare(a.Name, b.Name) })
	if err := metrics.Register(collector{h}); err != nil {
		return nil, fmt.Errorf("register the metrics of inlets: %w", err)
	}
	return h, nil
}

// SetPlacedModules reports the inlets of these modules from now on.
func (h *Hub) SetPlacedModules(placed []string) { h.placedModules.Store(&placed) }

func (h *Hub) placedInlets() []*inlet {
	placed := h.placedModules.Load()
	return slices.DeleteFunc(slices.Clone(h.inlets), func(in *inlet) bool { return placed != nil && !slices.Contains(*placed, in.Module) })
}

// SetDraining pauses the receivers, or resumes them. Hooks go on, like all requests to a draining node.
func (h *Hub) SetDraining(on bool) {
	h.draining.Store(on)
	h.drainingChanged.Send()
}

// States describes the inlets, sorted by name.
func (h *Hub) States() (states []State) {
	for _, in := range h.placedInlets() {
		states = append(states, in.state())
	}
	return states
}

var (
	messagesDesc = prometheus.NewDesc("holon_inlet_messages_total",
		"Messages that an inlet has got on this node, by result (stored, repeated, parked, ignored, unverified).", []string{"inlet", "result"}, nil)
	failingDesc = prometheus.NewDesc("holon_inlet_failing",
		"1 while an inlet on this node cannot read from its broker or cannot store messages, else 0.", []string{"inlet"}, nil)
)

// collector reads the metrics from the states.
type collector struct{ hub *Hub }

// Describe is that of prometheus.Collector.
func (collector) Describe(ch chan<- *prometheus.Desc) {
	ch <- messagesDesc
	ch <- failingDesc
}

// Collect is that of prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	for _, in := range c.hub.placedInlets() {
		s := in.state()
		counts := map[string]int64{"stored": s.Stored, "repeated": s.Repeated, "parked": s.Parked, "ignored": s.Ignored}
		if in.Hook != nil {
			counts["unverified"] = in.unverified.Load()
		}
		for result, n := range counts {
			ch <- prometheus.MustNewConstMetric(messagesDesc, prometheus.CounterValue, float64(n), s.Name, result)
		}
		var isFailing float64
		if s.State == stateFailing {
			isFailing = 1
		}
		ch <- prometheus.MustNewConstMetric(failingDesc, prometheus.GaugeValue, isFailing, s.Name)
	}
}
