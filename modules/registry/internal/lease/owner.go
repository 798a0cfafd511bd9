package lease

// ownerState holds the state of one user who owns leases: the counters for quotas, and whether expiry is suspended for that user.
type ownerState struct {
	name string
	// live counts the owner's leases. leasesByAPIKey counts them by the API key that last renewed them.
	live           int
	leasesByAPIKey map[string]int
	// entries counts the owner's leases and tombstones. expired counts the owner's expired leases that the table still remembers.
	entries, expired int
	guard            expirySuspender
	// counts says how many of the owner's leases were late or expired when the table was last scanned.
	counts leaseCounts
}

// ownerIndex counts the leases and tombstones of each owner, to enforce quotas and detect outages. Table.mu protects it.
type ownerIndex struct {
	byName map[string]*ownerState
	// live counts the leases of all owners, without tombstones.
	live int
}

// quotaFactor keeps one user from filling the lease table. A user may have at most quotaFactor times as many leases as there are free
// slots. The first user can thus take 15/16 of the table, and the next user 15/16 of the rest.
const quotaFactor = 15

// withinQuota reports whether an owner may add one more entry to a collection of limited capacity. usedByOwner is how many entries the
// owner has, and usedByAll is how many all owners have together.
func withinQuota(usedByOwner, usedByAll, capacity int) bool {
	return usedByOwner < quotaFactor*(capacity-usedByAll)
}

// add counts an entry for its owner, and creates the owner if necessary.
func (x *ownerIndex) add(e *entry) {
	o := x.byName[e.holder.owner]
	if o == nil {
		o = &ownerState{name: e.holder.owner, leasesByAPIKey: make(map[string]int), guard: expirySuspender{recoveredAt: -maxLifetime}}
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

// deleteIfEmpty forgets an owner that has no leases, no tombstones and no remembered expired leases.
func (x *ownerIndex) deleteIfEmpty(o *ownerState) {
	if o.entries+o.expired == 0 {
		delete(x.byName, o.name)
	}
}
