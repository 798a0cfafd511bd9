package relay

import (
	"slices"
	"time"
)

// sendGroup has the due deliveries that back off together. A subscriber with jobs has a group for each topic, because each job may depend
// on another provider. Any other subscriber has one group. The runs of a flow share a topic, but not their providers, so those that have met
// an outage wait aside in a group for each service. queue.mu guards the fields.
//
// A group backs off while the subscriber accepts none of its deliveries, for example because its disk is full or its module does not run.
// Otherwise each event would fail separately, and cost a rolled back transaction. During the backoff the group only sends a probe from time
// to time: a few deliveries that test whether the subscriber is back. As soon as one of them is accepted, sending continues at full speed.
type sendGroup struct {
	// topic is empty unless the group is that of one topic. isAside is true if it is that of one service.
	topic                  string
	isAside                bool
	firstAttempts, retries dueDeliveryList
	backoff                backoff
	// acceptedAt is when the subscriber last accepted a delivery.
	acceptedAt time.Time
	// size counts the group's deliveries in memory, due or not, and inFlight those that are being sent. probes counts the running Publish
	// calls that are probes.
	size, inFlight, probes int
}

// markDue makes a delivery at the front of its key's queue ready to send.
func (g *sendGroup) markDue(d *queuedDelivery) {
	d.snoozed = false
	d.jitter = 0
	if d.Attempts == 0 {
		g.firstAttempts.add(d)
		return
	}
	g.retries.add(d)
}

// due returns the deliveries that are ready to send.
func (g *sendGroup) due() []*queuedDelivery {
	return slices.Concat(g.firstAttempts.regular, g.firstAttempts.postponed, g.retries.regular, g.retries.postponed)
}

// takeDueOrProbe returns at most maxNew first attempts and maxRetries retries that are due.
//
// During a backoff it returns only a probe. The first probes are single deliveries. But a single event might always fail. So after a long
// backoff, a probe has up to BatchSize first attempts, which take callsPerBatch Publish calls, plus some retries. Each probe takes other
// deliveries, so a new event waits until those before it have had their turn. Such probing costs some tens of rolled back transactions
// every ten seconds.
func (g *sendGroup) takeDueOrProbe(maxNew, maxRetries, callsPerBatch int) (batch, retries []*queuedDelivery) {
	switch {
	case !g.backoff.isActive():
		return g.firstAttempts.take(maxNew), g.retries.take(maxRetries)
	case g.backoff.hasManyFailures() && g.probes < callsPerBatch:
		batch = g.firstAttempts.take(min(maxNew, BatchSize))
		retries = g.retries.take(maxRetries)
	case g.probes == 0:
		if batch = g.firstAttempts.take(min(maxNew, 1)); len(batch) == 0 {
			retries = g.retries.take(min(maxRetries, 1))
		}
	}
	for _, d := range slices.Concat(batch[:min(len(batch), 1)], retries) { // the first delivery of each Publish
		if !d.isProbe { // the delivery may be back in the queue before its last probe has ended
			d.isProbe = true
			g.probes++
		}
	}
	return batch, retries
}

// postponedShare reserves every fourth send for deliveries that the subscriber has postponed before. It applies while both postponed
// and other deliveries are ready to send.
const postponedShare = 4

// dueDeliveryList has the deliveries that are ready to send, in the order in which they became due. Postponed deliveries are in a separate
// list, because they may fail again and must not block the others. They still get a share of the sends, because their problem may be
// over.
type dueDeliveryList struct {
	regular, postponed []*queuedDelivery
	taken              int
}

func (l *dueDeliveryList) add(d *queuedDelivery) {
	if d.postponedAt.IsZero() {
		l.regular = append(l.regular, d)
		return
	}
	l.postponed = append(l.postponed, d)
}

// take removes and returns up to limit deliveries.
func (l *dueDeliveryList) take(limit int) []*queuedDelivery {
	out := make([]*queuedDelivery, 0, min(limit, len(l.regular)+len(l.postponed)))
	for len(out) < cap(out) {
		from := &l.regular
		if len(l.postponed) > 0 && (len(l.regular) == 0 || l.taken%postponedShare == postponedShare-1) {
			from = &l.postponed
		}
		l.taken++
		d := popFront(from)
		d.isInFlight = true
		d.waitsAside = false
		d.hasNews = false
		out = append(out, d)
	}
	return out
}

// remove removes the deliveries for which gone returns true.
func (l *dueDeliveryList) remove(gone func(*queuedDelivery) bool) {
	l.regular = slices.DeleteFunc(l.regular, gone)
	l.postponed = slices.DeleteFunc(l.postponed, gone)
}

// popFront removes and returns the first element of a slice.
func popFront(list *[]*queuedDelivery) *queuedDelivery {
	d := (*list)[0]
	(*list)[0] = nil
	if *list = (*list)[1:]; len(*list) == 0 {
		*list = nil // releases the underlying array
	}
	return d
}
