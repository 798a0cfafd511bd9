package relay

import (
	"math"
	"time"

	"holon/transport/runtime/delivery/model"
)

const (
	// minPacedRate and maxPacedRate bound the send rate, in requests per second. At maxPacedRate, throttling is off. The minimum
	// exists because recovering from a lower rate would take too long.
	minPacedRate, maxPacedRate = 1, 10_000
	// These ratios shape the send rate after a rate-limit error. The rate first drops to a fraction of the old rate, between
	// minCutRatio and maxCutRatio. It then rises, and levels off at twice that fraction, but at most at plateauRatio. For example, a
	// rate that drops to 30 % levels off at 60 %.
	minCutRatio, maxCutRatio, plateauRatio = 0.05, 0.92, 0.97
	// These constants set how slowly the send rate recovers after a rate-limit error. The recovery should be slow, because each such
	// error costs a request and a pause.
	//
	// The recovery is measured in requests: rampRequests, plus the requests that the lowered rate allows in a certain time. That time
	// is rampPauses times the length of the pause, but at most maxRampTime.
	rampRequests, rampPauses, maxRampTime = 20, 12, time.Minute
	// minTimerWait is about the shortest wait that a Go timer measures reliably. Requests that are due closer together than that are
	// sent at the same time.
	minTimerWait = 2 * time.Millisecond
)

// throttle limits the rate of requests to an external receiver whose rate limit is unknown. It searches for the limit as TCP's CUBIC
// does. The send rate drops at a rate-limit error, and then recovers to just below the rate that was refused. From there it rises
// faster and faster until the next error. Only accepted requests raise the rate.
//
// The zero value does not limit anything. A throttle is not safe for concurrent use.
type throttle struct {
	// eventsPerRequest is how many events one request to the receiver carries. It is 0 until the first rate-limit error.
	eventsPerRequest int
	// After a rate-limit error, the send rate starts at base and levels off at plateau, both in requests per second. ramp is how many
	// accepted requests it takes to get from base to plateau.
	base, plateau, ramp float64
	// accepted counts the accepted requests since cutAt, when the rate was last lowered.
	accepted float64
	cutAt    time.Time
	// nextAt is the earliest time of the next request.
	nextAt time.Time
}

// requestsPerSecond returns the current number of requests a second.
func (t *throttle) requestsPerSecond() float64 {
	if t.ramp == 0 {
		return maxPacedRate
	}
	x := t.accepted/t.ramp - 1
	return min(t.plateau+(t.plateau-t.base)*x*x*x, maxPacedRate)
}

// requestsNeeded returns how many requests to the receiver are needed for a number of events.
func (t *throttle) requestsNeeded(eventCount int) float64 {
	return math.Ceil(float64(eventCount) / float64(max(t.eventsPerRequest, 1)))
}

// maxEventsPerSend returns how many events may be sent together when the next request is due.
func (t *throttle) maxEventsPerSend() int {
	if t.requestsPerSecond() == maxPacedRate {
		return math.MaxInt
	}
	return t.eventsPerRequest * int(1+t.requestsPerSecond()*minTimerWait.Seconds())
}

// recordSend records that events are being sent now, and delays the next request to match the current rate.
func (t *throttle) recordSend(now time.Time, events int) {
	if t.requestsPerSecond() < maxPacedRate {
		t.nextAt = now.Add(time.Duration(t.requestsNeeded(events) / t.requestsPerSecond() * float64(time.Second)))
	}
}

// adjustRate updates the send rate with the result of a Publish call, and reports whether it has lowered the rate.
//
// After a rate-limit error, the receiver's real limit lies between two known rates. The upper is the rate that was just refused. The
// lower is the average throughput since the previous reduction. The new rate is their geometric mean.
func (t *throttle) adjustRate(began time.Time, acceptedEvents int, limit model.RateLimit) (lowered bool) {
	if !began.After(t.cutAt) { // the batch was sent before the last cut, at the old rate
		return false
	}
	if t.accepted += t.requestsNeeded(acceptedEvents); limit.EventsPerRequest == 0 || t.accepted == 0 {
		return false
	}
	refused, throughput := max(t.requestsPerSecond(), minPacedRate), t.accepted/time.Since(t.cutAt).Seconds()
	ratio := min(max(math.Sqrt(throughput/refused), minCutRatio), maxCutRatio)
	t.base, t.plateau = refused*ratio, refused*min(2*ratio, plateauRatio)
	t.ramp = rampRequests + t.base*min(rampPauses*max(limit.Pause, minPause).Seconds(), maxRampTime.Seconds())
	t.eventsPerRequest, t.accepted, t.cutAt = limit.EventsPerRequest, 0, time.Now()
	return true
}
