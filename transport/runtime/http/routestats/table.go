// Package routestats counts, times and samples the requests of each HTTP route.
//
// A [Table] has one [Route] for each route and method. A request calls [Route.Begin] and [Route.End], which update the Prometheus
// metrics, and some requests also record their tree of calls through a [Sampling] (samples.go). The table reports the results as
// [Traffic] and [Count] (traffic.go), and as [RouteSamples].
package routestats

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Table holds the statistics of all routes of an API, and their Prometheus metric families. Routes are labelled by pattern and never
// by path, so the number of series is bounded.
type Table struct {
	requests *prometheus.CounterVec
	duration *prometheus.HistogramVec
	inFlight *prometheus.GaugeVec
	// createdAt is when the counting began.
	createdAt time.Time

	mu sync.Mutex
	// routes has the routes that have had a request. mu guards it.
	routes map[routeKey]*Route
}

// routeKey identifies a Route. method and route are the label values of its series. proxyRoute is empty for a typed route. It keeps
// the routes apart if two handlers have the same pattern.
type routeKey struct{ method, route, proxyRoute string }

// NewTable returns a table without routes.
func NewTable() *Table {
	return &Table{
		routes: make(map[routeKey]*Route), createdAt: time.Now(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holon_http_requests_total",
			Help: "Requests answered, by method, route and status; of no method and route where none took them.",
		}, []string{"method", "route", "code"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "holon_http_request_duration_seconds",
			Help:    "Time from a request's headers to the end of its answer, by method and route.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
		}, []string{"method", "route"}),
		inFlight: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "holon_http_requests_in_flight",
			Help: "Requests being answered, by method and route.",
		}, []string{"method", "route"}),
	}
}

// Collectors returns the metric families, for the caller to register.
func (t *Table) Collectors() []prometheus.Collector {
	return []prometheus.Collector{t.requests, t.duration, t.inFlight}
}

// NoRoute is the route label of a request that matches no route.
const NoRoute = "none"

// CountUnrouted counts a request that reached no route.
func (t *Table) CountUnrouted(httpStatus int) {
	t.requests.WithLabelValues(NoRoute, NoRoute, strconv.Itoa(httpStatus)).Inc()
}

// NewRoute returns the statistics of a route. usualStatus is its most common status; 0 means 200.
func (t *Table) NewRoute(method, route string, usualStatus int) *Route {
	return &Route{table: t, key: routeKey{method: method, route: route}, usualStatus: cmp.Or(usualStatus, http.StatusOK)}
}

// NewProxyRoute returns the statistics of the proxy route with the name proxyRoute. route is that name, or a pattern of the handler
// behind it.
func (t *Table) NewProxyRoute(method, route, proxyRoute string) *Route {
	return &Route{table: t, key: routeKey{method, route, proxyRoute}, usualStatus: http.StatusOK}
}

// sortedRoutes returns the routes that have had a request, sorted by route and method.
func (t *Table) sortedRoutes() []*Route {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.routes), func(x, y *Route) int {
		return cmp.Or(strings.Compare(x.key.route, y.key.route), strings.Compare(x.key.method, y.key.method), strings.Compare(x.key.proxyRoute, y.key.proxyRoute))
	})
}

// Remove deletes the series and samples of a route that no longer exists.
func (t *Table) Remove(method, route string) {
	labels := prometheus.Labels{"method": method, "route": route}
	t.requests.DeletePartialMatch(labels)
	t.duration.Delete(labels)
	t.inFlight.Delete(labels)
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.routes, func(k routeKey, _ *Route) bool { return k.method == method && k.route == route })
}

// Route holds the metrics and sampled requests of one route and method. Its Prometheus series are created at the first request. The
// counter for the route's usual status is cached, and other counters are looked up for each request.
type Route struct {
	table       *Table
	key         routeKey
	usualStatus int

	initOnce   sync.Once
	usualCount prometheus.Counter
	durations  prometheus.Histogram
	inFlight   prometheus.Gauge
	recent     recentRateCounter
	errors     atomic.Uint64
	// requests and totalNanos hold the number of requests and their total duration. The histogram has both too, but is too expensive
	// to read every second.
	requests   atomic.Uint64
	totalNanos atomic.Int64
	samples    sampleSet
}

// createSeries creates the route's series, and adds the route to its table.
func (r *Route) createSeries() {
	f, labels := r.table, prometheus.Labels{"method": r.key.method, "route": r.key.route}
	r.usualCount = f.requests.WithLabelValues(r.key.method, r.key.route, strconv.Itoa(r.usualStatus))
	r.durations, r.inFlight = f.duration.With(labels).(prometheus.Histogram), f.inFlight.With(labels)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.routes[r.key] = r
}

// Begin counts a request as in flight.
func (r *Route) Begin() {
	r.initOnce.Do(r.createSeries)
	r.inFlight.Inc()
}

// MoveRequest moves a request in flight to another route, on which End must then be called. s is the request's sampling, or nil.
func (r *Route) MoveRequest(to *Route, s *Sampling) {
	r.inFlight.Dec()
	to.Begin()
	if s != nil {
		s.samples = &to.samples
	}
}

// End counts a finished request. A code of 0 means that a panic prevented the response, and counts as 500.
func (r *Route) End(code int, start time.Time, duration time.Duration) {
	code = cmp.Or(code, http.StatusInternalServerError)
	r.inFlight.Dec()
	r.durations.Observe(float64(duration) * 1e-9)
	r.requests.Add(1)
	r.totalNanos.Add(int64(duration))
	r.recent.add(start.Add(duration))
	if code >= http.StatusInternalServerError {
		r.errors.Add(1)
	}
	if code == r.usualStatus {
		r.usualCount.Inc()
		return
	}
	r.table.requests.WithLabelValues(r.key.method, r.key.route, strconv.Itoa(code)).Inc()
}
