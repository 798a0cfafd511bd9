package routestats

import (
	"math"
	"sync/atomic"
	"time"

	dto "github.com/prometheus/client_model/go"
)

// Traffic is what a route has served of one method since the node started. Routes that nobody asked for are not there.
type Traffic struct {
	Method string `json:"method"`
	// Route is the pattern of a module's route, or the name of a route to somewhere outside.
	Route    string `json:"route"`
	Requests uint64 `json:"requests"`
	// PerSecond is how many there were of late, about a minute.
	PerSecond float64 `json:"per_second"`
	// Errors are the answers from 500 on.
	Errors   uint64 `json:"errors"`
	InFlight int    `json:"in_flight"`
	// P50 and P99 are times in milliseconds that half and 99 of 100 requests stayed under, as far as the histogram can tell.
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
}

// Traffic returns what each route has served, by route and method.
func (t *Table) Traffic() []Traffic {
	out := []Traffic{}
	now := time.Now()
	for _, m := range t.sortedRoutes() {
		var h, g dto.Metric
		if m.durations.Write(&h) != nil || m.inFlight.Write(&g) != nil {
			continue // they never fail
		}
		n := h.GetHistogram().GetSampleCount()
		inFlight := int(g.GetGauge().GetValue())
		if n == 0 && inFlight == 0 {
			continue
		}
		out = append(out, Traffic{
			Method: m.key.method, Route: m.key.route, Requests: n, PerSecond: m.recent.rate(now), Errors: m.errors.Load(),
			InFlight: inFlight, P50: quantile(h.GetHistogram(), .5), P99: quantile(h.GetHistogram(), .99),
		})
	}
	return out
}

// Count is how many requests a route has answered since the node started, those with a status from 500 on, and how long all took together.
type Count struct {
	Route            string
	Requests, Errors uint64
	Took             time.Duration
}

// Counts returns those of the routes that were asked for, each of all its methods. It is made to be asked every second.
func (t *Table) Counts() []Count {
	var out []Count
	for _, m := range t.sortedRoutes() {
		requests := m.requests.Load()
		if requests == 0 {
			continue
		}
		if len(out) == 0 || out[len(out)-1].Route != m.key.route {
			out = append(out, Count{Route: m.key.route})
		}
		sum := &out[len(out)-1]
		sum.Requests, sum.Errors, sum.Took = sum.Requests+requests, sum.Errors+m.errors.Load(), sum.Took+time.Duration(m.totalNanos.Load())
	}
	return out
}

// quantile reads a quantile from a histogram's buckets as Prometheus does, in milliseconds. Beyond the last bucket it is that
// one's bound.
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

// recentRate counts what happened in this minute and the one before.
type recentRate struct{ minute, current, previous atomic.Int64 }

const secondsPerMinute = int64(time.Minute / time.Second)

// add counts one. Where two see the minute turn at once, one count in a minute may be lost, which nobody minds.
func (r *recentRate) add(at time.Time) {
	r.advance(at.Unix() / secondsPerMinute)
	r.current.Add(1)
}

func (r *recentRate) advance(to int64) {
	switch was := r.minute.Load(); {
	case was == to || !r.minute.CompareAndSwap(was, to):
	case was == to-1:
		r.previous.Store(r.current.Swap(0))
	default:
		r.current.Store(0)
		r.previous.Store(0)
	}
}

// rate is per second: this minute, and as much of the one before as is missing.
func (r *recentRate) rate(at time.Time) float64 {
	r.advance(at.Unix() / secondsPerMinute)
	secondsLeft := float64(secondsPerMinute - at.Unix()%secondsPerMinute)
	return math.Round(100*(float64(r.current.Load())+float64(r.previous.Load())*secondsLeft/float64(secondsPerMinute))/float64(secondsPerMinute)) / 100
}
