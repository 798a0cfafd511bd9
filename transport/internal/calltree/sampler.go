// Package calltree has what the packages of transport share to record a contract.Tree: which requests are measured, where a call comes
// from, and how a tree crosses to another node.
package calltree

import (
	"sync/atomic"
	"time"
)

// Only benchmarks change these.
var (
	// A route measures burst requests in a row, and then one in each interval.
	burst    time.Duration = 64
	interval               = 50 * time.Millisecond
	// perCall is how much of a route's time pays for one measured call. Such a call costs up to 15 µs, which is under 1 % of it.
	perCall = 2 * time.Millisecond
)

// longestPause limits the pause after a measured request, so that the meter sees each request that somebody sends by hand.
const longestPause = time.Second

// epoch makes the sampler use the monotonic clock.
var epoch = time.Now()

// Sampler chooses the requests of one route that are measured. It is a token bucket that refuses with atomic operations, where a
// rate.Limiter would make all requests of the route take a lock.
type Sampler struct {
	// full is when the bucket is full again, counted from epoch. It is 0 before the first request.
	full atomic.Int64
	// measured counts the measured requests. The next skip requests are not measured, unless they begin after resume.
	measured, skip, resume atomic.Int64
}

// Takes reports whether to measure a request that began at now.
func (s *Sampler) Takes(now time.Time) bool {
	at := int64(now.Sub(epoch))
	if s.skip.Load() > 0 && at < s.resume.Load() {
		s.skip.Add(-1)
		return false
	}
	for {
		was := s.full.Load()
		full := max(was, at)
		if was == 0 {
			full = at
		}
		if full += int64(interval); full-at > int64(burst*interval) {
			return false
		}
		if s.full.CompareAndSwap(was, full) {
			return true
		}
	}
}

// Charge accounts for a measured request. Once the route has had its first burst, it skips as many requests as it takes to pay for the
// calls. So a quick route measures few of its requests, and a slow one measures all.
func (s *Sampler) Charge(began time.Time, took time.Duration, calls int) {
	if s.measured.Add(1) >= int64(burst) {
		s.resume.Store(int64(began.Sub(epoch) + longestPause))
		s.skip.Store(int64(time.Duration(calls) * perCall / max(took, 1)))
	}
}
