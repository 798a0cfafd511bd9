package relay

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// tenantProbeInterval spaces the probes of different tenants, so that thousands of failing tenants cost no more than a few hundred. An
// accepted probe lets the next tenant go at once.
const tenantProbeInterval = 50 * time.Millisecond

// sendGroup has the due deliveries that share a limit, and a backoff. A subscriber with jobs has a group for each topic, because each job
// may depend on another provider. Any other subscriber has one group. The runs of a flow share a topic, but not their providers, so those
// that have met an outage wait aside in a group for each service. queue.mu guards the fields.
//
// Each tenant has a subqueue in the group, and the subqueues take turns. If the subscriber cannot be reached, the whole group backs off.
// If it postpones a tenant's deliveries, only that subqueue does.
type sendGroup struct {
	availability
	// topic is empty unless the group is that of one topic. isAside is true if it is that of one service.
	topic   string
	isAside bool
	// subqueues has the tenants with deliveries in memory, and failing those of them that back off.
	subqueues, failing map[string]*subqueue
	// withFirstAttempts and withRetries have the subqueues with such deliveries due, except for those in awaitingProbe, which wait for their
	// next probe. No subqueue leaves awaitingProbe before nextProbeAt.
	withFirstAttempts, withRetries, awaitingProbe subqueueHeap
	nextProbeAt                                   time.Time
	// lastTurn is the highest subqueue.turn.
	lastTurn int64
	// size counts the group's deliveries in memory, due or not, and inFlight those that are being sent.
	size, inFlight int
}

func newSendGroup(topic string) *sendGroup {
	return &sendGroup{
		topic: topic, subqueues: make(map[string]*subqueue), failing: make(map[string]*subqueue),
		withFirstAttempts: subqueueHeap{slot: 0, less: (*subqueue).goesBefore},
		withRetries:       subqueueHeap{slot: 1, less: (*subqueue).goesBefore},
		awaitingProbe:     subqueueHeap{slot: 2, less: (*subqueue).probesBefore},
	}
}

// subqueueOf returns the subqueue of a tenant, to which the caller then adds a delivery.
func (g *sendGroup) subqueueOf(tenant string) *subqueue {
	if g.subqueues[tenant] == nil {
		g.lastTurn++
		g.subqueues[tenant] = &subqueue{group: g, tenant: tenant, turn: g.lastTurn}
	}
	return g.subqueues[tenant]
}

// sendLimits says how many deliveries may be put in flight.
type sendLimits struct {
	firstAttempts, retries int
	// places limits both kinds together. The last reserved places are only for a tenant that has nothing in flight, neither in this group
	// nor in sharingGroups.
	places, reserved int
	sharingGroups    []*sendGroup
	// callsPerBatch is how many Publish calls BatchSize deliveries take.
	callsPerBatch int
}

// without returns what is left of the limits after some deliveries were taken.
func (l sendLimits) without(firstAttempts, retries int) sendLimits {
	l.firstAttempts -= firstAttempts
	l.retries -= retries
	l.places -= firstAttempts + retries
	return l
}

// placesFor returns how many of the places a subqueue may take.
func (l sendLimits) placesFor(sq *subqueue) int {
	hasInFlight := func(g *sendGroup) bool {
		return g.subqueues[sq.tenant] != nil && g.subqueues[sq.tenant].inFlight > 0
	}
	if sq.inFlight > 0 || slices.ContainsFunc(l.sharingGroups, hasInFlight) {
		return max(l.places-l.reserved, 0)
	}
	return max(l.places-l.reserved, 1)
}

// takeDueOrProbe returns deliveries that are due, which then count as in flight. During a backoff it returns only a probe.
func (g *sendGroup) takeDueOrProbe(lim sendLimits) (batch, retries []*queuedDelivery) {
	batch, retries = g.takeInTurns(g.limitToProbe(lim, 1, g.withFirstAttempts.Len() > 0))
	for _, d := range g.probesAmong(batch, retries) {
		g.beginProbe(&d.probesGroup)
	}
	return batch, retries
}

// takeInTurns gives each subqueue at most one turn, and an equal share of the batch.
func (g *sendGroup) takeInTurns(lim sendLimits) (batch, retries []*queuedDelivery) {
	var served []*subqueue
	for sq := g.nextSubqueue(lim); sq != nil; sq = g.nextSubqueue(lim) {
		share := lim
		share.firstAttempts = divideRoundingUp(lim.firstAttempts, max(g.withFirstAttempts.Len(), 1))
		share.retries = divideRoundingUp(lim.retries, max(g.withRetries.Len(), 1))
		g.withFirstAttempts.set(sq, false)
		g.withRetries.set(sq, false)
		first, again := sq.takeDueOrProbe(share)
		lim = lim.without(len(first), len(again))
		batch = append(batch, first...)
		retries = append(retries, again...)
		served = append(served, sq)
	}
	for _, sq := range served {
		sq.endTurn()
	}
	return batch, retries
}

// nextSubqueue returns the subqueue whose turn it is, or nil if the limits allow none to send.
func (g *sendGroup) nextSubqueue(lim sendLimits) (next *subqueue) {
	if lim.places <= 0 {
		return nil
	}
	if lim.retries > 0 {
		next = g.withRetries.first()
	}
	if sq := g.withFirstAttempts.first(); lim.firstAttempts > 0 && sq != nil && (next == nil || sq.goesBefore(next)) {
		next = sq
	}
	if next != nil && next.inFlight > 0 && lim.places <= lim.reserved { // all later subqueues have more in flight
		return nil
	}
	return next
}

// allowNextProbe lets the next subqueue probe if its time has come. It returns the time until another subqueue may follow.
func (g *sendGroup) allowNextProbe(now time.Time) (wait time.Duration) {
	for sq := g.awaitingProbe.first(); sq != nil; sq = g.awaitingProbe.first() {
		if wait = max(sq.backoff.remainingPause(now), g.nextProbeAt.Sub(now)); wait > 0 {
			return wait
		}
		g.nextProbeAt = now.Add(tenantProbeInterval)
		sq.awaitsProbe = false
		sq.refile()
	}
	return RecheckInterval
}

// skipPauses lets the group and each of its subqueues send their next probes at once.
func (g *sendGroup) skipPauses() {
	g.backoff.skipPause()
	for _, sq := range g.failing {
		sq.awaitsProbe = false
		sq.refile()
		sq.backoff.skipPause()
	}
}

// hasDue reports whether a subqueue that awaits no probe has deliveries that are ready to send.
func (g *sendGroup) hasDue() bool { return g.withFirstAttempts.Len()+g.withRetries.Len() > 0 }

// due returns the deliveries that are ready to send, including those of subqueues that await a probe.
func (g *sendGroup) due() (all []*queuedDelivery) {
	for _, sq := range g.subqueues {
		all = append(all, slices.Concat(sq.firstAttempts.regular, sq.firstAttempts.postponed, sq.retries.regular, sq.retries.postponed)...)
	}
	return all
}

// removeDue removes the due deliveries for which gone returns true.
func (g *sendGroup) removeDue(gone func(*queuedDelivery) bool) {
	for _, sq := range g.subqueues {
		sq.removeDue(gone)
	}
}

// fillRelayState shows the group's backoff in s, or else that of the tenant which has been failing longest.
func (g *sendGroup) fillRelayState(s *RelayState) {
	switch {
	case g.backoff.isActive():
		g.backoff.fillRelayState(s)
		s.Reason = withTopic(g.topic, s.Reason)
	case len(g.failing) > 0:
		sq := slices.MinFunc(slices.Collect(maps.Values(g.failing)), func(a, b *subqueue) int {
			return cmp.Or(a.backoff.since.Compare(b.backoff.since), cmp.Compare(a.tenant, b.tenant))
		})
		sq.backoff.fillRelayState(s)
		who := describeTenant(sq.tenant)
		if len(g.failing) > 1 {
			who += fmt.Sprintf(" and %d more", len(g.failing)-1)
		}
		s.Reason = withTopic(g.topic, who+": "+s.Reason)
	}
}

func divideRoundingUp(n, by int) int { return n/by + min(n%by, 1) }
