// Package calltree has what the packages of transport share to record a contract.Tree: which requests are measured, where a call comes
// from, and how a tree crosses to another node.
package calltree

import (
	"sync/atomic"
	"time"
)

// Rate says how many requests each route measures.
type Rate struct {
	// A route measures Burst requests in a row, and then one in each Interval.
	Burst, Interval time.Duration
	// PerCall is how much of a route's time pays for one measured call. Such a call costs up to 15 µs, which is under 1 % of 2 ms.
	PerCall time.Duration
}

// Sampling is the rate of all routes. Only benchmarks change it, while no request runs. It is not in an export_test.go, because Go
// would then compile every package between this one and the gateway a second time for the tests.
var Sampling = Rate{Burst: 64, Interval: 50 * time.Millisecond, PerCall: 2 * time.Millisecond}

// maxSkipDuration limits the pause after a measured request, so that the meter sees each request that somebody sends by hand.
const maxSkipDuration = time.Second

// epoch makes the sampler use the monotonic clock.
var epoch = time.Now()

// Sampler chooses the requests of one route that are measured. It is a token bucket that refuses with atomic operations, where a
// rate.Limiter would make all requests of the route take a lock.
type Sampler struct {
	// fullAt is when the bucket is full again, counted from epoch. It is 0 before the first request.
	fullAt atomic.Int64
	// measured counts the measured requests. The next skip requests are not measured, unless they begin after resume.
	measured, toSkip, resumeAt atomic.Int64
}

// ShouldMeasure reports whether to measure a request that began at now.
func (s *Sampler) ShouldMeasure(now time.Time) bool {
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
		if fullAt += int64(Sampling.Interval); fullAt-at > int64(Sampling.Burst*Sampling.Interval) {
			return false
		}
		if s.fullAt.CompareAndSwap(oldFullAt, fullAt) {
			return true
		}
	}
}

// Charge accounts for a measured request. Once the route has had its first burst, it skips as many requests as it takes to pay for the
// calls. So a quick route measures few of its requests, and a slow one measures all.
func (s *Sampler) Charge(began time.Time, took time.Duration, calls int) {
	if s.measured.Add(1) >= int64(Sampling.Burst) {
		s.resumeAt.Store(int64(began.Sub(epoch) + maxSkipDuration))
		s.toSkip.Store(int64(time.Duration(calls) * Sampling.PerCall / max(took, 1)))
	}
}
