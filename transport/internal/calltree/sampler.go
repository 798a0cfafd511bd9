// Package calltree helps packages rpc, web and adapter to record the calls of a request as a contract.Tree, for the meter.
//
//   - A [Sampler] decides which requests of a route are measured.
//   - [OriginOf] finds the source line and the goroutine of a measured call.
//   - A [Recorder] collects the calls of a handler and encodes them as a report, which [ApplyReport] reads on the caller's node.
//
// The package is holon's machinery. docs/design/calls.md describes the design.
package calltree

import (
	"sync/atomic"
	"time"
)

// Rate says how many requests each route measures.
type Rate struct {
	// A route measures Burst requests in a row, and then one in each Interval.
	Burst    int64
	Interval time.Duration
	// PerCall is the request time that a route must accumulate for each measured call. Measuring a call costs up to 15 µs, which is
	// under 1 % of 2 ms.
	PerCall time.Duration
}

// Sampling is the rate of all routes. Only benchmarks change it, while no request runs. It is not in an export_test.go, because Go
// would then compile every package between this one and the gateway a second time for the tests.
var Sampling = Rate{Burst: 64, Interval: 50 * time.Millisecond, PerCall: 2 * time.Millisecond}

// maxSkipDuration limits how long requests are skipped after a measured one, so that the meter shows every request that is sent by
// hand.
const maxSkipDuration = time.Second

// epoch makes the sampler use the monotonic clock.
var epoch = time.Now()

// Sampler chooses which requests of one route are measured. It is a token bucket built on atomics, because a rate.Limiter would make
// every request of the route take a lock.
type Sampler struct {
	// fullAt is when the bucket will be full again, in nanoseconds since epoch. It is 0 before the first request.
	fullAt atomic.Int64
	// measured counts the measured requests. The next toSkip requests are not measured, unless they begin after resumeAt.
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
		if fullAt += int64(Sampling.Interval); fullAt-at > Sampling.Burst*int64(Sampling.Interval) {
			return false
		}
		if s.fullAt.CompareAndSwap(oldFullAt, fullAt) {
			return true
		}
	}
}

// Charge accounts for the cost of a measured request. After the route's first burst, it skips enough requests to add up to
// Rate.PerCall for each call. So a fast route measures few of its requests, and a slow route measures all.
func (s *Sampler) Charge(began time.Time, took time.Duration, calls int) {
	if s.measured.Add(1) >= Sampling.Burst {
		s.resumeAt.Store(int64(began.Sub(epoch) + maxSkipDuration))
		s.toSkip.Store(int64(time.Duration(calls) * Sampling.PerCall / max(took, 1)))
	}
}
