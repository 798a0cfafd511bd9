package limit

import (
	"math"
	"time"
)

const (
	// Under load, the latency may rise to latencyTolerance times the unloaded latency. It may always rise by latencySlack, because the
	// scheduler alone can add two milliseconds.
	latencyTolerance = 1.5
	latencySlack     = float64(2 * time.Millisecond)
	// fastGrowthThreshold is a fraction of the highest acceptable latency. Below it, no requests are queueing in the backend, so the
	// concurrency limit grows by half.
	fastGrowthThreshold = 0.8
	// suddenSlowdownRatio is a multiple of the highest acceptable latency. Above it, the backend itself has probably become slower,
	// because a few requests too many would not add that much.
	suddenSlowdownRatio = 1.5
	// The estimate of the latency without load is a moving average. These are the weights of a new sample, which counts more if it is
	// faster than the estimate.
	slowerSampleWeight = 0.1
	fasterSampleWeight = 0.5
)

// adaptiveLimit computes how many concurrent requests a module or service can take. Its inputs are response times and overload
// responses (503 or a timeout). All latencies are averages in nanoseconds. Concurrency.mu guards the fields.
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
	a.schedule.checkDue(0, now)
	a.startWindow(0, now)
	return a
}

// intLimit returns the limit as a whole number of requests.
func (a *adaptiveLimit) intLimit() int { return int(a.limit) }

// startWindow begins a new period of latency sampling. inFlight is the number of requests that are already running.
func (a *adaptiveLimit) startWindow(inFlight int, now time.Time) {
	a.window = latencyWindow{number: a.window.number + 1, start: now, peakInFlight: inFlight}
}

// recordStart records the start of a request while inFlight other requests are running. It returns the number of the current sampling
// window, and whether that window measures the request's latency.
func (a *adaptiveLimit) recordStart(inFlight int, now time.Time) (windowNumber uint64, sampled bool) {
	return a.window.number, a.window.recordStart(inFlight, a.intLimit(), now)
}

// recordOutcome records how a request ended, and reports whether the concurrency limit may have changed. inFlight is the number of
// running requests, including this request.
func (a *adaptiveLimit) recordOutcome(t *Ticket, o Outcome, inFlight int, now time.Time) bool {
	w := &a.window
	if t.sampled && t.window == w.number {
		// A request that timed out counts with the time that it waited. A request that was rejected at once gives no latency sample.
		late := o == Dropped && float64(now.Sub(t.began)) > a.unloadedLatency
		w.recordEnd(t.began, now, o == Served || late)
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
	if !w.hasEnoughSamples(a.intLimit(), now) {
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
	newPeriod, probeDue := a.schedule.checkDue(a.latency, now)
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

// adjustLimitUnderLoad raises or lowers the concurrency limit of a busy backend, depending on its latency. Differences within the
// standard error are noise. They neither count as overload nor lower the estimate of the latency without load.
func (a *adaptiveLimit) adjustLimitUnderLoad(newPeriod, probeDue bool) {
	a.unloadedLatency = min(a.unloadedLatency, a.latency+a.stdErr)
	ratio := (a.latency - a.stdErr) / a.toleratedLatency()
	switch {
	case ratio > fastGrowthThreshold && probeDue, ratio > suddenSlowdownRatio && newPeriod:
		a.startLatencyProbe()
	case ratio > suddenSlowdownRatio:
		// Keep the limit until the next latency probe shows whether load is the cause. Lowering it now would starve a backend that has
		// only become slower.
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

// continueLatencyProbe halves the concurrency limit again if the last halving shortened the latency. Otherwise it ends the experiment,
// and sets the limit to what the backend can serve with an acceptable latency. By Little's law, that is the throughput (old limit /
// old latency) times the acceptable latency.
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

// probeImprovementRatio decides when to stop halving the limit during a latency measurement. The halving goes on while each step
// brings the latency below this fraction of its previous value.
const probeImprovementRatio = 0.8

// latencyProbe measures the unloaded latency of a backend that is under load. It halves the limit, which shortens the latency if
// requests were queueing in the backend. It repeats this until the latency stops falling, and the result is the backend's own service
// time. This finds the knee of the curve by experiment (Kleinrock, Power and Deterministic Rules of Thumb, 1979).
type latencyProbe struct {
	running bool
	// warmedUp is false during the first sampling window of the measurement. That window is ignored, because other gateways may not
	// have lowered their load yet.
	warmedUp bool
	// limitBefore and latencyBefore are the concurrency limit and the latency before the measurement began. previousLatency is the
	// latency before the limit was last halved.
	limitBefore, latencyBefore, previousLatency float64
}

// overloadThreshold remembers how many requests were in flight when the backend last showed overload (503 or timeouts). The concurrency
// limit recovers quickly to just below that number, and then grows by one at a time. TCP's ssthresh works the same way (RFC 5681).
type overloadThreshold struct {
	// inFlight is how many requests were running when overload last lowered the limit, or 0 if that was not recent. consecutiveCuts
	// counts such reductions since the backend was last healthy. Only requests that began in the sampling window sinceWindow or later
	// can cause another reduction.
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
	// tickSeconds is the minimum time between two measurements of a backend's latency without load. They start at multiples of it on
	// the wall clock.
	tickSeconds = 5
	// minLatenciesBetweenProbes is the minimum time between two regular latency measurements, as a multiple of the backend's latency.
	// A measurement lowers the throughput for about six latencies. With this spacing, a slow backend loses no more capacity than a
	// fast backend.
	minLatenciesBetweenProbes = 40
)

// latencyProbeSchedule makes all gateways measure a backend's latency without load at the same moment. A gateway that lowered its load
// alone would measure the queueing that the others cause. The schedule depends only on the wall clock and on the latency, which is
// about the same for all gateways. Their clocks must agree within some tens of milliseconds.
type latencyProbeSchedule struct{ ticks int64 }

// checkDue moves the schedule to now. The first result is true if a new period of tickSeconds has begun since the last call. The second
// is true if a regular latency measurement is due. That happens once in 1, 2, 4 or more periods, less often for a slower backend.
func (c *latencyProbeSchedule) checkDue(latency float64, now time.Time) (newPeriod, probeDue bool) {
	last := c.ticks
	c.ticks = now.Unix() / tickSeconds
	ticksPerProbe := int64(1)
	for float64(ticksPerProbe*tickSeconds*int64(time.Second)) < minLatenciesBetweenProbes*latency {
		ticksPerProbe *= 2
	}
	return c.ticks != last, c.ticks/ticksPerProbe != last/ticksPerProbe
}
