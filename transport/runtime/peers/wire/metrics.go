package wire

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/capacity"
	"holon/transport/runtime/wake"
)

// Metrics holds the metrics and the log throttle that all connections of a node share, both dialed and accepted.
type Metrics struct {
	bytesIn, bytesOut prometheus.Counter
	// These gauges count the calls in flight and the open connections.
	outgoingCalls, incomingCalls, dialedConns, acceptedConns atomic.Int64
	panics                                                   prometheus.Counter
	refused                                                  *prometheus.CounterVec
	logThrottle                                              *wake.LogThrottle[logThrottleKey]
	// server is the node's Server, or nil until NewServer is called.
	server atomic.Pointer[Server]
}

// NewMetrics creates the metrics and registers them with r.
func NewMetrics(r prometheus.Registerer) (*Metrics, error) {
	m := &Metrics{
		panics: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "holon_wire_panics_total", Help: "Panics that left a handler of calls from other nodes."}),
		refused: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holon_wire_refused_total", Help: "Connections ended or not taken, and calls not taken, by reason.",
		}, []string{"reason"}),
		logThrottle: &wake.LogThrottle[logThrottleKey]{Interval: wake.Backoff{Min: logInterval, Max: logInterval}, MaxKeys: maxLogKeys},
	}
	bytes := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holon_wire_bytes_total", Help: "Bytes on connections between nodes, by direction (in, out).",
	}, []string{"direction"})
	for _, reason := range allReasons { // export each series as 0, so that monitoring notices the first increase
		m.refused.WithLabelValues(reason)
	}
	m.bytesIn, m.bytesOut = bytes.WithLabelValues("in"), bytes.WithLabelValues("out")
	gauge := func(name, help, side string, v *atomic.Int64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: name, Help: help, ConstLabels: prometheus.Labels{"side": side},
		}, func() float64 { return float64(v.Load()) })
	}
	const calls = "Calls between nodes in flight, by side (caller, owner)."
	const conns = "Connections between nodes that are open, by side (caller, owner)."
	for _, c := range []prometheus.Collector{
		bytes, m.panics, m.refused, capacity.Collector(m.capacityUses),
		gauge("holon_wire_calls_in_flight", calls, "caller", &m.outgoingCalls),
		gauge("holon_wire_calls_in_flight", calls, "owner", &m.incomingCalls),
		gauge("holon_wire_connections", conns, "caller", &m.dialedConns),
		gauge("holon_wire_connections", conns, "owner", &m.acceptedConns),
	} {
		if err := r.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func (m *Metrics) countRefusal(reason string) { m.refused.WithLabelValues(reason).Inc() }

// capacityUses reports how much of each limit the server uses. For Limits.Calls, which applies to each connection separately, it
// reports the busiest connection.
func (m *Metrics) capacityUses() []capacity.Use {
	s := m.server.Load()
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := 0
	for p := range s.peers {
		calls = max(calls, int(p.inFlight.Load()))
	}
	limits := s.params.Limits
	return []capacity.Use{
		{Resource: "calls", Used: calls, Limit: limits.Calls},
		{Resource: "call_bytes", Used: int(s.exec.heldBytes.Load()), Limit: int(limits.Held)},
		{Resource: "node_connections", Used: len(s.conns), Limit: limits.Connections},
	}
}

const (
	// logInterval is the minimum time between two log lines for the same peer and reason.
	logInterval = time.Minute
	// maxLogKeys bounds the memory of the log throttle. Further peers share one log line per interval, but are all counted in the
	// metric.
	maxLogKeys = 1024
)

// logThrottleKey identifies a repeated log message, so that it can be rate-limited. For the message about a reply that is too large,
// peer holds the method's name instead.
type logThrottleKey struct{ peer, reason string }

// reportRefusal counts the error that has ended or refused a connection, and logs it subject to the throttle. It ignores a normal end.
func (m *Metrics) reportRefusal(log *slog.Logger, peer string, err error) {
	reason := refusalReason(err)
	if reason == "" {
		return
	}
	if _, ok := m.logThrottle.Allow(logThrottleKey{peer, reason}); ok {
		attrs := []any{"peer", peer, "reason", reason, "err", err}
		if reason == reasonUnproved {
			attrs = append(attrs, "audit", "refusal")
		}
		log.Warn("connection between nodes refused or ended", attrs...)
	}
	m.countRefusal(reason)
}
