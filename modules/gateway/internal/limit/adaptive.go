package limit

import (
	"math"
	"time"
)

const (
	// latencyTolerance is how many times as long answers may take under load as without, slack how much longer they always may:
	// two milliseconds harm nobody, and a scheduler alone may take them.
	latencyTolerance = 1.5
	latencySlack     = float64(2 * time.Millisecond)
	// fastGrowthThreshold is the part of the tolerated latency below which nobody can be waiting, and the limit grows by half.
	fastGrowthThreshold = 0.8
	// suddenSlowdownRatio is how many times the tolerated latency says that the target has changed, rather than that there are a few
	// requests too many.
	suddenSlowdownRatio = 1.5
	// slowerSampleWeight and shorter are the weights of a new latency without load, by which way it differs.
	slowerSampleWeight = 0.1
	fasterSampleWeight = 0.5
)

// adaptiveLimit is the limit and how it moves: arithmetic only, under the lock of its Concurrency. Latencies are averages in
// nanoseconds.
type adaptiveLimit struct {
	min, max, limit float64
	// latency is that of the last window and off how far it may be off by chance. unloaded is the one without load as far
	// as is known, 0 before anything is.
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

// intLimit is the limit as a number of requests.
func (a *adaptiveLimit) intLimit() int { return int(a.limit) }

// startWindow begins a window while there are so many requests.
func (a *adaptiveLimit) startWindow(inFlight int, now time.Time) {
	a.window = window{number: a.window.number + 1, start: now, peakInFlight: inFlight}
}

// admit begins a request beside so many others, and returns what its ticket has to remember.
func (a *adaptiveLimit) admit(inFlight int, now time.Time) (window uint64, sampled bool) {
	return a.window.number, a.window.begin(inFlight, a.intLimit(), now)
}

// recordOutcome ends a request, one of so many, and reports whether the limit may have changed.
func (a *adaptiveLimit) recordOutcome(t *Ticket, o Outcome, inFlight int, now time.Time) bool {
	w := &a.window
	if t.sampled && t.window == w.number {
		// An answer that did not come in time has taken at least that long. One that was refused at once has taken nothing.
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

// updateLimit moves the limit by what the window saw.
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

// learnWhileIdle learns from a target that is not busy: however long it takes, that is its nature, and no limit would change it.
func (a *adaptiveLimit) learnWhileIdle() {
	weight := slowerSampleWeight
	if a.latency < a.unloadedLatency {
		weight = fasterSampleWeight
	}
	a.unloadedLatency += weight * (a.latency - a.unloadedLatency)
}

// toleratedLatency is the longest that answers may take.
func (a *adaptiveLimit) toleratedLatency() float64 {
	return max(a.unloadedLatency*latencyTolerance, a.unloadedLatency+latencySlack)
}

// adjustUnderLoad moves the limit of a target that is busy. What may be chance counts neither for it nor against it.
func (a *adaptiveLimit) adjustUnderLoad(tick, probeTick bool) {
	a.unloadedLatency = min(a.unloadedLatency, a.latency+a.stdErr)
	ratio := (a.latency - a.stdErr) / a.toleratedLatency()
	switch {
	case ratio > fastGrowthThreshold && probeTick, ratio > suddenSlowdownRatio && tick:
		a.startProbe()
	case ratio > suddenSlowdownRatio:
		// Load or nature: the next tick will tell. To cut now would be to starve a target that has only become slower.
	case ratio > 1:
		a.limit = a.limit/ratio + a.growthStep()
	case ratio > fastGrowthThreshold:
		a.limit += a.ceiling.allowedGrowth(a.limit, a.growthStep())
	default:
		a.limit += a.ceiling.allowedGrowth(a.limit, a.limit/2)
	}
}

// growthStep is what the limit grows by where requests have begun to wait. It grows with the limit, but slower: of gateways that
// share a target the one with the smaller limit gains on the other.
func (a *adaptiveLimit) growthStep() float64 { return math.Sqrt(a.limit) * 2 / 3 }

// recordDrop counts a request that the target dropped, one of so many it has, and reports whether the limit has changed. It does
// not wait for the window: who drops does so at once. A target that drops while there are few of ours has them of others.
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

// startProbe begins a measurement.
func (a *adaptiveLimit) startProbe() {
	a.probe = probe{running: true, limitBefore: a.limit, latencyBefore: a.latency - a.stdErr}
	a.halveLimit()
}

func (a *adaptiveLimit) halveLimit() {
	a.probe.previousLatency = a.latency
	a.limit = max(a.limit/2, a.min)
}

// continueProbe takes the next step of a measurement. Its end sets the limit to what the target bears in the tolerated time: the
// requests it had, divided by the time they took, are its throughput (Little's law), and that times the tolerated time
// is how many there may be.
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

// probeImprovementRatio is the part that the latency has to fall to for halving the limit to have been of use.
const probeImprovementRatio = 0.8

// probe is a measurement of the latency without load, under load. The limit is halved; where requests wait in the target,
// half as many wait half as long, and it is halved again. When that has been of no use, what is measured is the target's
// own time. This finds the knee of the curve (Kleinrock, Power and Deterministic Rules of Thumb, 1979) by trying.
type probe struct {
	running bool
	// warmedUp is set after the first window, in which other gateways may not have begun yet.
	warmedUp bool
	// limitBefore and latency are those before the measurement, last is the latency before its last step.
	limitBefore, latencyBefore, previousLatency float64
}

// dropCeiling remembers where the target dropped requests, as TCP does where packets were lost (ssthresh, RFC 5681): up to
// there the limit comes back fast, and then by one in each window.
type dropCeiling struct {
	// inFlight is how many requests there were, 0 if none were dropped of late; cuts how often in a row. since is the first window
	// after the last time: what was admitted before tells nothing new.
	inFlight        float64
	consecutiveCuts int
	sinceWindow     uint64
}

// allowedGrowth returns how much of a step the limit may grow.
func (c *dropCeiling) allowedGrowth(limit, step float64) float64 {
	near := (1 - firstCutRatio) * c.inFlight
	switch {
	case limit > (1+firstCutRatio)*c.inFlight: // there is more room than there was
		c.inFlight = 0
		return step
	case limit+step <= near:
		return step
	default:
		return min(step, max(near-limit, 1))
	}
}

const (
	// tickSeconds is how often the unloaded latency may be measured under load.
	tickSeconds = 5
	// minLatenciesBetweenProbes is the number of latencies that lie between two measurements at least, so that they cost a slow target no
	// more than a fast one. A measurement takes about six.
	minLatenciesBetweenProbes = 40
)

// probeSchedule says when to measure, by the clock on the wall: several gateways that load one target have to hold back together,
// or each measures what the others make it wait. They see about the same latency, and so come to the same moments as long
// as their clocks are within some ten milliseconds.
type probeSchedule struct{ ticks int64 }

// advance reports whether there has been a tick since it was last asked, and whether it was one of the long ones, of which
// there is every one, every second, every fourth, and so on, by the latency.
func (c *probeSchedule) advance(latency float64, now time.Time) (tick, probeTick bool) {
	last := c.ticks
	c.ticks = now.Unix() / tickSeconds
	ticksPerProbe := int64(1)
	for float64(ticksPerProbe*tickSeconds*int64(time.Second)) < minLatenciesBetweenProbes*latency {
		ticksPerProbe *= 2
	}
	return c.ticks != last, c.ticks/ticksPerProbe != last/ticksPerProbe
}
