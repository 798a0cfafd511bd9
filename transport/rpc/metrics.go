package rpc

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/trust"
)

// The place of a call: one that stayed in this process, and one that went to another node.
const (
	placeLocal  = "local"
	placeRemote = "remote"
)

// metrics are the families; their children are bound once per caller and method because a look-up by label costs
// more than the call itself.
type metrics struct {
	duration *timings
	failures *prometheus.CounterVec
	panics   *prometheus.CounterVec
	// principals are by how they were proved; refused is for those that were not.
	principals *prometheus.CounterVec
}

const refused = "refused"

func newMetrics(r prometheus.Registerer) (*metrics, error) {
	m := &metrics{
		duration: newTimings(),
		failures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holon_call_failures_total",
			Help: "Calls between modules that ended in an error, by caller, method, place and code.",
		}, []string{"caller", "method", "place", "code"}),
		panics: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holon_call_panics_total",
			Help: "Panics of handlers that the call's guard caught, by method.",
		}, []string{"method"}),
		principals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holon_call_principals_total",
			Help: "Calls for a user from nodes without a gateway, by whether a gateway has signed for whom (signed, unsigned, refused).",
		}, []string{"proof"}),
	}
	for _, proof := range []string{trust.Signed, trust.Unsigned, refused} { // each is there from the beginning: who watches sees the first
		m.principals.WithLabelValues(proof)
	}
	for _, c := range []prometheus.Collector{m.duration, m.failures, m.panics, m.principals} {
		if err := r.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// callMetrics are the children of one caller and method. Failures are looked up when they happen: they are rare and
// their series should not exist before.
type callMetrics struct {
	*timing

	failures *prometheus.CounterVec
}

func (m *metrics) bind(caller contract.Caller, method, place string) callMetrics {
	return callMetrics{
		timing:   m.duration.bind(caller, method, place),
		failures: m.failures.MustCurryWith(prometheus.Labels{"caller": string(caller), "method": method, "place": place}),
	}
}

func (m *callMetrics) failed(code status.Code) {
	if code.HTTP() >= http.StatusInternalServerError {
		m.broken.Add(1)
	}
	m.failures.WithLabelValues(code.String()).Inc()
}
