package dispatch

import (
	"cmp"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/contract"
	"holon/transport/runtime/peers/trust"
	"holon/transport/status"
)

// The values of the label "place": a call either stays in this process or goes to another node.
const (
	placeLocal  = "local"
	placeRemote = "remote"
)

// metrics holds the metric families of a dispatcher. Each caller looks up its series in advance, because a lookup by labels would cost
// more than a local call.
type metrics struct {
	stats    *callStatsCollector
	failures *prometheus.CounterVec
	panics   *prometheus.CounterVec
	// principals counts the calls from other nodes by whether their principal was signed, unsigned or refused.
	principals *prometheus.CounterVec
}

const proofRefused = "refused"

func newMetrics(r prometheus.Registerer) (*metrics, error) {
	m := &metrics{
		stats: &callStatsCollector{desc: prometheus.NewDesc("holon_call_duration_seconds",
			"Time a call between modules took, by caller, method and place (local or remote).", []string{"caller", "method", "place"}, nil)},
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
	// Export each series as 0, so that monitoring notices the first increase.
	for _, proof := range []string{trust.Signed, trust.Unsigned, proofRefused} {
		m.principals.WithLabelValues(proof)
	}
	return m, cmp.Or(r.Register(m.stats), r.Register(m.failures), r.Register(m.panics), r.Register(m.principals))
}

// callMetrics holds the series for one caller's local or remote calls to one method. The series for failures are looked up only when a
// call fails, because failures are rare and their series should not exist before.
type callMetrics struct {
	*callStats

	failures *prometheus.CounterVec
}

func (m *metrics) seriesFor(caller contract.Caller, method, localOrRemote string) callMetrics {
	return callMetrics{
		callStats: m.stats.statsFor(caller, method, localOrRemote),
		failures:  m.failures.MustCurryWith(prometheus.Labels{"caller": string(caller), "method": method, "place": localOrRemote}),
	}
}

func (m *callMetrics) countFailure(code status.Code) {
	if code.HTTP() >= http.StatusInternalServerError {
		m.serverErrors.Add(1)
	}
	m.failures.WithLabelValues(code.String()).Inc()
}

// durationBuckets are the upper bounds of the histogram. They range from a local call to one that times out.
var durationBuckets = [...]time.Duration{
	5 * time.Microsecond, 25 * time.Microsecond, 100 * time.Microsecond, 500 * time.Microsecond, 2500 * time.Microsecond,
	10 * time.Millisecond, 50 * time.Millisecond, 250 * time.Millisecond, time.Second, 5 * time.Second, 10 * time.Second,
}

// callStats holds the counters and the duration histogram for one caller's local or remote calls to one method. An observation costs
// two atomic additions, half as many as in a Prometheus histogram, and reading does not allocate.
type callStats struct {
	// begun counts the calls that have reached a local handler. It shares a cache line with sum and the first buckets, so that
	// concurrent calls contend for one line only.
	begun atomic.Int64
	sum   atomic.Int64
	// buckets counts the calls for each of durationBuckets, not cumulatively. The last element counts longer calls.
	buckets [len(durationBuckets) + 1]atomic.Uint64
	// serverErrors counts the calls that failed with a 5xx code. waiting counts the calls that are waiting for an instance.
	serverErrors atomic.Uint64
	waiting      atomic.Int64

	caller        contract.Caller
	method, place string
	// background is true if the calls are background polling (BindBackground), which Dispatcher.Traffic leaves out.
	background atomic.Bool
	// The padding makes the size a multiple of 64 bytes, which the allocator aligns to a cache line.
	_ [12]byte
}

func (s *callStats) observe(duration time.Duration) {
	i := 0
	for i < len(durationBuckets) && duration > durationBuckets[i] {
		i++
	}
	s.buckets[i].Add(1)
	s.sum.Add(int64(duration))
}

// endedCalls returns the number of finished calls, which is the sum of the histogram's buckets.
func (s *callStats) endedCalls() (n uint64) {
	for i := range s.buckets {
		n += s.buckets[i].Load()
	}
	return n
}

// runningCalls returns the number of local calls that have begun and not ended. The number of ended calls is the sum of the
// histogram's buckets, which saves each call an atomic addition. The buckets are read first, so that the result is never too low.
func (s *callStats) runningCalls() int64 {
	ended := s.endedCalls()
	return s.begun.Load() - int64(ended)
}

// callStatsCollector holds all callStats of a dispatcher, and exports them as one Prometheus histogram.
type callStatsCollector struct {
	desc *prometheus.Desc

	mu  sync.Mutex
	all []*callStats
}

// statsFor returns the statistics for one caller's calls to one method, and creates them on first use. localOrRemote says whether the calls are
// local or remote.
func (c *callStatsCollector) statsFor(caller contract.Caller, method, localOrRemote string) *callStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := slices.IndexFunc(c.all, func(o *callStats) bool { return o.caller == caller && o.method == method && o.place == localOrRemote })
	if at >= 0 {
		return c.all[at]
	}
	stats := &callStats{caller: caller, method: method, place: localOrRemote}
	c.all = append(c.all, stats)
	return stats
}

// Describe sends the description of the call duration histogram, for prometheus.Collector.
func (c *callStatsCollector) Describe(ch chan<- *prometheus.Desc) { ch <- c.desc }

// Collect exports only the series that have had a call. Every caller is bound to every method that it may call, and most of these
// pairs are never used.
func (c *callStatsCollector) Collect(ch chan<- prometheus.Metric) {
	for _, stats := range c.snapshot() {
		if stats.endedCalls() == 0 {
			continue
		}
		var n uint64
		buckets := make(map[float64]uint64, len(durationBuckets))
		for i, bound := range durationBuckets {
			n += stats.buckets[i].Load()
			buckets[bound.Seconds()] = n
		}
		n += stats.buckets[len(durationBuckets)].Load()
		ch <- prometheus.MustNewConstHistogram(c.desc, n, time.Duration(stats.sum.Load()).Seconds(), buckets,
			string(stats.caller), stats.method, stats.place)
	}
}

// snapshot returns all callStats that exist so far. The slice is only appended to, so it can be read without the lock.
func (c *callStatsCollector) snapshot() []*callStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.all
}
