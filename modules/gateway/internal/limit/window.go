package limit

import (
	"math"
	"time"
)

const (
	// minWindowDuration is the least a window watches for, minWindowSamples the fewest it watches: together they make an average mean
	// something, at ten requests a second and at ten thousand.
	minWindowDuration = 100 * time.Millisecond
	minWindowSamples  = 20
	// stragglerRatio is the part of the requests that is not waited for, and maxWindowWait how long the others are: a request that
	// hangs must not hold up what all can learn.
	stragglerRatio = 0.05
	maxWindowWait  = 5 * time.Second
)

const (
	// minOverloadDrops in a window that are overloadDropRatio of its answers say overload. Fewer have other reasons, which no limit helps
	// against.
	minOverloadDrops  = 5
	overloadDropRatio = 0.1
	// firstCutRatio is the part of the limit taken away at first; it doubles for every further time without a good window in
	// between, up to maxCutRatio.
	firstCutRatio = 0.1
	maxCutRatio   = 0.5
)

// window watches some requests that begin one after the other under one limit, until they are answered. Those admitted
// under another limit tell of that one. Waiting for the slow ones too is what makes it fair: the answers that come in any
// tenth of a second are mostly the fast ones.
type window struct {
	number uint64
	start  time.Time
	// sampled are the requests, open those of them without an answer, newest when the last of them began.
	sampled, pending int
	lastSampleAt     time.Time
	// latencySum is how long the answered ones took together, squares the same of the squares, offsets when the open ones began,
	// from start, together.
	latencySum, pendingOffsetSum time.Duration
	latencySquareSum             float64
	// peakInFlight is the most requests there were at once, answers and drops what became of any that ended.
	peakInFlight, served, drops int
}

// wantsSamples reports whether more requests are wanted: as many as there are at once, so that one that comes when the limit
// has just been raised weighs no more than one that meets the others.
func (w *window) wantsSamples(limit int, now time.Time) bool {
	return w.sampled < max(minWindowSamples, min(w.peakInFlight, limit)) || now.Sub(w.start) < minWindowDuration
}

// begin takes a request in, beside so many others, and reports whether it is watched.
func (w *window) begin(inFlight, limit int, now time.Time) bool {
	w.peakInFlight = max(w.peakInFlight, inFlight+1)
	if !w.wantsSamples(limit, now) {
		return false
	}
	w.sampled++
	w.pending++
	w.lastSampleAt = now
	w.pendingOffsetSum += now.Sub(w.start)
	return true
}

// end ends a watched request. One that does not count is as if it had never been.
func (w *window) end(began, now time.Time, counts bool) {
	w.pending--
	w.pendingOffsetSum -= began.Sub(w.start)
	if counts {
		took := now.Sub(began)
		w.latencySum += took
		w.latencySquareSum += float64(took) * float64(took)
	} else {
		w.sampled--
	}
}

// complete reports whether there is enough to tell something.
func (w *window) complete(limit int, now time.Time) bool {
	if w.sampled == 0 || w.wantsSamples(limit, now) {
		return false
	}
	return float64(w.pending) <= stragglerRatio*float64(w.sampled) || now.Sub(w.lastSampleAt) > maxWindowWait
}

// latency is the average, in which an open request has taken what it has taken so far, and by how much it may be off by
// chance (its standard error). The average is never 0, which stands for nothing known.
func (w *window) latency(now time.Time) (average, stdErr float64) {
	open := time.Duration(w.pending)*now.Sub(w.start) - w.pendingOffsetSum
	n := float64(w.sampled)
	average = max(float64(w.latencySum+open)/n, 1)
	mean := float64(w.latencySum) / max(n-float64(w.pending), 1)
	variance := w.latencySquareSum/max(n-float64(w.pending), 1) - mean*mean
	return average, math.Sqrt(max(variance, 0) / n)
}

// overloaded reports whether the target drops so much that it must have too much.
func (w *window) overloaded() bool {
	return w.drops >= minOverloadDrops && float64(w.drops) >= overloadDropRatio*float64(w.drops+w.served)
}
