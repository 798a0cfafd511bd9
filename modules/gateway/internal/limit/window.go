package limit

import (
	"math"
	"time"
)

const (
	// The limiter averages the latency over at least minWindowDuration and at least minWindowSamples requests. The two minimums give a
	// meaningful average both at ten and at ten thousand requests per second.
	minWindowDuration = 100 * time.Millisecond
	minWindowSamples  = 20
	// These constants keep a hanging request from blocking updates of the concurrency limit. The limiter stops waiting for the
	// requests whose latency it samples once at most stragglerRatio of them are unfinished. It also stops maxWindowWait after the last
	// sampled request began.
	stragglerRatio = 0.05
	maxWindowWait  = 5 * time.Second
)

const (
	// A backend counts as overloaded if enough requests in a sampling window end with 503 or a timeout: at least minOverloadDrops, and
	// at least overloadDropRatio of all requests. Fewer failures have other causes, which a lower limit would not fix.
	minOverloadDrops  = 5
	overloadDropRatio = 0.1
	// firstCutRatio is the fraction by which the concurrency limit is lowered when a backend first shows overload. The fraction
	// doubles each time the overload continues, up to maxCutRatio.
	firstCutRatio = 0.1
	maxCutRatio   = 0.5
)

// latencyWindow measures the average latency of a batch of consecutive requests, all started under the same concurrency limit. It
// waits for slow responses too. Averaging only the responses that arrive in a fixed interval would favour fast requests.
type latencyWindow struct {
	number uint64
	start  time.Time
	// sampled counts the requests whose latency is measured. pending counts the sampled requests that have no response yet.
	// lastSampleAt is when the latest sampled request began.
	sampled, pending int
	lastSampleAt     time.Time
	// latencySum and latencySquareSum add up the latencies of the finished requests, and their squares. pendingOffsetSum adds up the
	// start times of the unfinished requests, relative to start.
	latencySum, pendingOffsetSum time.Duration
	latencySquareSum             float64
	// peakInFlight is the highest number of concurrent requests in this sampling period. served counts the requests that the backend
	// processed. drops counts 503 responses and timeouts. Both include requests whose latency is not measured.
	peakInFlight, served, drops int
}

// needsMoreSamples reports whether the current sampling period needs the latency of more requests. It needs at least one sample per
// concurrent request. A smaller sample would be too optimistic, because the first requests after a rise of the limit meet less load
// than later requests.
func (w *latencyWindow) needsMoreSamples(limit int, now time.Time) bool {
	return w.sampled < max(minWindowSamples, min(w.peakInFlight, limit)) || now.Sub(w.start) < minWindowDuration
}

// recordRequestStart records the start of a request while inFlight other requests are running. It reports whether the request's
// latency will be measured.
func (w *latencyWindow) recordRequestStart(inFlight, limit int, now time.Time) bool {
	w.peakInFlight = max(w.peakInFlight, inFlight+1)
	if !w.needsMoreSamples(limit, now) {
		return false
	}
	w.sampled++
	w.pending++
	w.lastSampleAt = now
	w.pendingOffsetSum += now.Sub(w.start)
	return true
}

// recordRequestEnd records the end of a request whose latency was being measured. The latency enters the average only if keepSample is
// true.
func (w *latencyWindow) recordRequestEnd(began, now time.Time, keepSample bool) {
	w.pending--
	w.pendingOffsetSum -= began.Sub(w.start)
	if keepSample {
		took := now.Sub(began)
		w.latencySum += took
		w.latencySquareSum += float64(took) * float64(took)
	} else {
		w.sampled--
	}
}

// hasEnoughSamples reports whether enough latencies have been measured in this sampling period to update the concurrency limit.
func (w *latencyWindow) hasEnoughSamples(limit int, now time.Time) bool {
	if w.sampled == 0 || w.needsMoreSamples(limit, now) {
		return false
	}
	return float64(w.pending) <= stragglerRatio*float64(w.sampled) || now.Sub(w.lastSampleAt) > maxWindowWait
}

// latency returns the average latency and its standard error. A pending request counts with the time that it has taken so far. The
// average is never 0, because 0 means unknown.
func (w *latencyWindow) latency(now time.Time) (average, stdErr float64) {
	open := time.Duration(w.pending)*now.Sub(w.start) - w.pendingOffsetSum
	n := float64(w.sampled)
	average = max(float64(w.latencySum+open)/n, 1)
	mean := float64(w.latencySum) / max(n-float64(w.pending), 1)
	variance := w.latencySquareSum/max(n-float64(w.pending), 1) - mean*mean
	return average, math.Sqrt(max(variance, 0) / n)
}

// isBackendOverloaded reports whether so many requests have ended with 503 or a timeout that the backend counts as overloaded.
func (w *latencyWindow) isBackendOverloaded() bool {
	return w.drops >= minOverloadDrops && float64(w.drops) >= overloadDropRatio*float64(w.drops+w.served)
}
