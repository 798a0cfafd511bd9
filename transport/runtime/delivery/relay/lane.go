package relay

import (
	"container/heap"
	"time"
)

// lane has one tenant's due deliveries in a sendGroup. The keys that belong to no tenant share a lane. queue.mu guards the fields.
type lane struct {
	// availability is unused unless keyQueues.backsOffByTenant is true.
	availability
	group                  *sendGroup
	tenant                 string
	firstAttempts, retries dueDeliveryList
	// size counts the lane's deliveries in memory, due or not, and inFlight those that are being sent.
	size, inFlight int
	// turn is higher for a lane that has sent more recently.
	turn int64
	// isResting is true from a failure until the lane may send its next probe.
	isResting bool
	// positions has the lane's index in each of the group's heaps, plus 1. It is 0 where the lane is not.
	positions [3]int
}

// goesBefore prefers the lane with fewer deliveries in flight, so that slow jobs win no more places than quick ones.
func (l *lane) goesBefore(other *lane) bool {
	if l.inFlight != other.inFlight {
		return l.inFlight < other.inFlight
	}
	return l.turn < other.turn
}

func (l *lane) probesBefore(other *lane) bool {
	return l.backoff.nextTryAt().Before(other.backoff.nextTryAt())
}

// refile brings the lane's place in its group up to date. Call it after each change of the lane.
func (l *lane) refile() {
	g := l.group
	isGone := l.size == 0 && l.inFlight == 0
	if isGone {
		l.availability = availability{probes: l.probes}
	}
	if isGone && l.tenant != "" { // a module without tenants keeps its one lane
		delete(g.lanes, l.tenant)
	}
	if l.backoff.isActive() {
		g.failing[l.tenant] = l
	} else {
		delete(g.failing, l.tenant)
		l.isResting = false
	}
	g.resting.set(l, l.isResting)
	g.withFirstAttempts.set(l, !l.isResting && l.firstAttempts.len() > 0)
	g.withRetries.set(l, !l.isResting && l.retries.len() > 0)
}

// endTurn puts the lane behind the others that have as many deliveries in flight.
func (l *lane) endTurn() {
	l.group.lastTurn++
	l.turn = l.group.lastTurn
	l.refile()
}

// resize counts deliveries that join or leave the lane.
func (l *lane) resize(delta int) {
	l.size += delta
	l.group.size += delta
	if l.size == 0 {
		l.refile()
	}
}

// addInFlight counts deliveries whose sending begins or ends. The caller then calls endTurn.
func (l *lane) addInFlight(delta int) {
	l.inFlight += delta
	l.group.inFlight += delta
}

// markDue makes a delivery at the front of its key's queue ready to send.
func (l *lane) markDue(d *queuedDelivery) {
	d.snoozed = false
	d.jitter = 0
	if d.Attempts == 0 {
		l.firstAttempts.add(d)
	} else {
		l.retries.add(d)
	}
	l.refile()
}

// removeDue removes the due deliveries for which gone returns true.
func (l *lane) removeDue(gone func(*queuedDelivery) bool) {
	l.firstAttempts.remove(gone)
	l.retries.remove(gone)
	l.refile()
}

// takeDueOrProbe is like sendGroup.takeDueOrProbe. The caller then calls endTurn.
func (l *lane) takeDueOrProbe(lim sendLimits) (batch, retries []*queuedDelivery) {
	lim = l.limitToProbe(lim, len(l.group.failing), l.firstAttempts.len() > 0)
	room := lim.placesFor(l)
	leftForRetries := room - min(lim.firstAttempts, l.firstAttempts.len(), l.halfOf(room))
	retries = l.retries.take(min(lim.retries, leftForRetries))
	batch = l.firstAttempts.take(min(lim.firstAttempts, room-len(retries)))
	for _, d := range l.probesAmong(batch, retries) {
		l.beginProbe(&d.probesLane)
	}
	l.addInFlight(len(batch) + len(retries))
	return batch, retries
}

// halfOf divides places between first attempts and retries, so that neither kind starves. The two take turns at an odd place.
func (l *lane) halfOf(places int) int {
	taken := l.firstAttempts.taken + l.retries.taken
	return places/2 + places%2*(taken%2)
}

// endBackoff is called when the subscriber has accepted a delivery of the lane.
func (l *lane) endBackoff(now time.Time) {
	if l.backoff.isActive() {
		l.backoff.end(now)
		l.group.nextProbeAt = time.Time{}
		l.refile()
	}
}

// laneHeap is a min-heap of lanes. slot is its index in lane.positions.
type laneHeap struct {
	lanes []*lane
	slot  int
	less  func(a, b *lane) bool
}

// set adds, moves or removes a lane.
func (h *laneHeap) set(l *lane, isMember bool) {
	switch index := l.positions[h.slot] - 1; {
	case isMember && index < 0:
		heap.Push(h, l)
	case isMember:
		heap.Fix(h, index)
	case index >= 0:
		heap.Remove(h, index)
	}
}

// first returns the least lane, or nil.
func (h *laneHeap) first() *lane {
	if len(h.lanes) == 0 {
		return nil
	}
	return h.lanes[0]
}

func (h *laneHeap) Len() int           { return len(h.lanes) }
func (h *laneHeap) Less(i, j int) bool { return h.less(h.lanes[i], h.lanes[j]) }

func (h *laneHeap) Swap(i, j int) {
	h.lanes[i], h.lanes[j] = h.lanes[j], h.lanes[i]
	h.lanes[i].positions[h.slot] = i + 1
	h.lanes[j].positions[h.slot] = j + 1
}

func (h *laneHeap) Push(x any) {
	l := x.(*lane)
	h.lanes = append(h.lanes, l)
	l.positions[h.slot] = len(h.lanes)
}

func (h *laneHeap) Pop() any {
	last := len(h.lanes) - 1
	l := h.lanes[last]
	l.positions[h.slot] = 0
	h.lanes[last] = nil
	h.lanes = h.lanes[:last]
	return l
}
