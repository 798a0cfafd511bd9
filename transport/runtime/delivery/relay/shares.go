package relay

import (
	"slices"

	"holon/transport/runtime/tenancy"
)

// This file divides the memory of a subscriber's queue among tenants, so that the reader gets past one tenant's backlog.
//
// Any tenant may use the first half of the queue. Beyond that, a tenant may have a share of what is still free, which is smaller among many
// tenants. Its further deliveries stay in the log, and the reader comes back for them when the tenant has space again. So the queue is full
// only when some hundred tenants each have a backlog.

// maxShares limits the number by which the free space is divided for one tenant's share.
const maxShares = 128

// unreadRange has the ids between which the reader has left a tenant's deliveries in the log. after is exclusive. last is inclusive, and
// known only on SQLite.
type unreadRange struct{ after, last int64 }

// tenantOf returns the ID of the tenant of an event key, or "".
func (q *keyQueues) tenantOf(key string) string {
	if !q.hasTenants {
		return ""
	}
	return tenantOfKey(key)
}

func tenantOfKey(key string) string {
	_, t := tenancy.Split(key)
	return t.ID
}

// sizeOf counts a tenant's deliveries in memory.
func (q *keyQueues) sizeOf(tenant string) (size int) {
	for _, g := range q.groups {
		if sq := g.subqueues[tenant]; sq != nil {
			size += sq.size
		}
	}
	return size
}

// roomFor returns how many more deliveries of a tenant may be queued.
func (q *keyQueues) roomFor(tenant string) int {
	free := max(q.limit-q.size, 0)
	if !q.hasTenants {
		return free
	}
	tenants := 0
	for _, g := range q.groups {
		tenants = max(tenants, len(g.subqueues))
	}
	share := divideRoundingUp(free, min(2*(tenants+1), maxShares))
	return max(free-q.limit/2, share-q.sizeOf(tenant), 0)
}

// needsRefill reports whether the queues have so much space that a read of the log is worthwhile.
func (q *keyQueues) needsRefill() bool {
	if q.hasTenants {
		return !q.full() && q.limit-q.size >= q.pageSpace()
	}
	return q.size <= q.limit/2
}

// needsRefillOf is like needsRefill, for a tenant in q.unread. If all its deliveries in memory wait, any room is worth a read.
func (q *keyQueues) needsRefillOf(tenant string) bool {
	room := q.roomFor(tenant)
	return room > 0 && (room >= min(q.sizeOf(tenant), q.pageSpace()) || !q.hasWorkOf(tenant))
}

// hasWorkOf reports whether a tenant has a delivery that is due or in flight.
func (q *keyQueues) hasWorkOf(tenant string) bool {
	return slices.ContainsFunc(q.groups, func(g *sendGroup) bool {
		sq := g.subqueues[tenant]
		return sq != nil && sq.inFlight+sq.firstAttempts.len()+sq.retries.len() > 0
	})
}

// pageSpace is ReadBatchSize, or less if a test has lowered the limit.
func (q *keyQueues) pageSpace() int { return q.limit * ReadBatchSize / maxQueued }

// tenantToRefill returns a tenant in q.unread for which isDue returns true. It prefers the one with the fewest deliveries in memory.
func (q *keyQueues) tenantToRefill(isDue func(tenant string) bool) (tenant string, ok bool) {
	for other := range q.unread {
		if isDue(other) && (!ok || q.sizeOf(other) < q.sizeOf(tenant)) {
			tenant, ok = other, true
		}
	}
	return tenant, ok
}
