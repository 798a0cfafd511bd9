package events

import (
	"container/heap"
	"slices"
	"time"
)

// lanesLimit is how many open deliveries of one subscriber are kept in memory; the rest waits on disk. A retrying
// event holds back its key alone as long as no more than this wait behind retrying ones.
const lanesLimit = 65536

// payloadLimit is how many of them keep their event at hand. Others are read again when their turn comes.
const payloadLimit = 16384

// item is a delivery in its lane.
type item struct {
	Delivery
	// off is when it was last put off: not refused, to come again. rests counts how often that was while others were taken.
	off   time.Time
	rests int
	// delay is the reason for that, once it is written down, and delayNoted when that was.
	delay      string
	delayNoted time.Time
	// probe says that it is under way, the first of its batch, to find out whether a rest is over.
	probe bool
	// slowed says that a refusal of it has lowered the rate of an outlet.
	slowed bool
	// removed says that the delivery was dropped while it was in flight.
	removed bool
	// outdated says that a shared log was read anew while the delivery was in flight.
	outdated bool
	// epoch is that of a shared log when the delivery was read.
	epoch string
	// instance is where a job that was just taken is to go.
	instance string
}

// lanes keep one subscriber's open deliveries in order: those of a key one after the other, keys side by side. A lane's
// head is in one of three places: ready, waiting for its time, or in flight. Not safe for concurrent use.
type lanes struct {
	limit int
	// byKey holds each key's deliveries, the head first.
	byKey map[string][]*item
	// Heads that are due: first-comers, and those that were refused before.
	ready, tried heads
	waiting      byDue
	size         int
	loaded       int // items that hold their event
	// outdated says that an outdated item was put back.
	outdated bool
}

func newLanes(limit int) *lanes { return &lanes{limit: limit, byKey: make(map[string][]*item)} }

// full reports whether add would go over the limit.
func (l *lanes) full() bool { return l.size >= l.limit }

// add puts a delivery at the end of its lane.
func (l *lanes) add(d Delivery) *item {
	if d.Event != nil {
		if l.loaded >= payloadLimit {
			d.Event = nil
		} else {
			l.loaded++
		}
	}
	it := &item{Delivery: d}
	l.size++
	l.byKey[d.Key] = append(l.byKey[d.Key], it)
	if len(l.byKey[d.Key]) == 1 {
		l.stand(it)
	}
	return it
}

// stand puts a lane's head where it belongs.
func (l *lanes) stand(it *item) {
	if !it.Due.IsZero() {
		heap.Push(&l.waiting, it)
		return
	}
	l.queue(it)
}

// queue puts a head that is due in the line of its kind.
func (l *lanes) queue(it *item) {
	if it.Attempts == 0 {
		l.ready.add(it)
		return
	}
	l.tried.add(it)
}

// take returns heads that are due and leaves them in flight: up to n that were never refused, and up to m that were.
func (l *lanes) take(now time.Time, n, m int) (fresh, tried []*item) {
	for len(l.waiting) > 0 && !l.waiting[0].Due.After(now) {
		l.queue(heap.Pop(&l.waiting).(*item))
	}
	return l.ready.take(n), l.tried.take(m)
}

// next returns when the first waiting head is due, false when none waits.
func (l *lanes) next() (time.Time, bool) {
	if len(l.waiting) == 0 {
		return time.Time{}, false
	}
	return l.waiting[0].Due, true
}

// done ends an item that was in flight, and lets its key go on.
func (l *lanes) done(it *item) {
	if it.Event != nil {
		l.loaded--
	}
	l.size--
	lane := l.byKey[it.Key]
	if len(lane) == 1 {
		delete(l.byKey, it.Key)
		return
	}
	lane[0] = nil
	l.byKey[it.Key] = lane[1:]
	l.stand(lane[1])
}

// later puts an item that was in flight back to the head of its lane, to be taken at its time.
func (l *lanes) later(it *item, due time.Time) {
	if it.removed {
		l.done(it)
		return
	}
	it.Due, l.outdated = due, l.outdated || it.outdated
	l.stand(it)
}

// revive makes those of the deliveries due at once that wait here, with their past forgotten, and returns the ids of all
// that are here. One that was put off stands with those that were not: it is asked for. One that is behind another,
// ready or in flight stays where it is.
func (l *lanes) revive(asked map[int64]bool) (ids map[int64]bool) {
	ids = make(map[int64]bool, l.size)
	here := make(map[*item]bool)
	for _, lane := range l.byKey {
		for _, it := range lane {
			ids[it.ID] = true
			if asked[it.ID] {
				here[it] = true
				it.Attempts = 0
			}
		}
	}
	l.waiting = slices.DeleteFunc(l.waiting, func(it *item) bool {
		if here[it] {
			l.ready.first = append(l.ready.first, it)
		}
		return here[it]
	})
	heap.Init(&l.waiting)
	for it := range here {
		it.Due = time.Time{}
	}
	return ids
}

// hurry makes those due that wait because they were put off, and not because they were refused.
func (l *lanes) hurry() {
	l.waiting = slices.DeleteFunc(l.waiting, func(it *item) bool {
		if it.Attempts == 0 {
			l.queue(it)
		}
		return it.Attempts == 0
	})
	heap.Init(&l.waiting)
}

// remove forgets deliveries by id. One that is in flight holds its key until it has landed.
func (l *lanes) remove(ids map[int64]bool) {
	here := make(map[*item]bool) // heads that are not in flight
	for _, due := range [][]*item{l.ready.first, l.ready.late, l.tried.first, l.tried.late, l.waiting} {
		for _, it := range due {
			here[it] = true
		}
	}
	gone := func(it *item) bool { return ids[it.ID] && here[it] }
	l.ready.remove(gone)
	l.tried.remove(gone)
	l.waiting = slices.DeleteFunc(l.waiting, gone)
	heap.Init(&l.waiting)
	for key, lane := range l.byKey {
		head := lane[0]
		kept := lane[:0]
		for i, it := range lane {
			switch {
			case !ids[it.ID]:
				kept = append(kept, it)
			case i == 0 && !here[it]:
				it.removed = true
				kept = append(kept, it)
			default:
				if it.Event != nil {
					l.loaded--
				}
				l.size--
			}
		}
		clear(lane[len(kept):])
		switch {
		case len(kept) == 0:
			delete(l.byKey, key)
			continue
		case kept[0] != head:
			l.stand(kept[0])
		}
		l.byKey[key] = kept
	}
}

// forget forgets all but what is in flight, and returns what it has forgotten.
func (l *lanes) forget() (forgotten []*item) {
	here := make(map[*item]bool) // heads that are not in flight
	for _, due := range [][]*item{l.ready.first, l.ready.late, l.tried.first, l.tried.late, l.waiting} {
		for _, it := range due {
			here[it] = true
		}
	}
	l.ready, l.tried, l.waiting, l.outdated = heads{}, heads{}, nil, false
	for key, lane := range l.byKey {
		kept := 0
		if !here[lane[0]] {
			kept = 1
		}
		for _, it := range lane[kept:] {
			forgotten = append(forgotten, it)
			l.size--
			if it.Event != nil {
				l.loaded--
			}
		}
		if kept == 0 {
			delete(l.byKey, key)
		} else {
			l.byKey[key] = lane[:1:1]
		}
	}
	return forgotten
}

// byDue is a heap, the first due on top, and of those that are due together the one that was committed first.
type byDue []*item

func (h byDue) Len() int { return len(h) }
func (h byDue) Less(i, j int) bool {
	if h[i].Due.Equal(h[j].Due) {
		return h[i].ID < h[j].ID
	}
	return h[i].Due.Before(h[j].Due)
}
func (h byDue) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *byDue) Push(x any)   { *h = append(*h, x.(*item)) }
func (h *byDue) Pop() any {
	last := len(*h) - 1
	it := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return it
}

// lateShare is how many are taken for each that was put off before, as long as there are both kinds.
const lateShare = 4

// heads are those of lanes that are due, in the order they became so. Those that were put off before stand apart: what has
// kept them may keep them still, and must not keep those behind them. As it may also be over, every fourth is one of them.
type heads struct {
	first, late []*item
	taken       int
}

func (h *heads) add(it *item) {
	if it.off.IsZero() {
		h.first = append(h.first, it)
		return
	}
	h.late = append(h.late, it)
}

// take returns up to n of them.
func (h *heads) take(n int) []*item {
	out := make([]*item, 0, min(n, len(h.first)+len(h.late)))
	for len(out) < cap(out) {
		from := &h.first
		if len(h.late) > 0 && (len(h.first) == 0 || h.taken%lateShare == lateShare-1) {
			from = &h.late
		}
		h.taken++
		out = append(out, pop(from))
	}
	return out
}

// remove takes out those that are gone.
func (h *heads) remove(gone func(*item) bool) {
	h.first = slices.DeleteFunc(h.first, gone)
	h.late = slices.DeleteFunc(h.late, gone)
}

// pop takes the first of some items.
func pop(items *[]*item) *item {
	it := (*items)[0]
	(*items)[0] = nil
	if *items = (*items)[1:]; len(*items) == 0 {
		*items = nil // lets go of the array that the slice has walked through
	}
	return it
}
