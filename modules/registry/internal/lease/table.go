package lease

import (
	"cmp"
	"sync"
	"time"

	"holon/modules/registry"
	"holon/transport/status"
)

// Params are what a Table needs. What is zero has the default that is named.
type Params struct {
	// Node is the writer's name in the stamps of this table. A name that comes back after all was forgotten writes the same
	// stamps again, so it should be one of the process and not only of the machine.
	Node string
	// Now is the clock, time.Now where nil. Only what passes between two readings counts.
	Now func() time.Time
	// MaxLeases is how many leases there may be for another to be taken; 65,536.
	MaxLeases int
	// GuardMin is how many leases must be silent for the guard to hold; 10. A handful of dead instances is no catastrophe.
	GuardMin int
	// OnChange is called whenever a lease has changed: it is new, has other content, another owner or another health, is overdue
	// or no longer, or is gone (nil). A heartbeat is no change. It is called under the table's lock, so that of each key the last
	// call says how it is: it must not block and not call the table. It may be nil.
	OnChange func(key Key, now *State)
	// OnGuardChange is called when the guard begins to hold and when it ends, as Changed is. It may be nil.
	OnGuardChange func(GuardState)
	// OnExpire is called with the leases that have ended because nobody renewed them, as Changed is. It may be nil.
	OnExpire func([]Key)
}

// withDefaults fills in what is zero.
func (p Params) withDefaults() Params {
	if p.Now == nil {
		p.Now = time.Now
	}
	p.MaxLeases, p.GuardMin = cmp.Or(p.MaxLeases, defaultMaxLeases), cmp.Or(p.GuardMin, defaultGuardMin)
	if p.OnChange == nil {
		p.OnChange = func(Key, *State) {}
	}
	if p.OnGuardChange == nil {
		p.OnGuardChange = func(GuardState) {}
	}
	if p.OnExpire == nil {
		p.OnExpire = func([]Key) {}
	}
	return p
}

const (
	defaultMaxLeases = 65_536
	// guardWindow is how long the guard remembers what ended.
	guardWindow     = 10 * time.Second
	defaultGuardMin = 10
	// tombstoneGrace is how much longer than a lease a goodbye lasts: time for a copy to be on its way.
	tombstoneGrace = time.Minute
	// transitAllowance is what is taken off what a lease has left when it is told by a node that was told itself.
	transitAllowance = time.Second
	// maxLifetime is the most that anything lasts.
	maxLifetime = registry.MaxTTL*time.Second + tombstoneGrace
	// maxStampCount is the highest count taken from others: one that a fault made greater must not keep all others from
	// ever being right.
	maxStampCount = 1 << 62
)

// Table is the leases that one node knows of. It is safe for concurrent use.
type Table struct {
	params Params
	start  time.Time

	// mu guards the fields below and everything that they point to. The types of these fields have no locks of their own.
	mu      sync.Mutex
	store   *store
	owners  *ownerIndex
	expired *expiryHistory
	guards  guardSet
}

// New returns an empty table.
func New(p Params) *Table {
	p = p.withDefaults()
	owners := &ownerIndex{byName: make(map[string]*owner)}
	return &Table{
		params: p, start: p.Now(), owners: owners,
		store:   &store{owners: owners, onChange: p.OnChange, entries: make(map[Key]*entry)},
		expired: &expiryHistory{owners: owners, capacity: 2 * p.MaxLeases, byKey: make(map[Key]expiry)},
		guards:  guardSet{owners: owners, minSilent: p.GuardMin, wallClock: p.Now},
	}
}

// Put registers an instance, or renews its lease where this is what is registered already. Its errors are those of Validate,
// ErrOtherOwner, and Unavailable "too_many_leases" where there is no room, or none for this owner.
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
	recalled := old != nil && old.isRecalled()
	created := old == nil || old.isTombstone() || recalled
	held := holder{caller.Owner, caller.APIKey}
	if !created {
		if err := old.checkOwner(caller); err != nil {
			return registry.Lease{}, err
		}
		if old.revision == revision && old.registration.Check == r.Check {
			t.renew(old, caller, now)
			return old.reply(), nil
		}
		held = old.holderAfter(caller)
	}
	if created && !recalled { // that one has its place already
		if err := t.checkQuota(held.owner, old != nil); err != nil {
			return registry.Lease{}, err
		}
	}
	e := &entry{
		key: k, stamp: t.nextStamp(k), holder: held, registration: &r, revision: revision, since: t.params.Now().UTC().Round(0),
		deadline: now + time.Duration(r.TTL)*time.Second, lastRenewal: now, renewedLocally: true,
	}
	e.health = initialHealth(&r, e.since)
	t.store.set(old, e, now)
	t.store.markDirty(e, recordUpdate)
	reply := e.reply()
	reply.Created = created
	return reply, nil
}

// Beat renews a lease. NotFound "unknown_lease" says that there is none, or none of that revision, "" being any: it ended,
// somebody said goodbye, or this node has not heard of it. The instance then has to register again. ErrOtherOwner.
func (t *Table) Beat(caller Caller, service, id, revision string) (registry.Lease, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.store.findLease(Key{service, id})
	if e == nil || e.isRecalled() || revision != "" && !e.hasRevision(revision) {
		return registry.Lease{}, status.New(status.NotFound, "unknown_lease", "unknown instance of %.64q", service).
			With(status.DetailHint, "register the instance again, with its full registration")
	}
	if err := e.checkOwner(caller); err != nil {
		return registry.Lease{}, err
	}
	t.renew(e, caller, t.now())
	return e.reply(), nil
}

// Drop ends a lease, and reports whether there was one. One that only others know of is theirs to end; those who follow are told in any
// case, because they may know it from before this node was started. ErrOtherOwner.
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
	t.writeTombstone(e, t.nextStamp(e.key), t.now())
	return true, nil
}

// Holders are all who have leases, each with the API key by which it has renewed one last.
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

// DropRevoked ends the leases of those who may have none any more, and returns their keys.
//
// Such a goodbye has the stamp of what it ends, and is the greater of the two. So all nodes may write it, and it ends nothing that
// somebody else has renewed at another node meanwhile.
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

// SetHealth takes what a check of this node found of the registration with that stamp, and reports whether it is news. It
// is not where that registration has been replaced meanwhile, is gone or has no check, nor where the status and the reason
// are what is known already: then Since stays too.
func (t *Table) SetHealth(k Key, stamp registry.Stamp, h registry.Health) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.store.findLease(k)
	if e == nil || e.stamp != stamp || e.registration.Check == (registry.Check{}) || !validStatus(h) {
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

// All returns every lease, by service and id.
func (t *Table) All() []State {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	all := make([]State, 0, t.owners.live)
	for _, e := range t.store.sorted() {
		if !e.isTombstone() {
			all = append(all, *e.state(now))
		}
	}
	return all
}

// Len returns how many leases there are.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.owners.live
}

func (t *Table) now() time.Duration { return t.params.Now().Sub(t.start) }

// nextStamp returns one for what is written of a key now, greater than any known of it. The caller holds mu.
func (t *Table) nextStamp(k Key) registry.Stamp {
	count := t.expired.count(k)
	if e := t.store.entries[k]; e != nil {
		count = max(count, e.stamp.Count)
	}
	return registry.Stamp{Count: count + 1, Node: t.params.Node}
}

// renew is a heartbeat. One that comes by another API key than the one before is written, so that all nodes know whose the lease is,
// and that it does not end with the former key. The caller holds mu.
func (t *Table) renew(e *entry, caller Caller, now time.Duration) {
	if held := e.holderAfter(caller); held != e.holder {
		next := *e
		next.stamp, next.holder, next.overdue, next.pending = t.nextStamp(e.key), held, false, noUpdate
		t.store.set(e, &next, now)
		t.store.markDirty(&next, recordUpdate)
		e = &next
	}
	t.store.extend(e, now+e.ttl(), true, now)
	t.store.markDirty(e, pulseUpdate)
}

// writeTombstone puts a goodbye in the place of a lease. It stays for as long as another node could have a copy. The caller holds mu.
func (t *Table) writeTombstone(e *entry, stamp registry.Stamp, now time.Duration) {
	tombstone := &entry{key: e.key, stamp: stamp, holder: holder{owner: e.holder.owner}, deadline: now + e.ttl() + tombstoneGrace, lastRenewal: e.lastRenewal, renewedLocally: true}
	t.store.set(e, tombstone, now)
	t.store.markDirty(tombstone, recordUpdate)
}

// checkQuota refuses who has no room for another lease, or in the place of a goodbye. The caller holds mu.
func (t *Table) checkQuota(name string, replacesTombstone bool) error {
	o := cmp.Or(t.owners.byName[name], &owner{})
	// Goodbyes count too: who registers and leaves again and again would fill the memory with them.
	if withinQuota(o.live, t.owners.live, t.params.MaxLeases) && (replacesTombstone || withinQuota(o.entries, len(t.store.entries), 2*t.params.MaxLeases)) {
		return nil
	}
	return status.New(status.Unavailable, "too_many_leases", "there are %d instances, %d of them of this owner, and the remaining places are for others", t.owners.live, o.live).
		With(status.DetailHint, "remove unused instances, or raise registry.max_leases").With(status.DetailRetryAfter, "30")
}
