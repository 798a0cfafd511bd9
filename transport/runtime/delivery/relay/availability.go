package relay

import (
	"slices"
	"time"
)

// availability is what the relay knows about whether the subscriber accepts the deliveries of a sendGroup, or of a subqueue. queue.mu
// guards the fields.
//
// The deliveries back off while the subscriber accepts none of them, for example because its disk is full or its module does not run.
// Otherwise each event would fail separately, and cost a rolled back transaction. During the backoff the relay only sends a probe from time
// to time: a few deliveries that test whether the subscriber is back. As soon as one of them is accepted, sending continues at full speed.
type availability struct {
	backoff backoff
	// acceptedAt is when the subscriber last accepted a delivery.
	acceptedAt time.Time
	// probes counts the running Publish calls that are probes.
	probes int
}

// limitToProbe lowers the limits during a backoff.
//
// The first probes are single deliveries. But a single event might always fail. So after a long backoff, a probe has up to BatchSize first
// attempts, plus some retries. If several tenants back off, sharedBy is their number, and they divide that size. Each probe takes other
// deliveries, so a new event waits until those before it have had their turn. Such probing costs some tens of rolled back transactions
// every ten seconds.
func (a *availability) limitToProbe(lim sendLimits, sharedBy int, hasFirstAttempts bool) sendLimits {
	switch {
	case !a.backoff.isActive():
	case a.backoff.hasManyFailures() && a.probes < divideRoundingUp(lim.callsPerBatch, sharedBy):
		lim.firstAttempts = min(lim.firstAttempts, divideRoundingUp(BatchSize, sharedBy))
		lim.retries = divideRoundingUp(lim.retries, sharedBy)
	case a.probes > 0:
		lim.firstAttempts, lim.retries = 0, 0
	case hasFirstAttempts && lim.firstAttempts > 0:
		lim.firstAttempts, lim.retries = 1, 0
	default:
		lim.firstAttempts, lim.retries = 0, min(lim.retries, 1)
	}
	return lim
}

// probesAmong returns the first delivery of each Publish call during a backoff, and otherwise nil.
func (a *availability) probesAmong(batch, retries []*queuedDelivery) []*queuedDelivery {
	if !a.backoff.isActive() {
		return nil
	}
	return slices.Concat(batch[:min(len(batch), 1)], retries)
}

// beginProbe sets the mark of a delivery that is a probe. The delivery may be back in the queue before its last probe has ended.
func (a *availability) beginProbe(mark *bool) {
	if !*mark {
		*mark = true
		a.probes++
	}
}

// endProbe allows another probe, if the mark is set.
func (a *availability) endProbe(mark *bool) {
	if *mark {
		*mark = false
		a.probes--
	}
}
