package relay

import (
	"cmp"
	"container/heap"
	"slices"
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// maxQueued limits how many of one subscriber's deliveries are kept in memory. The rest wait in the log. A retrying event normally
// blocks only its own key, but other keys wait too once blocked deliveries fill this limit, or their tenant's share of it (shares.go).
const maxQueued = 65536

// maxLoadedEvents limits how many queued deliveries keep their event in memory. For the other deliveries, the event is read from the
// log before sending.
const maxLoadedEvents = 16384

// maxLoadedPayload is the size of the largest payload that a queued delivery keeps in memory. Only a message from an external system
// can be larger.
const maxLoadedPayload = 256 << 10

// queuedDelivery is a delivery in memory. queue.mu guards its mutable fields.
type queuedDelivery struct {
	model.Delivery
	subqueue *subqueue
	// snoozed is true if the handler has chosen the due time. jitter is the random part of a retry's due time.
	snoozed bool
	jitter  time.Duration
	// postponedAt is when the delivery was last postponed, that is, put back into the queue without counting a failed attempt.
	// postponements counts only the postponements during which the subscriber accepted other deliveries.
	postponedAt   time.Time
	postponements int
	lastFailure   lastFailure
	// savedReason is the error text that was last written to the log to explain why the delivery is postponed. reasonSavedAt is the
	// time of that write.
	savedReason   string
	reasonSavedAt time.Time
	// retryReason is the reason that an operator's retry has left in the log, until the sender has checked that no later event has gone
	// first. Only the holder of the delivery in flight changes it.
	retryReason string
	// probesGroup is true while the delivery is the first of a batch that tests whether the subscriber is available again. probesSubqueue is
	// the same for a test of its tenant.
	probesGroup, probesSubqueue bool
	// loweredRate is true if an external receiver has rate-limited this delivery, and the relay has lowered its send rate because of
	// that.
	loweredRate bool
	// removed is true if the delivery was dropped while it was in flight.
	removed bool
	// outdated is true if the queue was emptied for a reload from the log while this delivery was in flight. This copy of the delivery
	// may then be stale.
	outdated bool
	// revision is the version that the log had when the delivery was read, or zero on SQLite. Its Epoch lets the store ignore the
	// delivery's result if the database is restored from a backup in the meantime. savedDue is the due time that the log has.
	revision model.Revision
	savedDue time.Time
	// instance is the instance of the subscriber's module that gets this delivery next. It is set only for a subscriber with
	// long-running handlers, by jobDestination.
	instance string
	// tooOld lists the instances that have just responded that they need an upgrade for this job.
	tooOld []string
	// waitsAside is true if the last response came from model.NewAsideError. hasNews is true if another delivery of its key has arrived
	// since it was last sent.
	waitsAside, hasNews bool
	isInFlight          bool
	// needsOwnMessage is true if the delivery has been a successor in a message of which no successor was committed. successorLimit, unless
	// it is 0, limits the delivery's own successors. Both keep the relay from sending the same events in vain again and again.
	needsOwnMessage bool
	successorLimit  int
}

// hasOnlyAReason reports whether the log has no failure or due time of the delivery, which a saved reason would replace.
func (d *queuedDelivery) hasOnlyAReason() bool {
	return d.Attempts == 0 && d.savedDue.IsZero() && !d.outdated
}

// isPostponed reports whether a delivery that is due later only waits for its subscriber to be available.
func (d *queuedDelivery) isPostponed() bool { return d.Attempts == 0 && !d.snoozed }

// moveTo changes the group of a delivery that is neither due nor scheduled. The caller holds queue.mu.
func (d *queuedDelivery) moveTo(g *sendGroup) {
	if g == d.subqueue.group {
		return
	}
	d.endProbe()
	d.subqueue.resize(-1)
	d.subqueue = g.subqueueOf(d.subqueue.tenant)
	d.subqueue.resize(1)
}

// endProbe lets the group and the subqueue send another probe, if d is one. The caller holds queue.mu.
func (d *queuedDelivery) endProbe() {
	d.subqueue.group.endProbe(&d.probesGroup)
	d.subqueue.endProbe(&d.probesSubqueue)
}

// keyQueues keeps a subscriber's deliveries in order, with one FIFO queue for each event key. Only the first delivery of a key, its
// head, gets a message. A head is either due, scheduled for a later time, or in flight. The successors in its message keep their places,
// and do not count as in flight. keyQueues is not safe for concurrent use.
type keyQueues struct {
	// limit bounds size, and loadedLimit bounds loadedEvents.
	limit, loadedLimit int
	// byKey has the deliveries of each event key, oldest first.
	byKey map[string][]*queuedDelivery
	// The next delivery of each event key is in its subqueue if it is due, and in scheduled if it is due later. groups includes
	// defaultGroup, which has all topics without a group of their own, and asideGroups, which are by the awaited service.
	groups       []*sendGroup
	defaultGroup *sendGroup
	asideGroups  map[string]*sendGroup
	scheduled    dueTimeHeap
	size         int
	loadedEvents int // the number of deliveries that have their event
	// hasTenants is true if the keys belong to tenants. backsOffByTenant is true if a postponed delivery then pauses only its subqueue.
	hasTenants, backsOffByTenant bool
	// unread has the tenants whose further deliveries the reader has left in the log.
	unread map[string]*unreadRange
	// hasOutdated is true if the queues must be reloaded from the log again. It is set when a delivery that was in flight during the
	// last reload returns unfinished, because that copy may be stale.
	hasOutdated bool
}

func newKeyQueues(limit int) *keyQueues {
	g := newSendGroup("")
	return &keyQueues{
		limit: limit, loadedLimit: maxLoadedEvents, groups: []*sendGroup{g}, defaultGroup: g,
		asideGroups: make(map[string]*sendGroup), byKey: make(map[string][]*queuedDelivery), unread: make(map[string]*unreadRange),
	}
}

// full reports whether add would exceed the limit.
func (q *keyQueues) full() bool { return q.size >= q.limit }

// availabilityOf returns the availability that suffers if the subscriber postpones d.
func (q *keyQueues) availabilityOf(d *queuedDelivery) *availability {
	if q.backsOffByTenant {
		return &d.subqueue.availability
	}
	return &d.subqueue.group.availability
}

// acceptedOthersSincePostponing reports whether the subscriber has accepted any delivery since it last answered d with "try later". If
// so, the problem probably lies with d, and not with the subscriber or the tenant.
func (q *keyQueues) acceptedOthersSincePostponing(d *queuedDelivery) bool {
	return !d.postponedAt.IsZero() && q.availabilityOf(d).acceptedAt.After(d.postponedAt)
}

// add adds a delivery to the queue of its key. That is at the end, unless the delivery was parked.
func (q *keyQueues) add(delivery model.Delivery) *queuedDelivery {
	if delivery.Event != nil {
		if q.loadedEvents >= q.loadedLimit || len(delivery.Event.Data) > maxLoadedPayload {
			delivery.Event = nil
		} else {
			q.loadedEvents++
		}
	}
	group := q.defaultGroup
	if i := slices.IndexFunc(q.groups, func(g *sendGroup) bool { return g.topic != "" && g.topic == delivery.Topic }); i >= 0 {
		group = q.groups[i]
	}
	delivery.Key = tenancy.Repair(delivery.Key) // a new event must not overtake one that release 0.6 has stored
	d := &queuedDelivery{Delivery: delivery, subqueue: group.subqueueOf(q.tenantOf(delivery.Key)), snoozed: model.PauseOf(&delivery) > 0}
	if model.IsRetryReason(d.Reason) {
		d.retryReason = d.Reason
	}
	if d.Attempts > 0 {
		d.lastFailure.reason = d.Reason
	}
	// Only the log needs these texts, which would cost memory.
	d.Topic = ""
	d.Reason = ""
	d.subqueue.resize(1)
	q.size++
	q.insertInOrder(d)
	head := q.byKey[delivery.Key][0]
	if head == d {
		return d
	}
	head.hasNews = true
	if head.waitsAside && !head.isInFlight {
		q.unschedule(head)
		q.requeue(head, time.Time{})
	}
	return d
}

// insertInOrder puts a delivery before those of its key with higher ids, but behind one that is in flight. It schedules a new head.
func (q *keyQueues) insertInOrder(d *queuedDelivery) {
	queue := q.byKey[d.Key]
	i := len(queue)
	for i > 0 && queue[i-1].ID > d.ID && !queue[i-1].isInFlight {
		i--
	}
	if i == 0 && len(queue) > 0 {
		q.unschedule(queue[0])
	}
	q.byKey[d.Key] = slices.Insert(queue, i, d)
	if i == 0 {
		q.scheduleFrontDelivery(d)
	}
}

// maxAsideGroups limits the services that back off separately. Any further ones share a group.
const maxAsideGroups = 64

// setAside notes that a delivery in flight is going to wait aside. In an outage, it joins those that wait for the same service, and only
// these back off.
func (q *keyQueues) setAside(d *queuedDelivery, f model.Failure) {
	d.waitsAside = true
	if f.Verdict != model.VerdictPostponed {
		d.moveTo(q.defaultGroup)
		return
	}
	service := f.Awaited()
	if q.asideGroups[service] == nil && len(q.asideGroups) >= maxAsideGroups {
		service = ""
	}
	if q.asideGroups[service] == nil {
		q.asideGroups[service] = newSendGroup("")
		q.asideGroups[service].isAside = true
		q.groups = append(q.groups, q.asideGroups[service])
	}
	d.moveTo(q.asideGroups[service])
}

// unschedule is the reverse of scheduleFrontDelivery.
func (q *keyQueues) unschedule(d *queuedDelivery) {
	if i := slices.Index(q.scheduled, d); i >= 0 {
		heap.Remove(&q.scheduled, i)
		return
	}
	d.subqueue.removeDue(func(other *queuedDelivery) bool { return other == d })
}

// scheduleFrontDelivery schedules a delivery that has reached the front of its key's queue. The delivery may be sent at its due time, or
// at once if it has no due time.
func (q *keyQueues) scheduleFrontDelivery(d *queuedDelivery) {
	if !d.Due.IsZero() {
		heap.Push(&q.scheduled, d)
		return
	}
	d.subqueue.markDue(d)
}

// releaseScheduled passes the scheduled deliveries that have become due to their subqueues.
func (q *keyQueues) releaseScheduled(now time.Time) {
	for len(q.scheduled) > 0 && !q.scheduled[0].Due.After(now) {
		d := heap.Pop(&q.scheduled).(*queuedDelivery)
		d.subqueue.markDue(d)
	}
}

// nextDue returns the time at which the earliest scheduled delivery becomes due, or false if none is scheduled.
func (q *keyQueues) nextDue() (time.Time, bool) {
	if len(q.scheduled) == 0 {
		return time.Time{}, false
	}
	return q.scheduled[0].Due, true
}

// removeFinished removes a finished delivery, so that the next delivery of its key can be sent.
func (q *keyQueues) removeFinished(d *queuedDelivery) {
	q.subtractFromCounters(d)
	queue := q.byKey[d.Key]
	if len(queue) == 1 {
		delete(q.byKey, d.Key)
		return
	}
	queue[0] = nil
	q.byKey[d.Key] = queue[1:]
	q.scheduleFrontDelivery(queue[1])
}

// minBusyKeyQueue is the length from which a key's queue is sent together. A shorter queue would gain little.
const minBusyKeyQueue = 4

// successorsOf returns up to limit deliveries that may travel in the message of head, which is in flight. A retry travels alone.
func (q *keyQueues) successorsOf(head *queuedDelivery, limit int) (successors []*queuedDelivery) {
	if len(q.byKey[head.Key]) < minBusyKeyQueue {
		return nil
	}
	limit = min(limit, cmp.Or(head.successorLimit, limit))
	for _, d := range q.byKey[head.Key][1:] {
		isRetry := head.Attempts+d.Attempts > 0 || !d.Due.IsZero() || d.retryReason != ""
		if len(successors) == limit || d.needsOwnMessage || isRetry {
			break
		}
		successors = append(successors, d)
	}
	return successors
}

// removeSuccessors removes the committed successors of head, which is still in flight, and returns their number. It stops at a successor
// that has left the queue meanwhile. The rest are then sent again, and the subscriber skips them as duplicates.
func (q *keyQueues) removeSuccessors(head *queuedDelivery, successors []*queuedDelivery, committed int) (n int) {
	queue := q.byKey[head.Key]
	for ; n < committed && n+1 < len(queue) && queue[n+1] == successors[n]; n++ {
		q.subtractFromCounters(successors[n])
		queue[n] = nil
		queue[n+1] = head
	}
	q.byKey[head.Key] = queue[n:]
	for i, d := range successors[committed:] {
		d.needsOwnMessage = committed == 0
		d.successorLimit = 2*committed + i // the limit grows again as the key advances
	}
	return n
}

// requeue schedules a delivery that was in flight to be sent again at the time due. If the delivery was dropped meanwhile, requeue
// removes it instead. News of its key ends a wait aside. Earlier deliveries that an operator has retried meanwhile go first.
func (q *keyQueues) requeue(d *queuedDelivery, due time.Time) {
	if d.removed {
		q.removeFinished(d)
		return
	}
	d.isInFlight = false
	if d.waitsAside && d.hasNews {
		d.waitsAside = false
		d.moveTo(q.defaultGroup)
		due = time.Time{}
	}
	d.Due, q.hasOutdated = due, q.hasOutdated || d.outdated
	queue := q.byKey[d.Key]
	for i := 1; i < len(queue) && queue[i].ID < d.ID; i++ {
		queue[i-1], queue[i] = queue[i], d
	}
	q.scheduleFrontDelivery(queue[0])
}

// resetAttempts applies an operator's retry command to the deliveries whose ids are in retried. It resets their attempt counts, and
// returns the ids of all queued deliveries.
//
// A retried delivery that was scheduled for later becomes due at once, with normal priority even if it had been postponed. All other
// deliveries keep their places.
func (q *keyQueues) resetAttempts(retried map[int64]bool) (ids map[int64]bool) {
	ids = make(map[int64]bool, q.size)
	for _, queue := range q.byKey {
		for _, d := range queue {
			ids[d.ID] = true
			if retried[d.ID] {
				d.Attempts = 0
				d.Due = time.Time{}
				d.snoozed = false
			}
		}
	}
	q.scheduled = slices.DeleteFunc(q.scheduled, func(d *queuedDelivery) bool {
		if retried[d.ID] {
			d.subqueue.firstAttempts.regular = append(d.subqueue.firstAttempts.regular, d)
			d.subqueue.refile()
		}
		return retried[d.ID]
	})
	heap.Init(&q.scheduled)
	return ids
}

// retryPostponed makes all postponed deliveries due at once. Deliveries that wait for a retry after a failed attempt keep their due
// time, as do those whose handler has chosen that time.
func (q *keyQueues) retryPostponed() {
	q.scheduled = slices.DeleteFunc(q.scheduled, func(d *queuedDelivery) bool {
		if d.isPostponed() {
			d.subqueue.markDue(d)
		}
		return d.isPostponed()
	})
	heap.Init(&q.scheduled)
}

// remove removes deliveries by id. A delivery in flight is only marked, and blocks its key until its response arrives.
func (q *keyQueues) remove(ids map[int64]bool) {
	idle := q.frontDeliveriesNotInFlight()
	gone := func(d *queuedDelivery) bool { return ids[d.ID] && idle[d] }
	for _, g := range q.groups {
		g.removeDue(gone)
	}
	q.scheduled = slices.DeleteFunc(q.scheduled, gone)
	heap.Init(&q.scheduled)
	for key, queue := range q.byKey {
		head := queue[0]
		kept := queue[:0]
		for i, d := range queue {
			switch {
			case !ids[d.ID]:
				kept = append(kept, d)
			case i == 0 && !idle[d]:
				d.removed = true
				kept = append(kept, d)
			default:
				q.subtractFromCounters(d)
			}
		}
		clear(queue[len(kept):])
		switch {
		case len(kept) == 0:
			delete(q.byKey, key)
			continue
		case kept[0] != head:
			q.scheduleFrontDelivery(kept[0])
		}
		q.byKey[key] = kept
	}
}

// removeAllNotInFlight removes all deliveries that are not in flight, and returns them.
func (q *keyQueues) removeAllNotInFlight() (cleared []*queuedDelivery) {
	idle := q.frontDeliveriesNotInFlight()
	q.scheduled = nil
	q.hasOutdated = false
	for _, g := range q.groups {
		g.removeDue(func(*queuedDelivery) bool { return true })
	}
	for key, queue := range q.byKey {
		kept := 0
		if !idle[queue[0]] {
			kept = 1
		}
		for _, d := range queue[kept:] {
			cleared = append(cleared, d)
			q.subtractFromCounters(d)
		}
		if kept == 0 {
			delete(q.byKey, key)
		} else {
			q.byKey[key] = queue[:1:1]
		}
	}
	return cleared
}

// frontDeliveriesNotInFlight returns the first delivery of each key, except for deliveries that are in flight.
func (q *keyQueues) frontDeliveriesNotInFlight() map[*queuedDelivery]bool {
	idle := make(map[*queuedDelivery]bool)
	heads := slices.Clone(q.scheduled)
	for _, g := range q.groups {
		heads = append(heads, g.due()...)
	}
	for _, d := range heads {
		idle[d] = true
	}
	return idle
}

// subtractFromCounters updates the counters for a delivery that leaves the queues.
func (q *keyQueues) subtractFromCounters(d *queuedDelivery) {
	d.subqueue.resize(-1)
	if q.size--; d.Event != nil {
		q.loadedEvents--
	}
}

// dueTimeHeap is a min-heap ordered by due time, and then by id.
type dueTimeHeap []*queuedDelivery

func (h dueTimeHeap) Len() int { return len(h) }

func (h dueTimeHeap) Less(i, j int) bool {
	if h[i].Due.Equal(h[j].Due) {
		return h[i].ID < h[j].ID
	}
	return h[i].Due.Before(h[j].Due)
}

func (h dueTimeHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *dueTimeHeap) Push(x any) { *h = append(*h, x.(*queuedDelivery)) }

func (h *dueTimeHeap) Pop() any {
	last := len(*h) - 1
	d := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return d
}
