package relay

import (
	"container/heap"
	"slices"
	"time"

	"holon/transport/events/internal/model"
)

// maxQueued is how many open deliveries of one subscriber are kept in memory; the rest waits on disk. A retrying
// event holds back its key alone as long as no more than this wait behind retrying ones.
const maxQueued = 65536

// maxLoadedEvents is how many of them keep their event at hand. Others are read again when their turn comes.
const maxLoadedEvents = 16384

// queuedDelivery is a delivery in its lane.
type queuedDelivery struct {
	model.Delivery
	// postponedAt is when it was last put off: not refused, to come again. rests counts how often that was while others were taken.
	postponedAt   time.Time
	postponements int
	// savedReason is the reason for that, once it is written down, and reasonSavedAt when that was.
	savedReason   string
	reasonSavedAt time.Time
	// isProbe says that it is under way, the first of its batch, to find out whether a rest is over.
	isProbe bool
	// loweredRate says that a refusal of it has lowered the rate of an outlet.
	loweredRate bool
	// removed says that the delivery was dropped while it was in flight.
	removed bool
	// outdated says that a shared log was read anew while the delivery was in flight.
	outdated bool
	// epoch is that of a shared log when the delivery was read.
	epoch string
	// instance is where a job that was just taken is to go.
	instance string
}

// keyQueues keep one subscriber's open deliveries in order: those of a key one after the other, keys side by side. A lane's
// head is in one of three places: ready, waiting for its time, or in flight. Not safe for concurrent use.
type keyQueues struct {
	limit int
	// byKey holds each key's deliveries, the head first.
	byKey map[string][]*queuedDelivery
	// Heads that are due: first-comers, and those that were refused before.
	firstAttempts, retries dueList
	scheduled              dueHeap
	size                   int
	loadedEvents           int // items that hold their event
	// hasOutdated says that an outdated item was put back.
	hasOutdated bool
}

func newKeyQueues(limit int) *keyQueues {
	return &keyQueues{limit: limit, byKey: make(map[string][]*queuedDelivery)}
}

// full reports whether add would go over the limit.
func (q *keyQueues) full() bool { return q.size >= q.limit }

// wantsMore reports whether the queues are at most half full, so that a read of the log is worthwhile.
func (q *keyQueues) wantsMore() bool { return q.size <= q.limit/2 }

// add puts a delivery at the end of its lane.
func (q *keyQueues) add(delivery model.Delivery) *queuedDelivery {
	if delivery.Event != nil {
		if q.loadedEvents >= maxLoadedEvents {
			delivery.Event = nil
		} else {
			q.loadedEvents++
		}
	}
	d := &queuedDelivery{Delivery: delivery}
	q.size++
	q.byKey[delivery.Key] = append(q.byKey[delivery.Key], d)
	if len(q.byKey[delivery.Key]) == 1 {
		q.placeHead(d)
	}
	return d
}

// placeHead puts a lane's head where it belongs.
func (q *keyQueues) placeHead(d *queuedDelivery) {
	if !d.Due.IsZero() {
		heap.Push(&q.scheduled, d)
		return
	}
	q.markDue(d)
}

// markDue puts a head that is due in the line of its kind.
func (q *keyQueues) markDue(d *queuedDelivery) {
	if d.Attempts == 0 {
		q.firstAttempts.add(d)
		return
	}
	q.retries.add(d)
}

// takeDue returns heads that are due and leaves them in flight: up to n that were never refused, and up to m that were.
func (q *keyQueues) takeDue(now time.Time, maxNew, maxRetries int) (first, retries []*queuedDelivery) {
	for len(q.scheduled) > 0 && !q.scheduled[0].Due.After(now) {
		q.markDue(heap.Pop(&q.scheduled).(*queuedDelivery))
	}
	return q.firstAttempts.take(maxNew), q.retries.take(maxRetries)
}

// nextDue returns when the first waiting head is due, false when none waits.
func (q *keyQueues) nextDue() (time.Time, bool) {
	if len(q.scheduled) == 0 {
		return time.Time{}, false
	}
	return q.scheduled[0].Due, true
}

// done ends an item that was in flight, and lets its key go on.
func (q *keyQueues) done(d *queuedDelivery) {
	q.uncount(d)
	queue := q.byKey[d.Key]
	if len(queue) == 1 {
		delete(q.byKey, d.Key)
		return
	}
	queue[0] = nil
	q.byKey[d.Key] = queue[1:]
	q.placeHead(queue[1])
}

// requeue puts an item that was in flight back to the head of its lane, to be taken at its time.
func (q *keyQueues) requeue(d *queuedDelivery, due time.Time) {
	if d.removed {
		q.done(d)
		return
	}
	d.Due, q.hasOutdated = due, q.hasOutdated || d.outdated
	q.placeHead(d)
}

// resetAttempts makes those of the deliveries due at once that wait here, with their past forgotten, and returns the ids of all
// that are here. One that was put off stands with those that were not: it is asked for. One that is behind another,
// ready or in flight stays where it is.
func (q *keyQueues) resetAttempts(retried map[int64]bool) (ids map[int64]bool) {
	ids = make(map[int64]bool, q.size)
	reset := make(map[*queuedDelivery]bool)
	for _, queue := range q.byKey {
		for _, d := range queue {
			ids[d.ID] = true
			if retried[d.ID] {
				reset[d] = true
				d.Attempts = 0
			}
		}
	}
	q.scheduled = slices.DeleteFunc(q.scheduled, func(d *queuedDelivery) bool {
		if reset[d] {
			q.firstAttempts.regular = append(q.firstAttempts.regular, d)
		}
		return reset[d]
	})
	heap.Init(&q.scheduled)
	for d := range reset {
		d.Due = time.Time{}
	}
	return ids
}

// retryPostponed makes those due that wait because they were put off, and not because they were refused.
func (q *keyQueues) retryPostponed() {
	q.scheduled = slices.DeleteFunc(q.scheduled, func(d *queuedDelivery) bool {
		if d.Attempts == 0 {
			q.markDue(d)
		}
		return d.Attempts == 0
	})
	heap.Init(&q.scheduled)
}

// remove forgets deliveries by id. One that is in flight holds its key until it has landed.
func (q *keyQueues) remove(ids map[int64]bool) {
	idle := q.idleHeads()
	gone := func(d *queuedDelivery) bool { return ids[d.ID] && idle[d] }
	q.firstAttempts.remove(gone)
	q.retries.remove(gone)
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
				q.uncount(d)
			}
		}
		clear(queue[len(kept):])
		switch {
		case len(kept) == 0:
			delete(q.byKey, key)
			continue
		case kept[0] != head:
			q.placeHead(kept[0])
		}
		q.byKey[key] = kept
	}
}

// clearIdle forgets all but what is in flight, and returns what it has forgotten.
func (q *keyQueues) clearIdle() (cleared []*queuedDelivery) {
	idle := q.idleHeads()
	q.firstAttempts, q.retries, q.scheduled, q.hasOutdated = dueList{}, dueList{}, nil, false
	for key, queue := range q.byKey {
		kept := 0
		if !idle[queue[0]] {
			kept = 1
		}
		for _, d := range queue[kept:] {
			cleared = append(cleared, d)
			q.uncount(d)
		}
		if kept == 0 {
			delete(q.byKey, key)
		} else {
			q.byKey[key] = queue[:1:1]
		}
	}
	return cleared
}

// idleHeads returns the heads that are not in flight.
func (q *keyQueues) idleHeads() map[*queuedDelivery]bool {
	idle := make(map[*queuedDelivery]bool)
	for _, d := range slices.Concat(q.firstAttempts.regular, q.firstAttempts.postponed, q.retries.regular, q.retries.postponed, q.scheduled) {
		idle[d] = true
	}
	return idle
}

// uncount updates the counters for a delivery that leaves the queues.
func (q *keyQueues) uncount(d *queuedDelivery) {
	if q.size--; d.Event != nil {
		q.loadedEvents--
	}
}

// dueHeap is a heap, the first due on top, and of those that are due together the one that was committed first.
type dueHeap []*queuedDelivery

func (h dueHeap) Len() int { return len(h) }

func (h dueHeap) Less(i, j int) bool {
	if h[i].Due.Equal(h[j].Due) {
		return h[i].ID < h[j].ID
	}
	return h[i].Due.Before(h[j].Due)
}

func (h dueHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *dueHeap) Push(x any) { *h = append(*h, x.(*queuedDelivery)) }

func (h *dueHeap) Pop() any {
	last := len(*h) - 1
	d := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return d
}

// postponedShare is how many are taken for each that was put off before, as long as there are both kinds.
const postponedShare = 4

// dueList are those of lanes that are due, in the order they became so. Those that were put off before stand apart: what has
// kept them may keep them still, and must not keep those behind them. As it may also be over, every fourth is one of them.
type dueList struct {
	regular, postponed []*queuedDelivery
	taken              int
}

func (l *dueList) add(d *queuedDelivery) {
	if d.postponedAt.IsZero() {
		l.regular = append(l.regular, d)
		return
	}
	l.postponed = append(l.postponed, d)
}

// take returns up to n of them.
func (l *dueList) take(n int) []*queuedDelivery {
	out := make([]*queuedDelivery, 0, min(n, len(l.regular)+len(l.postponed)))
	for len(out) < cap(out) {
		from := &l.regular
		if len(l.postponed) > 0 && (len(l.regular) == 0 || l.taken%postponedShare == postponedShare-1) {
			from = &l.postponed
		}
		l.taken++
		out = append(out, popFront(from))
	}
	return out
}

// remove takes out those that are gone.
func (l *dueList) remove(gone func(*queuedDelivery) bool) {
	l.regular = slices.DeleteFunc(l.regular, gone)
	l.postponed = slices.DeleteFunc(l.postponed, gone)
}

// popFront takes the first of some items.
func popFront(items *[]*queuedDelivery) *queuedDelivery {
	d := (*items)[0]
	(*items)[0] = nil
	if *items = (*items)[1:]; len(*items) == 0 {
		*items = nil // lets go of the array that the slice has walked through
	}
	return d
}
