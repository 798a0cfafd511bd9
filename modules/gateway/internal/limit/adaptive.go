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
	// Below this fraction of the tolerated latency, no request can be queueing in the target, and the limit grows by half.
	fastGrowthThreshold = 0.8
	// Above this multiple of the tolerated latency, the cause is probably a change in the target, and not a few requests too many.
	suddenSlowdownRatio = 1.5
	// These weights smooth the unloaded latency. A faster sample changes it more than a slower one.
	slowerSampleWeight = 0.1
	fasterSampleWeight = 0.5
)

// adaptiveLimit computes the concurrency limit of one target from its latencies and drops. The lock of its Concurrency guards it.
// Latencies are averages in nanoseconds.
type adaptiveLimit struct {
	min, max, limit float64
	// latency is the average of the last window, and stdErr its standard error. unloadedLatency estimates the latency without load,
	// and is 0 before the first window ends.
	latency, stdErr, unloadedLatency float64

	window   window
	ceiling  dropCeiling
	schedule probeSchedule
	probe    probe
}

func newAdaptiveLimit(p Params, now time.Time) adaptiveLimit {
	a := adaptiveLimit{min: float64(p.Min), max: float64(p.Max), limit: float64(p.Start)}
	a.schedule.advance(0, now)
	a.startWindow(0, now)
	return a
}

// intLimit returns the limit as a whole number of requests.
func (a *adaptiveLimit) intLimit() int { return int(a.limit) }

// startWindow begins the next window, with inFlight requests already running.
func (a *adaptiveLimit) startWindow(inFlight int, now time.Time) {
	a.window = window{number: a.window.number + 1, start: now, peakInFlight: inFlight}
}

// admit records a new request beside inFlight others, and returns the values for its ticket.
func (a *adaptiveLimit) admit(inFlight int, now time.Time) (window uint64, sampled bool) {
	return a.window.number, a.window.begin(inFlight, a.intLimit(), now)
}

// recordOutcome records the end of a request, which inFlight still includes. It reports whether the limit may have changed.
func (a *adaptiveLimit) recordOutcome(t *Ticket, o Outcome, inFlight int, now time.Time) bool {
	w := &a.window
	if t.sampled && t.window == w.number {
		// A request that timed out counts with the time that it waited. A request that was rejected at once gives no latency sample.
		late := o == Dropped && float64(now.Sub(t.began)) > a.unloadedLatency
		w.end(t.began, now, o == Served || late)
	}
	switch o {
	case Dropped:
		if t.window >= a.ceiling.sinceWindow && a.recordDrop(inFlight, now) {
			return true
		}
	case Served:
		w.served++
	case Ignored:
	}
	if !w.complete(a.intLimit(), now) {
		return false
	}
	a.updateLimit(now)
	a.startWindow(inFlight-1, now)
	return true
}

// updateLimit adjusts the limit at the end of a window.
func (a *adaptiveLimit) updateLimit(now time.Time) {
	a.latency, a.stdErr = a.window.latency(now)
	if a.unloadedLatency == 0 {
		a.unloadedLatency = a.latency
	}
	if !a.window.overloaded() {
		a.ceiling.consecutiveCuts = 0
	}
	tick, probeTick := a.schedule.advance(a.latency, now)
	switch {
	case a.probe.running:
		a.continueProbe()
	case float64(a.window.peakInFlight) < a.limit/2:
		a.learnWhileIdle()
	default:
		a.adjustUnderLoad(tick, probeTick)
	}
	a.limit = min(max(a.limit, a.min), a.max)
}

// learnWhileIdle updates the unloaded latency from a target that is not busy. No limit could improve the latency of such a target.
func (a *adaptiveLimit) learnWhileIdle() {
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

// adjustUnderLoad adjusts the limit of a busy target. It allows for the standard error in both directions, so that noise neither
// lowers the unloaded latency nor counts as overload.
func (a *adaptiveLimit) adjustUnderLoad(tick, probeTick bool) {
	a.unloadedLatency = min(a.unloadedLatency, a.latency+a.stdErr)
	ratio := (a.latency - a.stdErr) / a.toleratedLatency()
	switch {
	case ratio > fastGrowthThreshold && probeTick, ratio > suddenSlowdownRatio && tick:
		a.startProbe()
	case ratio > suddenSlowdownRatio:
		// The probe at the next tick shows whether load is the cause. A cut now would starve a target that has only become slower.
	case ratio > 1:
		a.limit = a.limit/ratio + a.growthStep()
	case ratio > fastGrowthThreshold:
		a.limit += a.ceiling.allowedGrowth(a.limit, a.growthStep())
	default:
		a.limit += a.ceiling.allowedGrowth(a.limit, a.limit/2)
	}
}

// growthStep returns the increase of the limit once requests begin to queue in the target. It grows more slowly than the limit, so
// among gateways that share a target, the one with the smaller limit catches up.
func (a *adaptiveLimit) growthStep() float64 { return math.Sqrt(a.limit) * 2 / 3 }

// recordDrop counts a request that the target dropped, and reports whether it cut the limit. It does not wait for the end of the
// window, because drops are an immediate signal. If this gateway has few requests in flight, other clients cause the overload, and the
// limit stays.
func (a *adaptiveLimit) recordDrop(inFlight int, now time.Time) bool {
	a.window.drops++
	if !a.window.overloaded() || float64(inFlight) < a.limit/2 {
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

// startProbe begins to measure the unloaded latency.
func (a *adaptiveLimit) startProbe() {
	a.probe = probe{running: true, limitBefore: a.limit, latencyBefore: a.latency - a.stdErr}
	a.halveLimit()
}

func (a *adaptiveLimit) halveLimit() {
	a.probe.previousLatency = a.latency
	a.limit = max(a.limit/2, a.min)
}

// continueProbe takes the next step of a probe. The last step sets the limit to the number of requests that the target can serve
// within the tolerated latency. By Little's law, the throughput is the old limit divided by the old latency, and the new limit is that
// throughput times the tolerated latency.
func (a *adaptiveLimit) continueProbe() {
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

// probeImprovementRatio is the fraction below which the latency must fall for a probe to halve the limit again.
const probeImprovementRatio = 0.8

// probe measures the unloaded latency of a target that is under load. It halves the limit, which shortens the latency if requests were
// queueing in the target. It repeats this until the latency stops falling, and the result is the target's own service time. This finds
// the knee of the curve by experiment (Kleinrock, Power and Deterministic Rules of Thumb, 1979).
type probe struct {
	running bool
	// warmedUp is set after the first window, which is ignored because other gateways may not have begun their probes yet.
	warmedUp bool
	// limitBefore and latencyBefore are the values before the probe. previousLatency is the latency before its last step.
	limitBefore, latencyBefore, previousLatency float64
}

// dropCeiling records the load at which the target dropped requests, like TCP's ssthresh (RFC 5681). The limit recovers quickly to
// just below that load, and then grows by one per window.
type dropCeiling struct {
	// inFlight is the load at the last cut, or 0 if there was no recent cut. consecutiveCuts counts the cuts without a healthy window
	// in between. sinceWindow is the first window after the last cut; drops of older requests are ignored.
	inFlight        float64
	consecutiveCuts int
	sinceWindow     uint64
}

// allowedGrowth returns how much of step the limit may grow by.
func (c *dropCeiling) allowedGrowth(limit, step float64) float64 {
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
	// tickSeconds is the minimum interval between two probes.
	tickSeconds = 5
	// minLatenciesBetweenProbes spaces out the probes of a slow target, so that they cost it no more capacity than a fast one. A probe
	// lasts about six latencies.
	minLatenciesBetweenProbes = 40
)

// probeSchedule times probes by the wall clock. Gateways that share a target must reduce their load together, or each would measure
// the queueing that the others cause. They see about the same latency, so they choose the same ticks if their clocks agree within some
// tens of milliseconds.
type probeSchedule struct{ ticks int64 }

// advance reports whether a tick has passed since the last call, and whether a regular probe is due. Depending on the latency, a probe
// is due at every tick, every second tick, every fourth, and so on.
func (c *probeSchedule) advance(latency float64, now time.Time) (tick, probeTick bool) {
	last := c.ticks
	c.ticks = now.Unix() / tickSeconds
	ticksPerProbe := int64(1)
	for float64(ticksPerProbe*tickSeconds*int64(time.Second)) < minLatenciesBetweenProbes*latency {
		ticksPerProbe *= 2
	}
	return c.ticks != last, c.ticks/ticksPerProbe != last/ticksPerProbe
}
