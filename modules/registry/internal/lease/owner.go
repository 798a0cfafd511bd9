package lease

// owner holds the state of one user who owns leases: the counters for quotas, and whether expiry is suspended for that user.
type owner struct {
	name string
	// live counts the owner's leases. leasesByAPIKey counts them by the API key that last renewed them.
	live           int
	leasesByAPIKey map[string]int
	// entries counts the owner's leases and tombstones, and expired counts its items in the expiryHistory.
	entries, expired int
	guard            expiryGuard
	// counts says how many of the owner's leases were late or expired when the table was last scanned.
	counts leaseCounts
}

// ownerIndex counts the leases and tombstones of each owner, to enforce quotas and detect outages. Table.mu protects it.
type ownerIndex struct {
	byName map[string]*owner
	// live counts the leases of all owners, without tombstones.
	live int
}

// quotaFactor limits an owner to this multiple of the table's free capacity. An owner that takes all it can leaves a sixteenth free,
// the next owner leaves a sixteenth of that, and so a new owner still finds capacity.
const quotaFactor = 15

// withinQuota reports whether an owner may add one more entry to a collection of limited capacity. own is how many entries the owner
// has, and taken how many all owners have.
func withinQuota(own, taken, capacity int) bool { return own < quotaFactor*(capacity-taken) }

// add counts an entry for its owner, and creates the owner if necessary.
func (x *ownerIndex) add(e *entry) {
	o := x.byName[e.holder.owner]
	if o == nil {
		o = &owner{name: e.holder.owner, leasesByAPIKey: make(map[string]int), guard: expiryGuard{recoveredAt: -maxLifetime}}
		x.byName[o.name] = o
	}
	e.owner, e.holder.owner = o, o.name // All entries of an owner share one copy of the name.
	o.entries++
	if !e.isTombstone() {
		o.live++
		o.leasesByAPIKey[e.holder.apiKey]++
		x.live++
	}
}

// remove subtracts an entry from its owner's counters.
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

// deleteIfEmpty deletes an owner that has no entries and no items in the expiryHistory.
func (x *ownerIndex) deleteIfEmpty(o *owner) {
	if o.entries+o.expired == 0 {
		delete(x.byName, o.name)
	}
}
