package limit

import (
	"math"
	"time"
)

const (
	// A window samples requests for at least minWindowDuration, and at least minWindowSamples of them. Together these give a
	// meaningful average both at ten and at ten thousand requests per second.
	minWindowDuration = 100 * time.Millisecond
	minWindowSamples  = 20
	// A sampling window need not wait for all its requests. It ends when at most stragglerRatio of them are unfinished, or
	// maxWindowWait after the last of them began. Otherwise a request that hangs would stop the limit from adapting.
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

// latencyWindow measures the latency of consecutive requests that began under the same limit. It waits for their responses, including
// the slow ones. Sampling the responses that arrive in a fixed interval would favour fast requests.
type latencyWindow struct {
	number uint64
	start  time.Time
	// sampled counts the sampled requests, and pending those without a response. lastSampleAt is when the last one began.
	sampled, pending int
	lastSampleAt     time.Time
	// latencySum and latencySquareSum add up the latencies of the finished requests, and their squares. pendingOffsetSum adds up the
	// start times of the unfinished requests, relative to start.
	latencySum, pendingOffsetSum time.Duration
	latencySquareSum             float64
	// peakInFlight is the highest number of concurrent requests. served and drops count the outcomes of all requests, sampled or not.
	peakInFlight, served, drops int
}

// wantsSamples reports whether the latency of further requests should be measured in this window. The window needs at least as many
// samples as there are concurrent requests. With fewer, the first requests after the limit was raised would dominate, and they meet
// less load than later requests.
func (w *latencyWindow) wantsSamples(limit int, now time.Time) bool {
	return w.sampled < max(minWindowSamples, min(w.peakInFlight, limit)) || now.Sub(w.start) < minWindowDuration
}

// recordStart records the start of a request while inFlight other requests are running. It reports whether the request's latency will
// be measured.
func (w *latencyWindow) recordStart(inFlight, limit int, now time.Time) bool {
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

// recordEnd records the end of a request whose latency was being measured. The latency enters the average only if the last argument is
// true.
func (w *latencyWindow) recordEnd(began, now time.Time, keepSample bool) {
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

// hasEnoughSamples reports whether the window has enough finished samples to update the limit.
func (w *latencyWindow) hasEnoughSamples(limit int, now time.Time) bool {
	if w.sampled == 0 || w.wantsSamples(limit, now) {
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
