package relay

import (
	"math"
	"time"

	"holon/transport/events/internal/model"
)

const (
	// At maxPacedRate requests a second or more, an outlet is not paced. Below minPacedRate it would take too long to speed up again.
	minPacedRate, maxPacedRate = 1, 10_000
	// A refusal cuts the rate to a fraction between minCutRatio and maxCutRatio of the refused rate. The rate then levels off at twice
	// that fraction, but at most at plateauRatio.
	minCutRatio, maxCutRatio, plateauRatio = 0.05, 0.92, 0.97
	// Each refusal costs a request and a pause. To keep both costs small, the rate reaches its plateau only after rampRequests requests
	// plus those that fit into rampPauses pauses, or into maxRampTime if that is shorter.
	rampRequests, rampPauses, maxRampTime = 20, 12, time.Minute
	// minTimerWait is about the shortest wait that a timer can keep. Requests that would be closer than that are sent together.
	minTimerWait = 2 * time.Millisecond
)

// throttle spaces the requests of an outlet whose receiver limits their rate. The limit is unknown, so the rate follows the curve of
// TCP's CUBIC: it drops at a refusal, levels off just below the refused rate, and then rises faster and faster until the next refusal.
// Only accepted requests advance the curve. The zero value does not pace. A throttle is not safe for concurrent use.
type throttle struct {
	// eventsPerRequest is 0 until the receiver has refused a request.
	eventsPerRequest int
	// The rate rises from base to plateau over ramp accepted requests.
	base, plateau, ramp float64
	// accepted counts the accepted requests since cutAt, when the rate was last lowered.
	accepted float64
	cutAt    time.Time
	// nextAt is the earliest time of the next request.
	nextAt time.Time
}

// rate returns the current number of requests a second.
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

// spend advances nextAt for events that are sent now.
func (t *throttle) spend(now time.Time, events int) {
	if t.rate() < maxPacedRate {
		t.nextAt = now.Add(time.Duration(t.requests(events) / t.rate() * float64(time.Second)))
	}
}

// record updates the rate with the result of a Publish, and reports whether it has lowered the rate. The receiver's limit lies between
// the refused rate and the throughput since the last cut, so the new rate is their geometric mean.
func (t *throttle) record(began time.Time, acceptedEvents int, limit model.RateLimit) (lowered bool) {
	if !began.After(t.cutAt) { // the batch was sent before the last cut, at the old rate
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
