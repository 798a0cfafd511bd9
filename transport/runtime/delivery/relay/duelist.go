package relay

import "slices"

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

func (l *dueDeliveryList) len() int { return len(l.regular) + len(l.postponed) }

// take removes and returns up to limit deliveries.
func (l *dueDeliveryList) take(limit int) []*queuedDelivery {
	out := make([]*queuedDelivery, 0, min(limit, l.len()))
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
