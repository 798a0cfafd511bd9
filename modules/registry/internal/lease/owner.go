package lease

// owner is what the table has of one owner.
type owner struct {
	name string
	// live are its leases, and keys how many of them each API key has renewed last.
	live           int
	leasesByAPIKey map[string]int
	// entries are its leases and goodbyes, past those that ended and are remembered.
	entries, expired int
	guard            guard
	// counts is how its leases were at the last look.
	counts leaseCounts
}

// ownerIndex counts the entries of each owner.
type ownerIndex struct {
	byName map[string]*owner
	live   int
}

// quotaFactor is how many times as much an owner may have as there is room left. So one that takes all it can get leaves a sixteenth, of
// which the next one leaves a part again, and a newcomer finds room.
const quotaFactor = 15

// withinQuota reports whether an owner who has so many of some places may take another, where so many of all are taken.
func withinQuota(own, taken, capacity int) bool { return own < quotaFactor*(capacity-taken) }

// add counts a lease as its owner's. The caller holds mu.
func (x *ownerIndex) add(e *entry) {
	o := x.byName[e.holder.owner]
	if o == nil {
		o = &owner{name: e.holder.owner, leasesByAPIKey: make(map[string]int), guard: guard{recoveredAt: -maxLifetime}}
		x.byName[o.name] = o
	}
	e.owner, e.holder.owner = o, o.name // one text for all
	o.entries++
	if !e.isTombstone() {
		o.live++
		o.leasesByAPIKey[e.holder.apiKey]++
		x.live++
	}
}

// remove takes it off again. The caller holds mu.
func (x *ownerIndex) remove(e *entry) {
	o := e.owner
	o.entries--
	if !e.isTombstone() {
		o.live--
		x.live--
		if o.leasesByAPIKey[e.holder.apiKey]--; o.leasesByAPIKey[e.holder.apiKey] == 0 {
			delete(o.leasesByAPIKey, e.holder.apiKey)
		}
	}
	x.deleteIfEmpty(o)
}

// deleteIfEmpty forgets an owner of whom nothing is known any more. The caller holds mu.
func (x *ownerIndex) deleteIfEmpty(o *owner) {
	if o.entries+o.expired == 0 {
		delete(x.byName, o.name)
	}
}
