package relay

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/events/internal/model"
	"holon/transport/wake"
)

const (
	// minPause and maxPause bound the backoff of a subscriber that is unavailable, of a postponed delivery, and of failed reads.
	minPause, maxPause = 250 * time.Millisecond, 10 * time.Second
	// maxRequestedPause bounds the pause that a publisher requests with events.RetryAfter.
	maxRequestedPause = time.Hour
	// MaxPauseReasonLength bounds the reason that is shown for a pause, in bytes.
	MaxPauseReasonLength = 200
	// suspectSubscriberAfter is for how long a subscriber may accept nothing before the queue suspects the subscriber, although each of the
	// postponed deliveries is known to fail by itself. This needs several keys: retrying a single one costs no more than a probe.
	suspectSubscriberAfter = time.Minute
)

var pauseBackoff = wake.Backoff{Min: minPause, Max: maxPause}

// queue holds one subscriber's open deliveries in memory, and decides when they may be sent.
//
// The queue backs off while the subscriber accepts nothing, for example because its disk is full or its module does not run. Otherwise each
// event would fail by itself, at the cost of one rolled back transaction. During the backoff only a probe is sent from time to time. As
// soon as the subscriber accepts any part of a probe, sending continues at full speed.
type queue struct {
	// changed wakes the loop of the subscriberRelay.
	changed chan struct{}
	// retryNowCalls lets a sender notice that retryNow was called while its batch was in flight.
	retryNowCalls atomic.Uint32

	// mu guards the fields below, the queued deliveries, and the state of the subscriber's reader and destination.
	mu   sync.Mutex
	keys *keyQueues
	// behind is true while the log may have deliveries above the cursor of a cursorReader. It is always false on PostgreSQL.
	behind bool
	// sendBackoff pauses sending. readBackoff pauses only reads of the log, so the queued deliveries are still sent.
	sendBackoff, readBackoff backoff
	// acceptedAt is when the subscriber last accepted a delivery.
	acceptedAt time.Time
	// probes counts the running Publishes that test whether the subscriber is available again.
	probes int
}

func newQueue() *queue { return &queue{changed: make(chan struct{}, 1), keys: newKeyQueues(maxQueued)} }

// notify wakes the loop of the subscriberRelay.
func (q *queue) notify() { wake.Notify(q.changed) }

// take returns due deliveries and marks them in flight. During a backoff it returns only a probe. The caller holds mu.
//
// The first probes are single deliveries, which may be ones that always fail. So after a long backoff a probe is a whole batch and up to
// eight retries, different ones each time. A new event is then part of the next probe, however many wait before it, and probing costs some
// tens of rolled back transactions every ten seconds.
func (q *queue) take(now time.Time, maxNew, maxRetries int) (batch, retries []*queuedDelivery) {
	switch {
	case !q.sendBackoff.active():
		return q.keys.takeDue(now, maxNew, maxRetries)
	case q.probes > 0:
		return q.keys.takeDue(now, 0, 0) // takes nothing, but deliveries that have become due stop waking the loop
	case q.sendBackoff.isLong():
		batch, retries = q.keys.takeDue(now, min(maxNew, BatchSize), maxRetries)
	default:
		if batch, _ = q.keys.takeDue(now, min(maxNew, 1), 0); len(batch) == 0 {
			_, retries = q.keys.takeDue(now, 0, min(maxRetries, 1))
		}
	}
	for _, d := range slices.Concat(batch[:min(len(batch), 1)], retries) { // the first delivery of each Publish
		d.isProbe = true
		q.probes++
	}
	return batch, retries
}

// endProbe records that a batch has been sent, whatever the result.
func (q *queue) endProbe(batch []*queuedDelivery) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if batch[0].isProbe {
		batch[0].isProbe = false
		q.probes--
	}
}

// done removes a delivery that was in flight, so that the next one of its key becomes due.
func (q *queue) done(d *queuedDelivery) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.keys.done(d)
}

// requeue returns a delivery that was in flight to the head of its key. update runs under mu, and returns when the delivery is due.
func (q *queue) requeue(d *queuedDelivery, update func() (due time.Time)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.keys.requeue(d, update())
}

// requeueAndBackOff returns a batch without counting an attempt, and extends the backoff. It reports whether the backoff is long by now.
func (q *queue) requeueAndBackOff(batch []*queuedDelivery, reason error) (long bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	q.sendBackoff.record(now, reason)
	for _, d := range batch {
		d.postponedAt = now
		q.keys.requeue(d, q.sendBackoff.until)
	}
	return q.sendBackoff.isLong()
}

// pauseFor backs off for at least the time that the subscriber has requested.
func (q *queue) pauseFor(pause time.Duration, reason error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	q.sendBackoff.record(now, reason)
	if until := now.Add(pause); until.After(q.sendBackoff.requestedUntil) {
		q.sendBackoff.requestedUntil = until
	}
}

// recordAccepted ends the backoff, because the subscriber has accepted a delivery. It reports false if a requested pause still lasts.
// With resetDelay, the next backoff begins with the shortest pause.
func (q *queue) recordAccepted(resetDelay bool) (ended bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.acceptedAt = time.Now()
	if resetDelay {
		q.sendBackoff.count = 0
	}
	q.sendBackoff.end(q.acceptedAt)
	return !q.sendBackoff.active()
}

// endBackoffIfEmpty ends a backoff for which no probe is left, as after an operator has dropped all deliveries. It reports whether it did.
// The caller holds mu.
func (q *queue) endBackoffIfEmpty(now time.Time) bool {
	if !q.sendBackoff.active() || q.keys.size > 0 || q.behind {
		return false
	}
	q.sendBackoff.end(now)
	return !q.sendBackoff.active()
}

// blamesSubscriber decides what it means that the subscriber has postponed a whole batch. If it returns true, the subscriber is unavailable
// and the queue should back off. Otherwise only these deliveries fail, and each should back off alone while the others continue.
//
// The deliveries are to blame if the subscriber has accepted others since it last postponed them. For a single delivery, once is enough.
// Several may have met a disk with space for only a few events, so they make the queue back off once more, and are blamed the next time.
// Stuck deliveries thus cost the others a pause or two, and a full disk is not tried with every event again and again.
func (q *queue) blamesSubscriber(sent []*queuedDelivery) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	blamed := q.sendBackoff.active() || len(q.keys.byKey) > 1 && time.Since(q.acceptedAt) >= suspectSubscriberAfter ||
		slices.ContainsFunc(sent, func(d *queuedDelivery) bool { return d.postponements == 0 && (len(sent) > 1 || !q.wasOvertaken(d)) })
	if blamed && !sent[0].isProbe { // a failed probe shows nothing new about its deliveries
		for _, d := range sent {
			if q.wasOvertaken(d) {
				d.postponements++
			}
		}
	}
	return blamed
}

// wasOvertaken reports whether the subscriber has accepted other deliveries since it last postponed d. The caller holds mu.
func (q *queue) wasOvertaken(d *queuedDelivery) bool {
	return !d.postponedAt.IsZero() && q.acceptedAt.After(d.postponedAt)
}

// retryNow ends the current pause of the queue and of its postponed deliveries, including those that are in flight and come back.
func (q *queue) retryNow() {
	q.retryNowCalls.Add(1)
	q.skipPauses()
}

// skipPauses ends the current pause of the queue and of the postponed deliveries that are not in flight.
func (q *queue) skipPauses() {
	q.mu.Lock()
	if q.sendBackoff.active() {
		q.sendBackoff.skipPause()
	}
	q.keys.retryPostponed()
	q.mu.Unlock()
	q.notify()
}

func (q *queue) isBackingOff() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.sendBackoff.active()
}

// waitForBackoff waits until the current pause is over. It returns false if ctx ends first.
func (q *queue) waitForBackoff(ctx context.Context) bool {
	for ctx.Err() == nil {
		q.mu.Lock()
		remaining := q.sendBackoff.remaining(time.Now())
		q.mu.Unlock()
		if remaining == 0 {
			return true
		}
		select {
		case <-time.After(remaining):
		case <-q.changed: // retryNow may have ended the pause
		case <-ctx.Done():
		}
	}
	return false
}

// backoff is the state of an operation that keeps failing, with a growing pause between its tries. The zero value is inactive.
type backoff struct {
	// since is when the failures began, and zero while the backoff is inactive. until is the time of the next try.
	since, until time.Time
	// reason is the text of the last error.
	reason string
	// requestedUntil is the end of a pause that the subscriber has requested. A success does not shorten it; only skipPause does.
	requestedUntil time.Time
	// count is the number of pauses in a row, lastPause the length of the last one, and endedAt the end of the previous backoff.
	count     int
	lastPause time.Duration
	endedAt   time.Time
}

func (b *backoff) active() bool { return !b.since.IsZero() }

// isLong reports whether the backoff deserves an operator's attention, which a pause or two do not.
func (b *backoff) isLong() bool { return b.count > 3 }

// record extends the backoff after an error, and ends it after a success.
func (b *backoff) record(now time.Time, err error) {
	if err == nil {
		b.end(now)
		return
	}
	b.extend(now, model.FirstLine(err.Error(), MaxPauseReasonLength))
}

// extend begins the next, longer pause. If the operation has worked for less time than its last pause, the pauses keep growing from where
// they were: a disk with space for a few events is full again after them.
func (b *backoff) extend(now time.Time, reason string) {
	if b.reason = reason; now.Before(b.until) {
		return // a concurrent try has begun this pause already
	}
	if !b.active() {
		if b.since = now; now.Sub(b.endedAt) >= b.lastPause {
			b.count = 0
		}
	}
	b.lastPause = wake.Jitter(pauseBackoff.Delay(b.count))
	b.until = now.Add(b.lastPause)
	b.count++
}

// end makes the backoff inactive, unless a requested pause still lasts.
func (b *backoff) end(now time.Time) {
	if b.active() && !now.Before(b.requestedUntil) {
		b.since, b.until, b.reason, b.endedAt = time.Time{}, time.Time{}, "", now
	}
}

// skipPause allows the next try at once. The backoff stays active.
func (b *backoff) skipPause() { b.until, b.requestedUntil = time.Time{}, time.Time{} }

func (b *backoff) nextTry() time.Time {
	if b.requestedUntil.After(b.until) {
		return b.requestedUntil
	}
	return b.until
}

// remaining returns the time until the next try, or 0 if that is allowed now.
func (b *backoff) remaining(now time.Time) time.Duration { return max(b.nextTry().Sub(now), 0) }

// describe shows an active backoff in s.
func (b *backoff) describe(s *RelayState) {
	if b.active() {
		s.Resting, s.Since, s.Reason, s.Until = true, b.since, b.reason, b.nextTry()
	}
}
