package relay

import (
	"cmp"
	"container/heap"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

const (
	// minPause and maxPause bound the exponential backoff for an unavailable subscriber, for a postponed delivery, and for failed
	// reads of the log.
	minPause, maxPause = 250 * time.Millisecond, 10 * time.Second
	// maxRequestedPause bounds the pause that a publisher requests with events.RetryAfter.
	maxRequestedPause = time.Hour
	// MaxPauseReasonLength bounds the reason that is shown for a pause, in bytes.
	MaxPauseReasonLength = 200
	// suspectSubscriberAfter is how long a subscriber may accept nothing before the relay treats it as unavailable. The whole queue
	// then backs off, even if each delivery seemed to fail for a reason of its own. This applies only if several event keys are
	// waiting, because retrying a single key is cheap.
	suspectSubscriberAfter = time.Minute
)

var pauseBackoff = wake.Backoff{Min: minPause, Max: maxPause}

// queue holds one subscriber's unfinished deliveries in memory, and decides when they may be sent.
type queue struct {
	// changed wakes the subscriber's delivery loop, subscriberRelay.run.
	changed chan struct{}
	// retryNowCalls counts the requests to skip the backoff (calls of retryNow). A sender reads it before and after a Publish, to
	// notice a request that came while its batch was in flight.
	retryNowCalls atomic.Uint32
	// neededUpgradeAt is when a delivery last began to wait for an upgrade of the subscriber. It is nil if none has.
	neededUpgradeAt atomic.Pointer[time.Time]

	// mu guards the fields below, the queued deliveries, and the state of the subscriber's reader and destination.
	mu   sync.Mutex
	keys *keyQueues
	// behind is true while the log may have deliveries that have not been read into the queue yet. It is used only on SQLite.
	behind bool
	// lastRetryCommand is a new id after each of an operator's retries. It is used only on SQLite, whose log has no model.Revision.
	lastRetryCommand string
	// readBackoff pauses only reads of the log, so the queued deliveries are still sent.
	readBackoff backoff
}

func newQueue() *queue { return &queue{changed: make(chan struct{}, 1), keys: newKeyQueues(maxQueued)} }

// wakeDeliveryLoop wakes the subscriber's delivery loop, subscriberRelay.run.
func (q *queue) wakeDeliveryLoop() { wake.Notify(q.changed) }

// takeDue returns the deliveries that may be sent now, which then count as in flight. wait is the time until the next pause ends. The
// caller holds mu.
//
// The group with the fewest deliveries in flight goes first, and equal groups take turns. So a burst of one topic does not hold the others.
func (q *queue) takeDue(now time.Time, lim sendLimits, p places) (batch, retries []*queuedDelivery, wait time.Duration) {
	q.keys.releaseScheduled(now)
	slices.SortFunc(q.keys.groups, func(a, b *sendGroup) int { return cmp.Or(a.inFlight-b.inFlight, a.acceptedAt.Compare(b.acceptedAt)) })
	wait = RecheckInterval
	for _, g := range q.keys.groups {
		if pause := g.backoff.remainingPause(now); pause > 0 {
			wait = min(wait, pause)
			continue
		}
		wait = min(wait, g.allowNextProbe(now))
		first, again := g.takeDueOrProbe(q.limitToPlaces(lim.without(len(batch), len(retries)), g, p))
		batch = append(batch, first...)
		retries = append(retries, again...)
	}
	if due, ok := q.keys.nextDue(); ok {
		wait = min(wait, due.Sub(now))
	}
	return batch, retries, wait
}

// limitToPlaces returns the limits for one group. Without tenants, a retry needs no free place among shared ones, and waits at the
// subscriber. The caller holds mu.
func (q *queue) limitToPlaces(lim sendLimits, g *sendGroup, p places) sendLimits {
	switch {
	case p.isPerGroup:
		lim.places = p.total - g.inFlight
	case q.keys.hasTenants:
		lim.places = p.total - q.inFlight()
		lim.sharingGroups = q.keys.groups
	default:
		lim.places = math.MaxInt
	}
	if q.keys.hasTenants {
		lim.reserved = p.reserved
	}
	return lim
}

// inFlight counts the deliveries that are being sent. The caller holds mu.
func (q *queue) inFlight() (n int) {
	for _, g := range q.keys.groups {
		n += g.inFlight
	}
	return n
}

// endSending is called when a batch is no longer in flight. subqueues has the subqueue from which each delivery was taken.
func (q *queue) endSending(subqueues []*subqueue) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, sq := range subqueues {
		sq.addInFlight(-1)
		if i+1 == len(subqueues) || subqueues[i+1] != sq {
			sq.endTurn()
		}
	}
}

// roundOf returns the round to which the next sending of a delivery belongs. The caller holds mu.
func (q *queue) roundOf(d *queuedDelivery) model.Round {
	return model.Round{Epoch: d.revision.Epoch, Changes: d.revision.Changes, RetryCommand: q.lastRetryCommand, Attempts: d.Attempts, Due: d.savedDue}
}

// endProbe is called after a batch was sent, whatever the result. If the batch was testing whether the subscriber is available again,
// endProbe allows the next such test.
func (q *queue) endProbe(batch []*queuedDelivery) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, d := range batch {
		d.endProbe()
	}
}

// setAside applies a response from model.NewAsideError. For the other deliveries, such a response shows that the subscriber is
// available.
func (q *queue) setAside(d *queuedDelivery, f model.Failure) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.keys.defaultGroup.backoff.end(time.Now())
	if sq := q.keys.defaultGroup.subqueues[d.subqueue.tenant]; sq != nil {
		sq.endBackoff(time.Now())
	}
	q.keys.setAside(d, f)
}

// removeFinished removes a finished delivery, so that the next delivery of its key can be sent.
func (q *queue) removeFinished(d *queuedDelivery) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.keys.removeFinished(d)
}

// requeue puts a delivery that was in flight back at the front of its key's queue. It calls update with mu held; update may change the
// delivery, and returns when it is due again.
func (q *queue) requeue(d *queuedDelivery, update func() (due time.Time)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.keys.requeue(d, update())
}

// requeueAndBackOff puts a batch back into the queue without counting a failed attempt, and pauses its group, or else its subqueue. It
// reports whether the subscriber has been failing long enough to warn an operator.
func (q *queue) requeueAndBackOff(batch []*queuedDelivery, reason error, onlySubqueue bool) (shouldWarn bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	sq := batch[0].subqueue
	b := &sq.group.backoff
	if onlySubqueue {
		b.end(now) // the subscriber has responded
		b = &sq.backoff
		sq.awaitsProbe = true
	}
	b.recordResult(now, reason)
	sq.refile()
	for _, d := range batch {
		d.postponedAt = now
		d.lastFailure.recordPostponement(now, reason)
		q.keys.requeue(d, b.until)
	}
	return b.hasManyFailures()
}

// pauseFor backs off for at least the time that the subscriber has requested.
func (q *queue) pauseFor(g *sendGroup, pause time.Duration, reason error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	g.backoff.recordResult(now, reason)
	if until := now.Add(pause); until.After(g.backoff.requestedUntil) {
		g.backoff.requestedUntil = until
	}
}

// recordAcceptedDelivery ends the backoff of a subqueue and of its group, because the subscriber has accepted a delivery. It returns
// false if others back off, or if the subscriber has requested a pause. If resetDelay is true, the next backoff starts with the shortest
// pause.
func (q *queue) recordAcceptedDelivery(sq *subqueue, resetDelay bool) (ended bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	g := sq.group
	g.acceptedAt = time.Now()
	sq.acceptedAt = g.acceptedAt
	if resetDelay {
		g.backoff.count = 0
	}
	g.backoff.end(g.acceptedAt)
	sq.endBackoff(g.acceptedAt)
	return !q.anyGroupBacksOff()
}

// anyGroupBacksOff reports whether some deliveries wait for the subscriber to be available, if only for one tenant. The caller holds mu.
func (q *queue) anyGroupBacksOff() bool {
	return slices.ContainsFunc(q.keys.groups, func(g *sendGroup) bool { return g.backoff.isActive() || len(g.failing) > 0 })
}

// endBackoffIfEmpty ends the backoff of each empty group, for example after an operator has dropped all deliveries. Otherwise no
// successful delivery would ever end it. It reports whether the last backoff has ended. The caller holds mu.
func (q *queue) endBackoffIfEmpty(now time.Time) bool {
	if !q.anyGroupBacksOff() || q.behind {
		return false
	}
	for _, g := range q.keys.groups {
		if g.size == 0 {
			g.backoff.end(now)
		}
	}
	return !q.anyGroupBacksOff()
}

// subscriberSeemsDown reports whether the subscriber seems to be unavailable, after it has postponed a whole batch. If so, the whole
// group or subqueue should back off. Otherwise only these deliveries fail, and each should back off alone.
//
// A delivery is suspected if the subscriber postpones it twice, and accepts other deliveries in between. For a batch of one delivery,
// one such observation is enough. A larger batch needs a second observation, because it may just have met a disk with space for only a
// few events. As a result, failing deliveries delay the others by only a pause or two, and a full disk is not retried with every
// event.
func (q *queue) subscriberSeemsDown(sent []*queuedDelivery) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	a := q.keys.availabilityOf(sent[0])
	hasOtherKeys := len(q.keys.byKey) > 1
	if q.keys.backsOffByTenant {
		hasOtherKeys = sent[0].subqueue.size > len(q.keys.byKey[sent[0].Key])
	}
	hasLongAcceptedNothing := hasOtherKeys && time.Since(a.acceptedAt) >= suspectSubscriberAfter
	isUnsuspected := func(d *queuedDelivery) bool {
		isSuspectedNow := len(sent) == 1 && q.keys.acceptedOthersSincePostponing(d)
		return d.postponements == 0 && !isSuspectedNow
	}
	blamed := a.backoff.isActive() || hasLongAcceptedNothing || slices.ContainsFunc(sent, isUnsuspected)
	isProbe := sent[0].probesGroup || sent[0].probesSubqueue
	if blamed && !isProbe { // a failed probe shows nothing new about its deliveries
		for _, d := range sent {
			if q.keys.acceptedOthersSincePostponing(d) {
				d.postponements++
			}
		}
	}
	return blamed
}

// retryNow ends the current backoff pause, so that all deliveries which wait for an unavailable subscriber are sent at once. If a
// delivery is in flight now and finds the subscriber unavailable, it skips its pause too.
func (q *queue) retryNow() {
	q.retryNowCalls.Add(1)
	q.skipPauses()
}

// skipPauses ends the current backoff pause of the queue, and makes the postponed deliveries due at once. It does not affect
// deliveries in flight.
func (q *queue) skipPauses() {
	q.mu.Lock()
	q.skipGroupPauses()
	q.keys.retryPostponed()
	q.mu.Unlock()
	q.wakeDeliveryLoop()
}

// skipGroupPauses lets each group that backs off send its next probe at once. The caller holds mu.
func (q *queue) skipGroupPauses() {
	for _, g := range q.keys.groups {
		g.skipPauses()
	}
}

// shortenWaits makes all deliveries due earlier, for a test that moves time. It returns the time until the next retry, or 0 while there is
// work to do. open is the number of the subscriber's open deliveries in the log.
//
// A delivery that waits for an unavailable subscriber does not count, or moving by a day would try it thousands of times.
func (q *queue) shortenWaits(by time.Duration, open int) (next time.Duration) {
	defer q.wakeDeliveryLoop()
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	next = math.MaxInt64
	for _, d := range q.keys.scheduled {
		d.Due = d.Due.Add(-by - d.jitter)
		d.jitter = 0
		awaitsRetry := d.Attempts > 0 && d.postponedAt.IsZero()
		if d.snoozed || awaitsRetry {
			next = min(next, max(d.Due.Sub(now), 0))
		}
	}
	heap.Init(&q.keys.scheduled)
	q.keys.releaseScheduled(now)
	hasUnread := q.keys.size != open && len(q.keys.unread) == 0
	for tenant := range q.keys.unread {
		hasUnread = hasUnread || q.keys.sizeOf(tenant) == 0
	}
	for _, deliveries := range q.keys.byKey { // a poll leaves the rest of a busy key in the log
		hasUnread = hasUnread && len(deliveries) < maxQueuedPerKey
	}
	for _, g := range q.keys.groups {
		isPaused := g.backoff.remainingPause(now) > 0
		awaitsRead := g == q.keys.defaultGroup && hasUnread
		hasWork := g.hasDue() || awaitsRead
		canSend := hasWork && !isPaused
		if g.inFlight > 0 || canSend {
			next = 0
		}
	}
	return next
}

// isBackingOff reports whether a whole group backs off.
func (q *queue) isBackingOff() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.keys.groups, func(g *sendGroup) bool { return g.backoff.isActive() })
}

// waitForBackoff waits until the current pause is over. It returns false if ctx ends first.
func (q *queue) waitForBackoff(ctx context.Context) bool {
	for ctx.Err() == nil {
		q.mu.Lock()
		remaining := q.keys.defaultGroup.backoff.remainingPause(time.Now())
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
	// requestedUntil is the end of a pause that the subscriber has requested. A successful delivery does not end this pause early.
	// Only the method skipPause does.
	requestedUntil time.Time
	// count is the number of consecutive pauses, and lastPause is the length of the latest pause. endedAt is when the previous backoff
	// ended.
	count     int
	lastPause time.Duration
	endedAt   time.Time
}

func (b *backoff) isActive() bool { return !b.since.IsZero() }

// hasManyFailures reports whether the operation has failed more than three times in a row, which is worth a warning to the operator.
func (b *backoff) hasManyFailures() bool { return b.count > 3 }

// recordResult extends the backoff after an error, and ends it after a success.
func (b *backoff) recordResult(now time.Time, err error) {
	if err == nil {
		b.end(now)
		return
	}
	b.startNextPause(now, model.FirstLine(err.Error(), MaxPauseReasonLength))
}

// startNextPause starts the next, longer pause after a failure. The pause returns to its minimum only after the operation has worked for at
// least as long as the last pause. Otherwise a disk with space for just a few events would keep resetting the backoff.
func (b *backoff) startNextPause(now time.Time, reason string) {
	if b.reason = reason; now.Before(b.until) {
		return // a concurrent try has begun this pause already
	}
	if !b.isActive() {
		if b.since = now; now.Sub(b.endedAt) >= b.lastPause {
			b.count = 0
		}
	}
	b.lastPause = wake.Jitter(pauseBackoff.Delay(b.count))
	b.until = now.Add(b.lastPause)
	b.count++
}

// end makes the backoff inactive. It does nothing during a pause that the subscriber has requested.
func (b *backoff) end(now time.Time) {
	if b.isActive() && !now.Before(b.requestedUntil) {
		b.since, b.until, b.reason, b.endedAt = time.Time{}, time.Time{}, "", now
	}
}

// skipPause allows the next try at once. The backoff stays active.
func (b *backoff) skipPause() { b.until, b.requestedUntil = time.Time{}, time.Time{} }

func (b *backoff) nextTryAt() time.Time {
	if b.requestedUntil.After(b.until) {
		return b.requestedUntil
	}
	return b.until
}

// remainingPause returns the time until the next try, or 0 if that is allowed now.
func (b *backoff) remainingPause(now time.Time) time.Duration { return max(b.nextTryAt().Sub(now), 0) }

// fillRelayState copies the start, the reason and the next try of an active backoff into s, the state that is shown to operators.
func (b *backoff) fillRelayState(s *RelayState) {
	if b.isActive() {
		s.IsPaused, s.Since, s.Reason, s.Until = true, b.since, b.reason, b.nextTryAt()
	}
}
