package relay

import (
	"math"
	"time"

	"holon/transport/events/internal/model"
)

const (
	// From maxPacedRate requests a second on, an outlet is not paced. Below minPacedRate it would take too long to speed up again.
	minPacedRate, maxPacedRate = 1, 10_000
	// A refusal sets the rate to between these parts of the refused rate. It then levels off at twice that, or at plateauRatio.
	minCutRatio, maxCutRatio, plateauRatio = 0.05, 0.92, 0.97
	// Each refusal costs a request and a pause. To keep both costs small, the rate reaches its plateau only after rampRequests requests
	// plus those that fit into rampPauses pauses, or into maxRampTime if that is shorter.
	rampRequests, rampPauses, maxRampTime = 20, 12, time.Minute
	// minTimerWait is about the shortest wait that a timer keeps. Requests that are closer than that go together.
	minTimerWait = 2 * time.Millisecond
)

// throttle spaces the requests of an outlet whose receiver limits their rate. The receiver does not tell its limit, so the rate follows
// the curve of TCP's CUBIC: it drops at a refusal, levels off just below the refused rate, and then rises faster and faster until the
// next refusal. Only accepted requests advance the curve. The zero value does not pace. Not safe for concurrent use.
type throttle struct {
	// eventsPerRequest is 0 until the receiver has refused a request.
	eventsPerRequest int
	// The rate rises from base to plateau over ramp accepted requests.
	base, plateau, ramp float64
	// accepted counts the requests since cutAt, when the rate was last lowered.
	accepted float64
	cutAt    time.Time
	// nextAt is the earliest time of the next request.
	nextAt time.Time
}

// rate returns the present number of requests a second.
func (t *throttle) rate() float64 {
	if t.ramp == 0 {
		return maxPacedRate
	}
	x := t.accepted/t.ramp - 1
	return min(t.plateau+(t.plateau-t.base)*x*x*x, maxPacedRate)
}

// requests returns how many requests the events need.
func (t *throttle) requests(events int) float64 {
	return math.Ceil(float64(events) / float64(max(t.eventsPerRequest, 1)))
}

// allowance returns how many events may be sent together, once nextAt has come.
func (t *throttle) allowance() int {
	if t.rate() == maxPacedRate {
		return math.MaxInt
	}
	return t.eventsPerRequest * int(1+t.rate()*minTimerWait.Seconds())
}

// spend moves nextAt for events that are sent now.
func (t *throttle) spend(now time.Time, events int) {
	if t.rate() < maxPacedRate {
		t.nextAt = now.Add(time.Duration(t.requests(events) / t.rate() * float64(time.Second)))
	}
}

// record takes the result of a Publish that began at a time, and reports whether its refusal has lowered the rate. The limit lies between
// the refused rate and the throughput since the last cut, so the new rate is their geometric mean.
func (t *throttle) record(began time.Time, acceptedEvents int, limit model.RateLimit) (lowered bool) {
	if !began.After(t.cutAt) { // it was sent at a rate that has been cut since
		return false
	}
	if t.accepted += t.requests(acceptedEvents); limit.EventsPerRequest == 0 || t.accepted == 0 {
		return false
	}
	refused, throughput := max(t.rate(), minPacedRate), t.accepted/time.Since(t.cutAt).Seconds()
	ratio := min(max(math.Sqrt(throughput/refused), minCutRatio), maxCutRatio)
	t.base, t.plateau = refused*ratio, refused*min(2*ratio, plateauRatio)
	t.ramp = rampRequests + t.base*min(rampPauses*max(limit.Pause, minPause).Seconds(), maxRampTime.Seconds())
	t.eventsPerRequest, t.accepted, t.cutAt = limit.EventsPerRequest, 0, time.Now()
	return true
}
