package inlets

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"holon/modules/broker"
	"holon/transport/runtime/wake"
)

// Hub holds the connection states and message counters of a node's inlets. An inlet is a broker or webhook from which a module
// receives messages. The Hub keeps this data when a module restarts.
type Hub struct {
	// inlets are sorted by name.
	inlets   []*inlet
	draining atomic.Bool
	// localModules lists the modules that this node is meant to run. InletStates and the metrics report only on these modules. If the
	// list is nil, they report on all modules.
	localModules atomic.Pointer[[]string]
	// drainingChanged wakes the goroutines that read from brokers when the node starts or stops draining.
	drainingChanged wake.Signal
}

// NewHub returns a hub for the brokers and webhooks from which the modules receive messages, and registers its metrics.
func NewHub(configured []broker.Inlet, metrics prometheus.Registerer) (*Hub, error) {
	h := new(Hub)
	for _, c := range configured {
		in := &inlet{Inlet: c}
		in.setState(statePaused, reasonNotRunning)
		h.inlets = append(h.inlets, in)
	}
	slices.SortFunc(h.inlets, func(a, b *inlet) int { return strings.Compare(a.Name, b.Name) })
	if err := metrics.Register(metricsCollector{h}); err != nil {
		return nil, fmt.Errorf("register the metrics of inlets: %w", err)
	}
	return h, nil
}

// SetLocalModules sets which modules this node is meant to run. InletStates and the metrics then report only on these modules.
func (h *Hub) SetLocalModules(moduleNames []string) { h.localModules.Store(&moduleNames) }

func (h *Hub) inletsOfLocalModules() []*inlet {
	placed := h.localModules.Load()
	return slices.DeleteFunc(slices.Clone(h.inlets), func(in *inlet) bool { return placed != nil && !slices.Contains(*placed, in.Module) })
}

// SetDraining pauses the reading from brokers while the node drains, and resumes it if draining is false. Webhook requests are still
// accepted, like all other requests to a draining node.
func (h *Hub) SetDraining(draining bool) {
	h.draining.Store(draining)
	h.drainingChanged.Send()
}

// refusalReporter returns the function with which a gateway counts and logs the requests to a webhook that have failed. It leaves out
// wrong signatures, which the module reports.
func (h *Hub) refusalReporter(name string, log *slog.Logger) func(ctx context.Context, httpStatus int) {
	in := h.inlets[slices.IndexFunc(h.inlets, func(in *inlet) bool { return in.Name == name })]
	warning := rate.Sometimes{Interval: time.Minute}
	return func(ctx context.Context, httpStatus int) {
		if httpStatus >= http.StatusBadRequest && httpStatus != http.StatusUnauthorized {
			total := in.refused.Add(1)
			warning.Do(func() {
				log.WarnContext(ctx, "a webhook was refused, and may be lost unless its sender repeats it", "inlet", name, "status", httpStatus,
					"refused_so_far", total, "hint", "see holon requests; after 413, raise inlets."+name+".max_bytes")
			})
		}
	}
}

// InletStates returns the state of each broker or webhook that feeds a module of this node, sorted by name.
func (h *Hub) InletStates() (states []State) {
	for _, in := range h.inletsOfLocalModules() {
		states = append(states, in.state())
	}
	return states
}

var (
	messagesDesc = prometheus.NewDesc("holon_inlet_messages_total",
		"Messages that an inlet has got on this node, by result (stored, repeated, parked, ignored, unverified, refused).", []string{"inlet", "result"}, nil)
	failingDesc = prometheus.NewDesc("holon_inlet_failing",
		"1 while an inlet on this node cannot read from its broker or cannot store messages, else 0.", []string{"inlet"}, nil)
)

// metricsCollector exports the states and counters of a hub's inlets as Prometheus metrics.
type metricsCollector struct{ hub *Hub }

// Describe sends the descriptors of the metrics about incoming messages to Prometheus.
func (metricsCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- messagesDesc
	ch <- failingDesc
}

// Collect sends the current state and the message counters of each broker or webhook to Prometheus.
func (c metricsCollector) Collect(ch chan<- prometheus.Metric) {
	for _, in := range c.hub.inlets {
		if in.Hook != nil { // a gateway counts these, wherever the module runs
			ch <- prometheus.MustNewConstMetric(messagesDesc, prometheus.CounterValue, float64(in.refused.Load()), in.Name, "refused")
		}
	}
	for _, in := range c.hub.inletsOfLocalModules() {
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
