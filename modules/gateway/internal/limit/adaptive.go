package limit

import (
	"math"
	"time"
)

const (
	// tolerance is how many times as long answers may take under load as without, slack how much longer they always may:
	// two milliseconds harm nobody, and a scheduler alone may take them.
	tolerance = 1.5
	slack     = float64(2 * time.Millisecond)
	// headroom is the part of the tolerated latency below which nobody can be waiting, and the limit grows by half.
	headroom = 0.8
	// sudden is how many times the tolerated latency says that the target has changed, rather than that there are a few
	// requests too many.
	sudden = 1.5
	// longer and shorter are the weights of a new latency without load, by which way it differs.
	longer  = 0.1
	shorter = 0.5
)

// adaptive is the limit and how it moves: arithmetic only, under the lock of its Concurrency. Latencies are averages in
// nanoseconds.
type adaptive struct {
	min, max, limit float64
	// latency is that of the last window and off how far it may be off by chance. unloaded is the one without load as far
	// as is known, 0 before anything is.
	latency, off, unloaded float64

	window  window
	ceiling ceiling
	clock   clock
	probe   probe
}

func newAdaptive(p Params, now time.Time) adaptive {
	a := adaptive{min: float64(p.Min), max: float64(p.Max), limit: float64(p.Start)}
	a.clock.pass(0, now)
	a.next(0, now)
	return a
}

// whole is the limit as a number of requests.
func (a *adaptive) whole() int { return int(a.limit) }

// next begins a window while there are so many requests.
func (a *adaptive) next(inFlight int, now time.Time) {
	a.window = window{number: a.window.number + 1, start: now, peak: inFlight}
}

// admit begins a request beside so many others, and returns what its ticket has to remember.
func (a *adaptive) admit(inFlight int, now time.Time) (window uint64, watched bool) {
	return a.window.number, a.window.begin(inFlight, a.whole(), now)
}

// done ends a request, one of so many, and reports whether the limit may have changed.
func (a *adaptive) done(t *Ticket, o Outcome, inFlight int, now time.Time) bool {
	w := &a.window
	if t.watched && t.window == w.number {
		// An answer that did not come in time has taken at least that long. One that was refused at once has taken nothing.
		late := o == Dropped && float64(now.Sub(t.began)) > a.unloaded
		w.end(t.began, now, o == Served || late)
	}
	switch o {
	case Dropped:
		if t.window >= a.ceiling.since && a.drop(inFlight, now) {
			return true
		}
	case Served:
		w.answers++
	case Ignored:
	}
	if !w.full(a.whole(), now) {
		return false
	}
	a.learn(now)
	a.next(inFlight-1, now)
	return true
}

// learn moves the limit by what the window saw.
func (a *adaptive) learn(now time.Time) {
	a.latency, a.off = a.window.latency(now)
	if a.unloaded == 0 {
		a.unloaded = a.latency
	}
	if !a.window.overloaded() {
		a.ceiling.cuts = 0
	}
	tick, long := a.clock.pass(a.latency, now)
	switch {
	case a.probe.on:
		a.measure()
	case float64(a.window.peak) < a.limit/2:
		a.rest()
	default:
		a.adjust(tick, long)
	}
	a.limit = min(max(a.limit, a.min), a.max)
}

// rest learns from a target that is not busy: however long it takes, that is its nature, and no limit would change it.
func (a *adaptive) rest() {
	weight := longer
	if a.latency < a.unloaded {
		weight = shorter
	}
	a.unloaded += weight * (a.latency - a.unloaded)
}

// tolerated is the longest that answers may take.
func (a *adaptive) tolerated() float64 { return max(a.unloaded*tolerance, a.unloaded+slack) }

// adjust moves the limit of a target that is busy. What may be chance counts neither for it nor against it.
func (a *adaptive) adjust(tick, long bool) {
	a.unloaded = min(a.unloaded, a.latency+a.off)
	over := (a.latency - a.off) / a.tolerated()
	switch {
	case over > headroom && long, over > sudden && tick:
		a.doubt()
	case over > sudden:
		// Load or nature: the next tick will tell. To cut now would be to starve a target that has only become slower.
	case over > 1:
		a.limit = a.limit/over + a.step()
	case over > headroom:
		a.limit += a.ceiling.allow(a.limit, a.step())
	default:
		a.limit += a.ceiling.allow(a.limit, a.limit/2)
	}
}

// step is what the limit grows by where requests have begun to wait. It grows with the limit, but slower: of gateways that
// share a target the one with the smaller limit gains on the other.
func (a *adaptive) step() float64 { return math.Sqrt(a.limit) * 2 / 3 }

// drop counts a request that the target dropped, one of so many it has, and reports whether the limit has changed. It does
// not wait for the window: who drops does so at once. A target that drops while there are few of ours has them of others.
func (a *adaptive) drop(inFlight int, now time.Time) bool {
	a.window.drops++
	if !a.window.overloaded() || float64(inFlight) < a.limit/2 {
		return false
	}
	c := &a.ceiling
	c.at = min(a.limit, float64(inFlight))
	cut := min(math.Ldexp(firstCut, c.cuts), deepestCut)
	c.cuts++
	a.limit = max(c.at*(1-cut), a.min)
	a.probe.on = false
	a.next(inFlight-1, now)
	c.since = a.window.number
	return true
}

// doubt begins a measurement.
func (a *adaptive) doubt() {
	a.probe = probe{on: true, limit: a.limit, latency: a.latency - a.off}
	a.halve()
}

func (a *adaptive) halve() {
	a.probe.last = a.latency
	a.limit = max(a.limit/2, a.min)
}

// measure takes the next step of a measurement. Its end sets the limit to what the target bears in the tolerated time: the
// requests it had, divided by the time they took, are its throughput (Little's law), and that times the tolerated time
// is how many there may be.
func (a *adaptive) measure() {
	p := &a.probe
	switch {
	case !p.settled:
		p.settled = true
	case a.latency+a.off < p.last*helps:
		a.halve()
	default:
		p.on = false
		a.unloaded = a.latency
		a.limit = p.limit * min(a.tolerated()/p.latency, 1)
	}
}

// helps is the part that the latency has to fall to for halving the limit to have been of use.
const helps = 0.8

// probe is a measurement of the latency without load, under load. The limit is halved; where requests wait in the target,
// half as many wait half as long, and it is halved again. When that has been of no use, what is measured is the target's
// own time. This finds the knee of the curve (Kleinrock, Power and Deterministic Rules of Thumb, 1979) by trying.
type probe struct {
	on bool
	// settled is set after the first window, in which other gateways may not have begun yet.
	settled bool
	// limit and latency are those before the measurement, last is the latency before its last step.
	limit, latency, last float64
}

const (
	// fewestDrops in a window that are dropPart of its answers say overload. Fewer have other reasons, which no limit helps
	// against.
	fewestDrops = 5
	dropPart    = 0.1
	// firstCut is the part of the limit taken away at first; it doubles for every further time without a good window in
	// between, up to deepestCut.
	firstCut   = 0.1
	deepestCut = 0.5
)

// ceiling remembers where the target dropped requests, as TCP does where packets were lost (ssthresh, RFC 5681): up to
// there the limit comes back fast, and then by one in each window.
type ceiling struct {
	// at is how many requests there were, 0 if none were dropped of late; cuts how often in a row. since is the first window
	// after the last time: what was admitted before tells nothing new.
	at    float64
	cuts  int
	since uint64
}

// allow returns how much of a step the limit may grow.
func (c *ceiling) allow(limit, step float64) float64 {
	near := (1 - firstCut) * c.at
	switch {
	case limit > (1+firstCut)*c.at: // there is more room than there was
		c.at = 0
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
	// patience is the number of latencies that lie between two measurements at least, so that they cost a slow target no
	// more than a fast one. A measurement takes about six.
	patience = 40
)

// clock says when to measure, by the clock on the wall: several gateways that load one target have to hold back together,
// or each measures what the others make it wait. They see about the same latency, and so come to the same moments as long
// as their clocks are within some ten milliseconds.
type clock struct{ ticks int64 }

// pass reports whether there has been a tick since it was last asked, and whether it was one of the long ones, of which
// there is every one, every second, every fourth, and so on, by the latency.
func (c *clock) pass(latency float64, now time.Time) (tick, long bool) {
	last := c.ticks
	c.ticks = now.Unix() / tickSeconds
	each := int64(1)
	for float64(each*tickSeconds*int64(time.Second)) < patience*latency {
		each *= 2
	}
	return c.ticks != last, c.ticks/each != last/each
}
