package relay

import (
	"container/heap"
	"time"
)

// subqueue has one tenant's due deliveries in a sendGroup. The keys that belong to no tenant share a subqueue. queue.mu guards the fields.
type subqueue struct {
	// availability is unused unless keyQueues.backsOffByTenant is true.
	availability
	group                  *sendGroup
	tenant                 string
	firstAttempts, retries dueDeliveryList
	// size counts the subqueue's deliveries in memory, due or not, and inFlight those that are being sent.
	size, inFlight int
	// turn is higher for a subqueue that has sent more recently.
	turn int64
	// awaitsProbe is true from a failure until the subqueue may send its next probe.
	awaitsProbe bool
	// positions has the subqueue's index in each of the group's heaps, plus 1. It is 0 where the subqueue is not.
	positions [3]int
}

// goesBefore prefers the subqueue with fewer deliveries in flight, so that slow jobs win no more places than quick ones.
func (sq *subqueue) goesBefore(other *subqueue) bool {
	if sq.inFlight != other.inFlight {
		return sq.inFlight < other.inFlight
	}
	return sq.turn < other.turn
}

func (sq *subqueue) probesBefore(other *subqueue) bool {
	return sq.backoff.nextTryAt().Before(other.backoff.nextTryAt())
}

// refile brings the subqueue's place in its group up to date. Call it after each change of the subqueue.
func (sq *subqueue) refile() {
	g := sq.group
	isGone := sq.size == 0 && sq.inFlight == 0
	if isGone {
		sq.availability = availability{probes: sq.probes}
	}
	if isGone && sq.tenant != "" { // a module without tenants keeps its one subqueue
		delete(g.subqueues, sq.tenant)
	}
	if sq.backoff.isActive() {
		g.failing[sq.tenant] = sq
	} else {
		delete(g.failing, sq.tenant)
		sq.awaitsProbe = false
	}
	g.awaitingProbe.set(sq, sq.awaitsProbe)
	g.withFirstAttempts.set(sq, !sq.awaitsProbe && sq.firstAttempts.len() > 0)
	g.withRetries.set(sq, !sq.awaitsProbe && sq.retries.len() > 0)
}

// endTurn puts the subqueue behind the others that have as many deliveries in flight.
func (sq *subqueue) endTurn() {
	sq.group.lastTurn++
	sq.turn = sq.group.lastTurn
	sq.refile()
}

// resize counts deliveries that join or leave the subqueue.
func (sq *subqueue) resize(delta int) {
	sq.size += delta
	sq.group.size += delta
	if sq.size == 0 {
		sq.refile()
	}
}

// addInFlight counts deliveries whose sending begins or ends. The caller then calls endTurn.
func (sq *subqueue) addInFlight(delta int) {
	sq.inFlight += delta
	sq.group.inFlight += delta
}

// markDue makes a delivery at the front of its key's queue ready to send.
func (sq *subqueue) markDue(d *queuedDelivery) {
	d.snoozed = false
	d.jitter = 0
	if d.Attempts == 0 {
		sq.firstAttempts.add(d)
	} else {
		sq.retries.add(d)
	}
	sq.refile()
}

// removeDue removes the due deliveries for which gone returns true.
func (sq *subqueue) removeDue(gone func(*queuedDelivery) bool) {
	sq.firstAttempts.remove(gone)
	sq.retries.remove(gone)
	sq.refile()
}

// takeDueOrProbe is like sendGroup.takeDueOrProbe. The caller then calls endTurn.
func (sq *subqueue) takeDueOrProbe(lim sendLimits) (batch, retries []*queuedDelivery) {
	lim = sq.limitToProbe(lim, len(sq.group.failing), sq.firstAttempts.len() > 0)
	room := lim.placesFor(sq)
	leftForRetries := room - min(lim.firstAttempts, sq.firstAttempts.len(), sq.halfOf(room))
	retries = sq.retries.take(min(lim.retries, leftForRetries))
	batch = sq.firstAttempts.take(min(lim.firstAttempts, room-len(retries)))
	for _, d := range sq.probesAmong(batch, retries) {
		sq.beginProbe(&d.probesSubqueue)
	}
	sq.addInFlight(len(batch) + len(retries))
	return batch, retries
}

// halfOf divides places between first attempts and retries, so that neither kind starves. The two take turns at an odd place.
func (sq *subqueue) halfOf(places int) int {
	taken := sq.firstAttempts.taken + sq.retries.taken
	return places/2 + places%2*(taken%2)
}

// endBackoff is called when the subscriber has accepted a delivery of the subqueue.
func (sq *subqueue) endBackoff(now time.Time) {
	if sq.backoff.isActive() {
		sq.backoff.end(now)
		sq.group.nextProbeAt = time.Time{}
		sq.refile()
	}
}

// subqueueHeap is a min-heap of subqueues. slot is its index in subqueue.positions.
type subqueueHeap struct {
	subqueues []*subqueue
	slot      int
	less      func(a, b *subqueue) bool
}

// set adds, moves or removes a subqueue.
func (h *subqueueHeap) set(sq *subqueue, isMember bool) {
	switch index := sq.positions[h.slot] - 1; {
	case isMember && index < 0:
		heap.Push(h, sq)
	case isMember:
		heap.Fix(h, index)
	case index >= 0:
		heap.Remove(h, index)
	}
}

// first returns the least subqueue, or nil.
func (h *subqueueHeap) first() *subqueue {
	if len(h.subqueues) == 0 {
		return nil
	}
	return h.subqueues[0]
}

func (h *subqueueHeap) Len() int           { return len(h.subqueues) }
func (h *subqueueHeap) Less(i, j int) bool { return h.less(h.subqueues[i], h.subqueues[j]) }

func (h *subqueueHeap) Swap(i, j int) {
	h.subqueues[i], h.subqueues[j] = h.subqueues[j], h.subqueues[i]
	h.subqueues[i].positions[h.slot] = i + 1
	h.subqueues[j].positions[h.slot] = j + 1
}

func (h *subqueueHeap) Push(x any) {
	sq := x.(*subqueue)
	h.subqueues = append(h.subqueues, sq)
	sq.positions[h.slot] = len(h.subqueues)
}

func (h *subqueueHeap) Pop() any {
	last := len(h.subqueues) - 1
	sq := h.subqueues[last]
	sq.positions[h.slot] = 0
	h.subqueues[last] = nil
	h.subqueues = h.subqueues[:last]
	return sq
}
