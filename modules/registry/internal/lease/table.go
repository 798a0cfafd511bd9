package lease

import (
	"cmp"
	"sync"
	"time"

	"holon/modules/registry"
	"holon/transport/status"
)

// Params configures a Table. Zero fields get the defaults that are named below.
type Params struct {
	// Node is the name that this table puts into the version of each lease that it writes, to break ties between nodes. It should be
	// new for each start of the process. Otherwise a restarted process would reuse versions that it has written before.
	Node string
	// Now is the clock, by default time.Now. Expiry depends only on the time between two readings.
	Now func() time.Time
	// MaxLeases limits the number of leases that Put accepts. The default is 65,536.
	MaxLeases int
	// GuardMin is how many leases must miss their heartbeats before the table suspects an outage and keeps expired leases. A few dead
	// instances should not cause that. The default is 10.
	GuardMin int
	// OnChange is called when a lease changes in any way other than by a heartbeat: it is created or removed, gets another
	// registration, owner or health, becomes overdue or recovers. The state is nil for a removed lease.
	//
	// OnChange runs under the table's lock, so the last call for a key has its current state. It must not block or call the table. It
	// may be nil.
	OnChange func(key Key, now *State)
	// OnGuardChange is called when expiry is suspended for an owner because of a suspected outage, and when it has resumed for all
	// owners. It runs under the table's lock, and must not block or call the table. It may be nil.
	OnGuardChange func(ExpiryGuardState)
	// OnExpire is called with the leases that were removed because they were not renewed. It runs under the table's lock, and must not
	// block or call the table. It may be nil.
	OnExpire func([]Key)
}

func (p Params) withDefaults() Params {
	if p.Now == nil {
		p.Now = time.Now
	}
	p.MaxLeases, p.GuardMin = cmp.Or(p.MaxLeases, defaultMaxLeases), cmp.Or(p.GuardMin, defaultGuardMin)
	if p.OnChange == nil {
		p.OnChange = func(Key, *State) {}
	}
	if p.OnGuardChange == nil {
		p.OnGuardChange = func(ExpiryGuardState) {}
	}
	if p.OnExpire == nil {
		p.OnExpire = func([]Key) {}
	}
	return p
}

const (
	defaultMaxLeases = 65_536
	// guardWindow is the time window for detecting an outage: leases that expired within it count as missed heartbeats. After an
	// outage, heartbeats must be back for the same time before leases expire again.
	guardWindow     = 10 * time.Second
	defaultGuardMin = 10
	// tombstoneGrace is how much longer than its lease a tombstone is kept, to cover copies that are still in transit.
	tombstoneGrace = time.Minute
	// transitAllowance compensates for network delay. A node subtracts it from a lease's remaining time when it forwards a deadline
	// that came from another node.
	transitAllowance = time.Second
	// maxLifetime is the longest remaining time that any lease or tombstone can have.
	maxLifetime = registry.MaxTTL*time.Second + tombstoneGrace
	// maxStampCount is the highest version number of a lease that is accepted from other nodes. A corrupt, huge number must not win
	// against all later writes.
	maxStampCount = 1 << 62
)

// Table holds the leases of one registry node. It is safe for concurrent use.
type Table struct {
	params Params
	start  time.Time

	// mu guards the fields below and everything that they point to. The types of these fields have no locks of their own.
	mu      sync.Mutex
	store   *store
	owners  *ownerIndex
	expired *expiryHistory
	guards  ownerExpirySuspenders
}

// New returns an empty table.
func New(p Params) *Table {
	p = p.withDefaults()
	owners := &ownerIndex{byName: make(map[string]*ownerState)}
	return &Table{
		params: p, start: p.Now(), owners: owners,
		store:   &store{owners: owners, onChange: p.OnChange, entries: make(map[Key]*entry)},
		expired: &expiryHistory{owners: owners, capacity: 2 * p.MaxLeases, byKey: make(map[Key]expiredLease)},
		guards:  ownerExpirySuspenders{owners: owners, minSilent: p.GuardMin, wallClock: p.Now},
	}
}

// Put registers an instance, or renews its lease if the registration is unchanged. It returns the errors of Validate, ErrOtherOwner,
// or Unavailable "too_many_leases" if the table or the owner's quota is full.
func (t *Table) Put(caller Caller, service, id string, r registry.Registration) (registry.Lease, error) {
	r, err := Validate(service, id, r)
	if err != nil {
		return registry.Lease{}, err
	}
	k, revision := Key{service, id}, computeRevision(&r)
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	old := t.store.entries[k]
	recalled := old != nil && old.isRestoredFromCache()
	created := old == nil || old.isTombstone() || recalled
	held := leaseHolder{caller.Owner, caller.APIKey}
	if !created {
		if err := old.checkOwner(caller); err != nil {
			return registry.Lease{}, err
		}
		if old.revision == revision && old.registration.Check == r.Check {
			t.renew(old, caller, now)
			return old.toLeaseReply(), nil
		}
		held = old.holderAfterWriteBy(caller)
	}
	if created && !recalled { // A recalled lease already occupies a slot.
		if err := t.checkQuota(held.owner, old != nil); err != nil {
			return registry.Lease{}, err
		}
	}
	e := &entry{
		key: k, stamp: t.nextLeaseVersion(k), holder: held, registration: &r, revision: revision, since: t.params.Now().UTC().Round(0),
		deadline: now + time.Duration(r.TTL)*time.Second, lastRenewal: now, renewedLocally: true,
	}
	e.health = initialHealth(&r, e.since)
	t.store.set(old, e, now)
	t.store.markDirty(e, recordUpdate)
	reply := e.toLeaseReply()
	reply.Created = created
	return reply, nil
}

// Heartbeat renews a lease. An empty revision matches any. The error is NotFound "unknown_lease" if the lease has expired, was
// dropped, has another revision, or has not reached this node. The instance must then register again. For another owner's lease the
// error is ErrOtherOwner.
func (t *Table) Heartbeat(caller Caller, service, id, revision string) (registry.Lease, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.store.findLease(Key{service, id})
	if e == nil || e.isRestoredFromCache() || revision != "" && !e.hasRevision(revision) {
		return registry.Lease{}, status.New(status.NotFound, "unknown_lease", "unknown instance of %.64q", service).
			With(status.DetailHint, "register the instance again, with its full registration")
	}
	if err := e.checkOwner(caller); err != nil {
		return registry.Lease{}, err
	}
	t.renew(e, caller, t.now())
	return e.toLeaseReply(), nil
}

// Drop replaces a lease with a tombstone, and reports whether this node had the lease. For another owner's lease the error is
// ErrOtherOwner.
//
// If this node lacks the lease, the caller must drop it on the other nodes. OnChange is called in that case too, because clients may
// have cached the lease before this node started.
func (t *Table) Drop(caller Caller, service, id string) (existed bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := Key{service, id}
	e := t.store.findLease(k)
	if e == nil {
		t.params.OnChange(k, nil)
		return false, nil
	}
	if err := e.checkOwner(caller); err != nil {
		return false, err
	}
	t.writeTombstone(e, t.nextLeaseVersion(e.key), t.now())
	return true, nil
}

// Holders returns each distinct pair of an owner and an API key that currently holds a lease.
func (t *Table) Holders() (all []Caller) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.owners.byName {
		for key := range o.leasesByAPIKey {
			all = append(all, Caller{Owner: o.name, APIKey: key})
		}
	}
	return all
}

// DropRevoked removes the leases of revoked API keys and accounts, and returns the keys of those leases.
//
// Each tombstone keeps the version of the lease that it replaces, so all nodes write the same tombstone. If another API key has
// meanwhile renewed the lease on another node, that lease has a higher version and survives.
func (t *Table) DropRevoked(revoked map[Caller]bool) (ended []Key) {
	if len(revoked) == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, e := range t.store.entries {
		if !e.isTombstone() && revoked[Caller{Owner: e.holder.owner, APIKey: e.holder.apiKey}] {
			t.writeTombstone(e, e.stamp, now)
			ended = append(ended, e.key)
		}
	}
	return ended
}

// SetHealth records the result of a local health check, and reports whether the health changed. checkedVersion is the version of the
// lease that was checked.
//
// The result is ignored if the lease has since been replaced or removed, or has no health check. An unchanged result is ignored too,
// so that Health.Since stays the same.
func (t *Table) SetHealth(k Key, checkedVersion registry.Stamp, h registry.Health) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.store.findLease(k)
	if e == nil || e.stamp != checkedVersion || e.registration.Check == (registry.Check{}) || !validStatus(h) {
		return false
	}
	h = normalizeHealth(h)
	if h.Status == e.health.Status && h.Reason == e.health.Reason {
		return false
	}
	e.health, e.healthStamp = h, registry.Stamp{Count: e.healthStamp.Count + 1, Node: t.params.Node}
	t.store.notifyChange(e, t.now())
	t.store.markDirty(e, recordUpdate)
	return true
}

// All returns every lease, sorted by service and id. Only tests call it. Other code receives the leases through Params.OnChange.
func (t *Table) All() []State {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	all := make([]State, 0, t.owners.live)
	for _, e := range t.store.sortedEntries() {
		if !e.isTombstone() {
			all = append(all, *e.toState(now))
		}
	}
	return all
}

// now returns the time since the table's start, in which all deadlines are measured.
func (t *Table) now() time.Duration { return t.params.Now().Sub(t.start) }

// nextLeaseVersion returns the version for the next write to a lease, which is greater than all of its known versions. The caller holds mu.
func (t *Table) nextLeaseVersion(k Key) registry.Stamp {
	count := t.expired.versionAtExpiry(k)
	if e := t.store.entries[k]; e != nil {
		count = max(count, e.stamp.Count)
	}
	return registry.Stamp{Count: count + 1, Node: t.params.Node}
}

// renew applies a heartbeat. The caller holds mu.
//
// If the heartbeat comes with another owner or API key, the lease gets a new version and is replicated. It then survives on all nodes
// when the old API key is revoked.
func (t *Table) renew(e *entry, caller Caller, now time.Duration) {
	if held := e.holderAfterWriteBy(caller); held != e.holder {
		next := *e
		next.stamp, next.holder, next.overdue, next.pending = t.nextLeaseVersion(e.key), held, false, noUpdate
		t.store.set(e, &next, now)
		t.store.markDirty(&next, recordUpdate)
		e = &next
	}
	t.store.setDeadline(e, now+e.ttl(), true, now)
	t.store.markDirty(e, pulseUpdate)
}

// writeTombstone replaces a lease with a tombstone, which stays for as long as another node could have a copy of the lease. The caller
// holds mu.
func (t *Table) writeTombstone(e *entry, version registry.Stamp, now time.Duration) {
	tombstone := &entry{key: e.key, stamp: version, holder: leaseHolder{owner: e.holder.owner}, deadline: now + e.ttl() + tombstoneGrace, lastRenewal: e.lastRenewal, renewedLocally: true}
	t.store.set(e, tombstone, now)
	t.store.markDirty(tombstone, recordUpdate)
}

// checkQuota returns an error if the named owner may not add another lease. The caller holds mu.
func (t *Table) checkQuota(name string, replacesTombstone bool) error {
	o := cmp.Or(t.owners.byName[name], &ownerState{})
	// Tombstones count too. Otherwise a client could fill the memory by registering and dropping instances in a loop.
	if withinQuota(o.live, t.owners.live, t.params.MaxLeases) && (replacesTombstone || withinQuota(o.entries, len(t.store.entries), 2*t.params.MaxLeases)) {
		return nil
	}
	return status.New(status.Unavailable, "too_many_leases", "there are %d instances, %d of them of this owner, and the remaining places are for others", t.owners.live, o.live).
		With(status.DetailHint, "remove unused instances, or raise registry.max_leases").With(status.DetailRetryAfter, "30")
}
