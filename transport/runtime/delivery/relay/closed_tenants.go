package relay

import "holon/transport/runtime/delivery/model"

// DropClosedTenants removes the deliveries of closed tenants from the queues, after they were deleted from the log.
func (r *Relay) DropClosedTenants() {
	for _, s := range r.subscribers {
		s.reader.onDrop(s.queue.deliveriesWithKey(r.cfg.Ports.Closed.OwnsKey))
	}
}

// deliveriesWithKey returns the ids of the deliveries whose keys match.
func (q *queue) deliveriesWithKey(matches func(key string) bool) map[int64]bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	ids := make(map[int64]bool)
	for key, deliveries := range q.keys.byKey {
		if !matches(key) {
			continue
		}
		for _, d := range deliveries {
			ids[d.ID] = true
		}
	}
	return ids
}

// dropIfClosed finishes a delivery without sending it if its tenant is closed, and reports whether it has. e may be nil.
func (r *resultRecorder) dropIfClosed(d *queuedDelivery, e *model.Event) bool {
	closed := r.cfg.Ports.Closed
	if closed.IsEmpty() {
		return false
	}
	isClosed := closed.OwnsKey(d.Key) || e != nil && closed.Owns(e.Key, model.EnvelopeOf(e).Values)
	if isClosed {
		r.queueOutcomeForSaving(d, model.Outcome{State: model.Delivered})
		r.queue.removeFinished(d)
	}
	return isClosed
}
