// Package calltree has what the packages of transport share to record a contract.Tree: which requests are measured, where a call comes
// from, and how a tree crosses to another node.
package calltree

import (
	"sync/atomic"
	"time"
)

// A route measures burst requests in a row, and then one in each interval. Only benchmarks change them.
var (
	burst    time.Duration = 64
	interval               = 50 * time.Millisecond
)

// epoch makes the sampler use the monotonic clock.
var epoch = time.Now()

// Sampler chooses the requests of one route that are measured. It is a token bucket that refuses with one atomic load, where a
// rate.Limiter would make all requests of the route take a lock.
type Sampler struct {
	// full is when the bucket is full again, counted from epoch. It is 0 before the first request.
	full atomic.Int64
}

// Takes reports whether to measure a request that began at now.
func (s *Sampler) Takes(now time.Time) bool {
	at := int64(now.Sub(epoch))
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
