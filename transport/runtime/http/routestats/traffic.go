package routestats

import (
	"math"
	"sync/atomic"
	"time"

	dto "github.com/prometheus/client_model/go"
)

// Traffic has the statistics of one route and method since the node started.
type Traffic struct {
	Method string `json:"method"`
	// Route is the pattern of a module's route, or the name of a proxy route.
	Route    string `json:"route"`
	Requests uint64 `json:"requests"`
	// PerSecond is the request rate over about the last minute.
	PerSecond float64 `json:"per_second"`
	// Errors counts the responses with a status of 500 or more.
	Errors   uint64 `json:"errors"`
	InFlight int    `json:"in_flight"`
	// P50 and P99 are the median and the 99th percentile of the duration in milliseconds, estimated from the histogram.
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
}

// Traffic returns the statistics of each route that has had a request, sorted by route and method.
func (t *Table) Traffic() []Traffic {
	out := []Traffic{}
	now := time.Now()
	for _, m := range t.sortedRoutes() {
		var h, g dto.Metric
		if m.durations.Write(&h) != nil || m.inFlight.Write(&g) != nil {
			continue // Write does not fail for these metrics
		}
		n := h.GetHistogram().GetSampleCount()
		inFlight := int(g.GetGauge().GetValue())
		if n == 0 && inFlight == 0 {
			continue
		}
		out = append(out, Traffic{
			Method: m.key.method, Route: m.key.route, Requests: n, PerSecond: m.recent.rate(t.createdAt, now), Errors: m.errors.Load(),
			InFlight: inFlight, P50: quantile(h.GetHistogram(), .5), P99: quantile(h.GetHistogram(), .99),
		})
	}
	return out
}

// Count has the totals of one route since the node started: its requests, those with a status of 500 or more, and the sum of all
// durations.
type Count struct {
	Route            string
	Requests, Errors uint64
	Took             time.Duration
	// ProxyRoute is the name of the proxy route that has served the requests. It is empty for a route that a module declares.
	ProxyRoute string
}

// Counts returns the totals of each route that has completed a request, summed over its methods. It is cheap enough to be called every
// second.
func (t *Table) Counts() []Count {
	var out []Count
	for _, m := range t.sortedRoutes() {
		requests := m.requests.Load()
		if requests == 0 {
			continue
		}
		if len(out) == 0 || out[len(out)-1].Route != m.key.route || out[len(out)-1].ProxyRoute != m.key.proxyRoute {
			out = append(out, Count{Route: m.key.route, ProxyRoute: m.key.proxyRoute})
		}
		sum := &out[len(out)-1]
		sum.Requests, sum.Errors, sum.Took = sum.Requests+requests, sum.Errors+m.errors.Load(), sum.Took+time.Duration(m.totalNanos.Load())
	}
	return out
}

// quantile estimates a quantile from a histogram's buckets as Prometheus does, in milliseconds. If the quantile lies beyond the last
// bucket, the result is that bucket's upper bound.
func quantile(h *dto.Histogram, q float64) float64 {
	if h.GetSampleCount() == 0 {
		return 0
	}
	rank := q * float64(h.GetSampleCount())
	var below, from float64
	for _, b := range h.GetBucket() {
		count, to := float64(b.GetCumulativeCount()), b.GetUpperBound()
		if count >= rank && count > below {
			return math.Round(1e5*(from+(to-from)*(rank-below)/(count-below))) / 100
		}
		below, from = count, to
	}
	return from * 1000
}

// recentRateCounter counts the events of the current and the previous minute, without a lock.
type recentRateCounter struct{ minute, current, previous atomic.Int64 }

const secondsPerMinute = int64(time.Minute / time.Second)

// add counts one event. If two goroutines see the minute change at the same time, a count may be lost, which is acceptable.
func (r *recentRateCounter) add(at time.Time) {
	r.advanceToMinute(at.Unix() / secondsPerMinute)
	r.current.Add(1)
}

// advanceToMinute starts a new count if the minute has changed. minute is the current time in minutes since the Unix epoch.
func (r *recentRateCounter) advanceToMinute(minute int64) {
	switch was := r.minute.Load(); {
	case was == minute || !r.minute.CompareAndSwap(was, minute):
	case was == minute-1:
		r.previous.Store(r.current.Swap(0))
	default:
		r.current.Store(0)
		r.previous.Store(0)
	}
}

// rate returns the events per second over the last 60 seconds, or since countingSince if that is later. It adds to the current minute's
// count a proportional part of the previous minute's.
func (r *recentRateCounter) rate(countingSince, at time.Time) float64 {
	r.advanceToMinute(at.Unix() / secondsPerMinute)
	window, thisMinute := min(at.Sub(countingSince), time.Minute), at.Sub(at.Truncate(time.Minute))
	count := float64(r.current.Load())
	if window > thisMinute {
		countedInPreviousMinute := min(at.Sub(countingSince)-thisMinute, time.Minute)
		count += float64(r.previous.Load()) * float64(window-thisMinute) / float64(countedInPreviousMinute)
	}
	return math.Round(100*count/max(window.Seconds(), 1)) / 100
}
