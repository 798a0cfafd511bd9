package calltree

import (
	"sync/atomic"
	"time"
)

// Rate says how many requests of a route are sampled. For a sampled request, the tree of its calls to modules is recorded.
type Rate struct {
	// Burst is how many requests of a route may be sampled in a row. After that, one request is sampled in each Interval.
	Burst    int64
	Interval time.Duration
	// PerCall limits the overhead of sampling: a route records about one call to a module per PerCall of request time. Recording a
	// call costs up to 15 µs, which is under 1 % of 2 ms.
	PerCall time.Duration
}

// Sampling is the sampling rate of all routes. Only benchmarks change it, while no request runs.
//
// It is exported here rather than in an export_test.go. Such a file would make the tests compile every package between this package
// and the gateway a second time.
var Sampling = Rate{Burst: 64, Interval: 50 * time.Millisecond, PerCall: 2 * time.Millisecond}

// maxSkipDuration limits the pause in sampling after a sampled request. Requests that a developer sends by hand are thus all sampled.
const maxSkipDuration = time.Second

// epoch is the zero point of the sampler's times. Durations since it use the monotonic clock.
var epoch = time.Now()

// Sampler chooses the requests of one route whose calls to modules are recorded. It is a token bucket built on atomics, because a
// rate.Limiter would make every request take a lock.
type Sampler struct {
	// fullAt is when the token bucket will be full again, in nanoseconds since the process started. It is 0 before the first request.
	fullAt atomic.Int64
	// measured counts the sampled requests. toSkip is how many further requests are not sampled. The skipping ends early at resumeAt.
	measured, toSkip, resumeAt atomic.Int64
}

// ShouldSample reports whether to sample a request, that is, to record its calls to modules. now is when the request began.
func (s *Sampler) ShouldSample(now time.Time) bool {
	at := int64(now.Sub(epoch))
	if s.toSkip.Load() > 0 && at < s.resumeAt.Load() {
		s.toSkip.Add(-1)
		return false
	}
	for {
		oldFullAt := s.fullAt.Load()
		fullAt := max(oldFullAt, at)
		if oldFullAt == 0 {
			fullAt = at
		}
		if fullAt += int64(Sampling.Interval); fullAt-at > Sampling.Burst*int64(Sampling.Interval) {
			return false
		}
		if s.fullAt.CompareAndSwap(oldFullAt, fullAt) {
			return true
		}
	}
}

// RecordCost limits the overhead of sampling, by skipping requests after a sampled request. The skipped requests should take about
// Rate.PerCall for each call that was recorded. So a fast route samples few of its requests, and a slow route samples all. Nothing is
// skipped during the route's first burst.
func (s *Sampler) RecordCost(began time.Time, took time.Duration, calls int) {
	if s.measured.Add(1) >= Sampling.Burst {
		s.resumeAt.Store(int64(began.Sub(epoch) + maxSkipDuration))
		s.toSkip.Store(int64(time.Duration(calls) * Sampling.PerCall / max(took, 1)))
	}
}
