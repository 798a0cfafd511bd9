package limit

import (
	"math"
	"time"
)

const (
	// latencyTolerance and latencySlack set how slow a backend may get before it counts as overloaded. Its latency may rise to
	// latencyTolerance times its latency without load. A rise of latencySlack is always accepted, because the scheduler alone can add
	// two milliseconds.
	latencyTolerance = 1.5
	latencySlack     = float64(2 * time.Millisecond)
	// fastGrowthThreshold decides when the concurrency limit may grow quickly. While the latency is below this fraction of the highest
	// acceptable latency, no requests queue in the backend, and the limit grows by half.
	fastGrowthThreshold = 0.8
	// suddenSlowdownRatio distinguishes a backend that has become slower from a backend that gets too many requests. A few excess
	// requests would not raise the latency above this multiple of the highest acceptable latency.
	suddenSlowdownRatio = 1.5
	// These are the weights of a new sample in the moving average that estimates a backend's latency without load. A sample that is
	// faster than the average counts more than a slower sample.
	slowerSampleWeight = 0.1
	fasterSampleWeight = 0.5
)

// adaptiveLimit computes how many concurrent requests a module or service can take. Its inputs are response times and overload
// responses (503 or a timeout). All latencies are averages in nanoseconds. ConcurrencyLimiter.mu guards the fields.
type adaptiveLimit struct {
	min, max, limit float64
	// latency is the average response time in the last sampling window, and stdErr is its standard error. unloadedLatency estimates
	// the response time without load. It is 0 until the first window ends.
	latency, stdErr, unloadedLatency float64

	window   latencyWindow
	ceiling  overloadThreshold
	schedule latencyProbeSchedule
	probe    latencyProbe
}

func newAdaptiveLimit(p Params, now time.Time) adaptiveLimit {
	a := adaptiveLimit{min: float64(p.Min), max: float64(p.Max), limit: float64(p.Start)}
	a.schedule.checkProbeDue(0, now)
	a.startWindow(0, now)
	return a
}

// limitAsInt returns the limit as a whole number of requests.
func (a *adaptiveLimit) limitAsInt() int { return int(a.limit) }

// startWindow begins a new period of latency sampling. inFlight is the number of requests that are already running.
func (a *adaptiveLimit) startWindow(inFlight int, now time.Time) {
	a.window = latencyWindow{number: a.window.number + 1, start: now, peakInFlight: inFlight}
}

// recordRequestStart records the start of a request. inFlight is the number of other running requests. The limiter samples latencies in
// numbered periods, called windows. The results are the current window's number, and whether this request is sampled.
func (a *adaptiveLimit) recordRequestStart(inFlight int, now time.Time) (windowNumber uint64, sampled bool) {
	return a.window.number, a.window.recordRequestStart(inFlight, a.limitAsInt(), now)
}

// recordOutcome records how a request ended, and reports whether the concurrency limit may have changed. inFlight is the number of
// running requests, including this request.
func (a *adaptiveLimit) recordOutcome(t *AdmissionTicket, o RequestOutcome, inFlight int, now time.Time) bool {
	w := &a.window
	if t.sampled && t.window == w.number {
		// A request that timed out counts with the time that it waited. A request that was rejected at once gives no latency sample.
		late := o == Dropped && float64(now.Sub(t.began)) > a.unloadedLatency
		w.recordRequestEnd(t.began, now, o == Served || late)
	}
	switch o {
	case Dropped:
		if t.window >= a.ceiling.sinceWindow && a.recordOverloadResponse(inFlight, now) {
			return true
		}
	case Served:
		w.served++
	case Ignored:
	}
	if !w.hasEnoughSamples(a.limitAsInt(), now) {
		return false
	}
	a.updateLimit(now)
	a.startWindow(inFlight-1, now)
	return true
}

// updateLimit recomputes the concurrency limit from the latency that the last sampling window measured.
func (a *adaptiveLimit) updateLimit(now time.Time) {
	a.latency, a.stdErr = a.window.latency(now)
	if a.unloadedLatency == 0 {
		a.unloadedLatency = a.latency
	}
	if !a.window.isBackendOverloaded() {
		a.ceiling.consecutiveCuts = 0
	}
	newPeriod, probeDue := a.schedule.checkProbeDue(a.latency, now)
	switch {
	case a.probe.running:
		a.continueLatencyProbe()
	case float64(a.window.peakInFlight) < a.limit/2:
		a.updateUnloadedLatency()
	default:
		a.adjustLimitUnderLoad(newPeriod, probeDue)
	}
	a.limit = min(max(a.limit, a.min), a.max)
}

// updateUnloadedLatency moves the estimate of the latency without load toward the latency just measured. It is called while the
// backend is not busy, when the measurement includes no queueing.
func (a *adaptiveLimit) updateUnloadedLatency() {
	weight := slowerSampleWeight
	if a.latency < a.unloadedLatency {
		weight = fasterSampleWeight
	}
	a.unloadedLatency += weight * (a.latency - a.unloadedLatency)
}

// toleratedLatency returns the highest average latency that does not count as overload.
func (a *adaptiveLimit) toleratedLatency() float64 {
	return max(a.unloadedLatency*latencyTolerance, a.unloadedLatency+latencySlack)
}

// adjustLimitUnderLoad raises or lowers the concurrency limit of a busy backend, depending on its latency. It treats a change in
// latency as noise if the change is within the standard error of the measurement.
func (a *adaptiveLimit) adjustLimitUnderLoad(newPeriod, probeDue bool) {
	a.unloadedLatency = min(a.unloadedLatency, a.latency+a.stdErr)
	ratio := (a.latency - a.stdErr) / a.toleratedLatency()
	switch {
	case ratio > fastGrowthThreshold && probeDue, ratio > suddenSlowdownRatio && newPeriod:
		a.startLatencyProbe()
	case ratio > suddenSlowdownRatio:
		// The latency has jumped, but load may not be the cause. Keep the concurrency limit until the latency without load has been
		// measured again. Lowering the limit now would starve a backend that has only become slower.
	case ratio > 1:
		a.limit = a.limit/ratio + a.limitGrowthStep()
	case ratio > fastGrowthThreshold:
		a.limit += a.ceiling.allowedGrowth(a.limit, a.limitGrowthStep())
	default:
		a.limit += a.ceiling.allowedGrowth(a.limit, a.limit/2)
	}
}

// limitGrowthStep returns how much to raise the concurrency limit once requests begin to queue in the backend. The step is
// proportional to the square root of the limit. If gateways share a backend, the gateway with the smaller limit therefore catches up.
func (a *adaptiveLimit) limitGrowthStep() float64 { return math.Sqrt(a.limit) * 2 / 3 }

// recordOverloadResponse counts a 503 or a timeout from the backend, and reports whether it lowered the concurrency limit. It acts at
// once, because such responses show overload directly. The limit stays if this gateway has few requests in flight, since other clients
// then cause the overload.
func (a *adaptiveLimit) recordOverloadResponse(inFlight int, now time.Time) bool {
	a.window.drops++
	if !a.window.isBackendOverloaded() || float64(inFlight) < a.limit/2 {
		return false
	}
	c := &a.ceiling
	c.inFlight = min(a.limit, float64(inFlight))
	cut := min(math.Ldexp(firstCutRatio, c.consecutiveCuts), maxCutRatio)
	c.consecutiveCuts++
	a.limit = max(c.inFlight*(1-cut), a.min)
	a.probe.running = false
	a.startWindow(inFlight-1, now)
	c.sinceWindow = a.window.number
	return true
}

// startLatencyProbe halves the concurrency limit for a short time, to measure how fast the backend responds without queueing.
func (a *adaptiveLimit) startLatencyProbe() {
	a.probe = latencyProbe{running: true, limitBefore: a.limit, latencyBefore: a.latency - a.stdErr}
	a.halveLimit()
}

func (a *adaptiveLimit) halveLimit() {
	a.probe.previousLatency = a.latency
	a.limit = max(a.limit/2, a.min)
}

// continueLatencyProbe runs the next step in measuring a backend's latency without load. If the last halving of the concurrency limit
// shortened the latency, it halves the limit again. Otherwise it ends the measurement and sets a new limit. By Little's law, the new
// limit is the earlier throughput (limit / latency) times the acceptable latency.
func (a *adaptiveLimit) continueLatencyProbe() {
	p := &a.probe
	switch {
	case !p.warmedUp:
		p.warmedUp = true
	case a.latency+a.stdErr < p.previousLatency*probeImprovementRatio:
		a.halveLimit()
	default:
		p.running = false
		a.unloadedLatency = a.latency
		a.limit = p.limitBefore * min(a.toleratedLatency()/p.latencyBefore, 1)
	}
}

// probeImprovementRatio is used when the limiter measures a backend's latency without load, by halving the concurrency limit
// repeatedly. The halving stops when the latency no longer falls below this fraction of its previous value.
const probeImprovementRatio = 0.8

// latencyProbe measures the unloaded latency of a backend that is under load. It halves the limit, which shortens the latency if
// requests were queueing in the backend. It repeats this until the latency stops falling, and the result is the backend's own service
// time. This finds the knee of the curve by experiment (Kleinrock, Power and Deterministic Rules of Thumb, 1979).
type latencyProbe struct {
	running bool
	// warmedUp is false until the first batch of latency samples under the lowered concurrency limit is complete. Those samples are
	// ignored, because other gateways may not have lowered their load yet.
	warmedUp bool
	// limitBefore and latencyBefore are the concurrency limit and the latency before the measurement began. previousLatency is the
	// latency before the limit was last halved.
	limitBefore, latencyBefore, previousLatency float64
}

// overloadThreshold remembers how many requests were in flight when the backend last showed overload (503 or timeouts). The concurrency
// limit recovers quickly to just below that number, and then grows by one at a time. TCP's ssthresh works the same way (RFC 5681).
type overloadThreshold struct {
	// These fields describe the last time that overload lowered the concurrency limit. inFlight is how many requests were running
	// then. It is 0 before the first overload, and again once the limit has grown more than a tenth beyond it. consecutiveCuts counts
	// the reductions since the backend was last healthy. sinceWindow is the number of the sampling period that began then. Requests
	// from earlier periods cannot cause another reduction.
	inFlight        float64
	consecutiveCuts int
	sinceWindow     uint64
}

// allowedGrowth returns how much the concurrency limit may grow, at most step. It returns less when the limit nears the load at which
// the backend was last overloaded.
func (c *overloadThreshold) allowedGrowth(limit, step float64) float64 {
	near := (1 - firstCutRatio) * c.inFlight
	switch {
	case limit > (1+firstCutRatio)*c.inFlight: // the target can now handle more than before
		c.inFlight = 0
		return step
	case limit+step <= near:
		return step
	default:
		return min(step, max(near-limit, 1))
	}
}

const (
	// tickSeconds is the minimum time between two measurements of a backend's latency without load. A measurement starts only when the
	// Unix time passes a multiple of tickSeconds.
	tickSeconds = 5
	// minLatenciesBetweenProbes spaces out the regular measurements of a backend's latency without load. The time between two
	// measurements is at least this many response times. Each measurement lowers the throughput for about six response times, so slow
	// and fast backends lose at most the same share of their capacity.
	minLatenciesBetweenProbes = 40
)

// latencyProbeSchedule makes all gateways measure a backend's latency without load at the same moment. A gateway that lowered its load
// alone would measure the queueing that the others cause. The schedule depends only on the wall clock and on the latency, which is
// about the same for all gateways. Their clocks must agree within some tens of milliseconds.
type latencyProbeSchedule struct{ ticks int64 }

// checkProbeDue reports whether it is time to measure the backend's latency without load. newPeriod is true if a new period of
// tickSeconds has begun since the last call. probeDue is true if a regular measurement is due. Regular measurements are 1, 2, 4 or
// more periods apart, and further apart for a slower backend.
func (c *latencyProbeSchedule) checkProbeDue(latency float64, now time.Time) (newPeriod, probeDue bool) {
	last := c.ticks
	c.ticks = now.Unix() / tickSeconds
	ticksPerProbe := int64(1)
	for float64(ticksPerProbe*tickSeconds*int64(time.Second)) < minLatenciesBetweenProbes*latency {
		ticksPerProbe *= 2
	}
	return c.ticks != last, c.ticks/ticksPerProbe != last/ticksPerProbe
}
