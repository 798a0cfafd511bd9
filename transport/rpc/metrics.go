package rpc

import (
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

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
	stats    *callStatsCollector
	failures *prometheus.CounterVec
	panics   *prometheus.CounterVec
	// principals are by how they were proved; refused is for those that were not.
	principals *prometheus.CounterVec
}

const proofRefused = "refused"

func newMetrics(r prometheus.Registerer) (*metrics, error) {
	m := &metrics{
		stats: newCallStatsCollector(),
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
	for _, proof := range []string{trust.Signed, trust.Unsigned, proofRefused} { // each is there from the beginning: who watches sees the first
		m.principals.WithLabelValues(proof)
	}
	for _, c := range []prometheus.Collector{m.stats, m.failures, m.panics, m.principals} {
		if err := r.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// callMetrics are the children of one caller and method. Failures are looked up when they happen: they are rare and
// their series should not exist before.
type callMetrics struct {
	*callStats

	failures *prometheus.CounterVec
}

func (m *metrics) bind(caller contract.Caller, method, place string) callMetrics {
	return callMetrics{
		callStats: m.stats.bind(caller, method, place),
		failures:  m.failures.MustCurryWith(prometheus.Labels{"caller": string(caller), "method": method, "place": place}),
	}
}

func (m *callMetrics) countFailure(code status.Code) {
	if code.HTTP() >= http.StatusInternalServerError {
		m.serverErrors.Add(1)
	}
	m.failures.WithLabelValues(code.String()).Inc()
}

// durationBuckets span a call inside the process to one at its deadline.
var durationBuckets = [...]time.Duration{
	5 * time.Microsecond, 25 * time.Microsecond, 100 * time.Microsecond, 500 * time.Microsecond, 2500 * time.Microsecond,
	10 * time.Millisecond, 50 * time.Millisecond, 250 * time.Millisecond, time.Second, 5 * time.Second, 10 * time.Second,
}

// callStats is how long the calls of one caller to one method took, in one place. It is a histogram that costs a call two atomic
// additions, half of what prometheus' own does, and can be read without an allocation.
type callStats struct {
	// begun counts the calls that have reached a handler of this process. It shares a cache line with sum and the first buckets,
	// so that cores which call at the same time pass one line between them.
	begun atomic.Int64
	sum   atomic.Int64
	// buckets count calls up to each bound, and those beyond the last one.
	buckets [len(durationBuckets) + 1]atomic.Uint64
	// serverErrors counts calls that failed, but for those that were refused for a good reason. waiting are those that wait for an instance.
	serverErrors atomic.Uint64
	waiting      atomic.Int64

	caller        contract.Caller
	method, place string
	// background calls are nobody's traffic.
	background atomic.Bool
	// The padding makes the size a multiple of 64 bytes, which the allocator aligns to a cache line.
	_ [12]byte
}

func (t *callStats) observe(d time.Duration) {
	i := 0
	for i < len(durationBuckets) && d > durationBuckets[i] {
		i++
	}
	t.buckets[i].Add(1)
	t.sum.Add(int64(d))
}

// endedCalls is how many there were.
func (t *callStats) endedCalls() (n uint64) {
	for i := range t.buckets {
		n += t.buckets[i].Load()
	}
	return n
}

// runningCalls is how many local calls have begun and not ended. The buckets count the ends, which saves each call an atomic addition.
// They are read first, so that the result is never too low.
func (t *callStats) runningCalls() int64 {
	ended := t.endedCalls()
	return t.begun.Load() - int64(ended)
}

// callStatsCollector are those of a dispatcher, as one family of metrics.
type callStatsCollector struct {
	desc *prometheus.Desc

	mu  sync.Mutex
	all []*callStats
}

func newCallStatsCollector() *callStatsCollector {
	return &callStatsCollector{desc: prometheus.NewDesc("holon_call_duration_seconds",
		"Time a call between modules took, by caller, method and place (local or remote).", []string{"caller", "method", "place"}, nil)}
}

// bind returns the timing of these three, which may be bound more than once.
func (t *callStatsCollector) bind(caller contract.Caller, method, place string) *callStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := slices.IndexFunc(t.all, func(o *callStats) bool { return o.caller == caller && o.method == method && o.place == place })
	if at >= 0 {
		return t.all[at]
	}
	entry := &callStats{caller: caller, method: method, place: place}
	t.all = append(t.all, entry)
	return entry
}

// Describe is for the registry.
func (t *callStatsCollector) Describe(ch chan<- *prometheus.Desc) { ch <- t.desc }

// Collect shows the timings that have seen a call. Every caller is bound to every method that it may call, and most pairs are never used.
func (t *callStatsCollector) Collect(ch chan<- prometheus.Metric) {
	for _, entry := range t.snapshot() {
		if entry.endedCalls() == 0 {
			continue
		}
		var n uint64
		buckets := make(map[float64]uint64, len(durationBuckets))
		for i, bound := range durationBuckets {
			n += entry.buckets[i].Load()
			buckets[bound.Seconds()] = n
		}
		n += entry.buckets[len(durationBuckets)].Load()
		ch <- prometheus.MustNewConstHistogram(t.desc, n, time.Duration(entry.sum.Load()).Seconds(), buckets,
			string(entry.caller), entry.method, entry.place)
	}
}

func (t *callStatsCollector) snapshot() []*callStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all
}
