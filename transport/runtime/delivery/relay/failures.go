package relay

import (
	"cmp"
	"time"

	"holon/transport/runtime/delivery/model"
)

const (
	// minReportedOutage is how long a delivery is postponed again and again before operators see it. A restart is often over sooner.
	minReportedOutage = 2 * time.Second
	// maxFailingAttempt is how long an attempt after an outage may run before the outage counts as over.
	maxFailingAttempt = time.Minute
)

// Failures says why deliveries to one subscriber do not go on. It covers only those that this node has in memory.
type Failures struct {
	// Postponed counts the deliveries that wait for an outage to end or for an upgrade, with those behind them. PostponedSince and
	// PostponeReason are those of the oldest.
	Postponed      int
	PostponedSince time.Time
	PostponeReason string
	// RetryReason is the last error of the oldest delivery that has used an attempt.
	RetryReason string
}

// lastFailure is what the last attempts of a delivery have met.
type lastFailure struct {
	reason string
	// since and last are the first and the last time of its postponements in a row. They are zero after any other response.
	since, last time.Time
}

func (f *lastFailure) recordPostponement(now time.Time, err error) {
	*f = lastFailure{reason: model.FirstLine(err.Error(), MaxPauseReasonLength), since: cmp.Or(f.since, now), last: now}
}

// outage returns why and since when the first delivery of a key has been postponed. ok is false unless that is worth a report. The caller
// holds queue.mu.
func (d *queuedDelivery) outage() (reason string, since time.Time, ok bool) {
	f := d.lastFailure
	if d.snoozed || d.isInFlight && time.Since(f.last) > maxFailingAttempt {
		return "", since, false
	}
	if f.last.Sub(f.since) >= minReportedOutage {
		return f.reason, f.since, true
	}
	for _, b := range []*backoff{&d.subqueue.backoff, &d.subqueue.group.backoff} {
		if b.isActive() && b.hasManyFailures() {
			return b.reason, b.since, true
		}
	}
	return "", since, false
}

// Failures returns why deliveries to a subscriber do not go on. open is the number of its open deliveries in the log.
func (r *Relay) Failures(subscriber string, open int) (f Failures) {
	s := r.subscribers[subscriber]
	if s == nil {
		return f
	}
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	if !s.reader.deliversAnyKeys() {
		return f
	}
	var oldestPostponed, oldestRetried *queuedDelivery
	for _, deliveries := range s.queue.keys.byKey {
		d := deliveries[0]
		if _, _, isInOutage := d.outage(); isInOutage {
			f.Postponed += len(deliveries)
			oldestPostponed = older(oldestPostponed, d)
		}
		if d.Attempts > 0 {
			oldestRetried = older(oldestRetried, d)
		}
	}
	if oldestPostponed != nil {
		f.PostponeReason, f.PostponedSince, _ = oldestPostponed.outage()
	}
	if oldestRetried != nil {
		f.RetryReason = oldestRetried.lastFailure.reason
	}
	if f.Postponed > 0 && f.Postponed == s.queue.keys.size { // those in the log, or at other nodes, fare no better
		f.Postponed = max(f.Postponed, open)
	}
	return f
}

// older returns the delivery with the lower id. a may be nil.
func older(a, b *queuedDelivery) *queuedDelivery {
	if a != nil && a.ID < b.ID {
		return a
	}
	return b
}
