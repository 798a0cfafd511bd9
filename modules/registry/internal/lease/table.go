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
	// Max is how many leases there may be for another to be taken; 65,536.
	Max int
	// GuardMin is how many leases must be silent for the guard to hold; 10. A handful of dead instances is no catastrophe.
	GuardMin int
	// Changed is called whenever a lease has changed: it is new, has other content, another owner or another health, is overdue
	// or no longer, or is gone (nil). A heartbeat is no change. It is called under the table's lock, so that of each key the last
	// call says how it is: it must not block and not call the table. It may be nil.
	Changed func(key Key, now *State)
	// Told is called when the guard begins to hold and when it ends, as Changed is. It may be nil.
	Told func(GuardState)
	// Ended is called with the leases that have ended because nobody renewed them, as Changed is. It may be nil.
	Ended func([]Key)
}

// defaults fills in what is zero.
func (p Params) defaults() Params {
	if p.Now == nil {
		p.Now = time.Now
	}
	p.Max, p.GuardMin = cmp.Or(p.Max, defaultMax), cmp.Or(p.GuardMin, defaultGuardMin)
	if p.Changed == nil {
		p.Changed = func(Key, *State) {}
	}
	if p.Told == nil {
		p.Told = func(GuardState) {}
	}
	if p.Ended == nil {
		p.Ended = func([]Key) {}
	}
	return p
}

const (
	defaultMax = 65_536
	// guardWindow is how long the guard remembers what ended.
	guardWindow     = 10 * time.Second
	defaultGuardMin = 10
	// keptOn is how much longer than a lease a goodbye lasts: time for a copy to be on its way.
	keptOn = time.Minute
	// hop is what is taken off what a lease has left when it is told by a node that was told itself.
	hop = time.Second
	// longest is the most that anything lasts.
	longest = registry.MaxTTL*time.Second + keptOn
	// maxCount is the highest count taken from others: one that a fault made greater must not keep all others from
	// ever being right.
	maxCount = 1 << 62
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
	p = p.defaults()
	owners := &ownerIndex{byName: make(map[string]*owner)}
	return &Table{
		params: p, start: p.Now(), owners: owners,
		store:   &store{owners: owners, onChange: p.Changed, leases: make(map[Key]*lease)},
		expired: &expiryHistory{owners: owners, capacity: 2 * p.Max, past: make(map[Key]past)},
		guards:  guardSet{owners: owners, minSilent: p.GuardMin, wallClock: p.Now},
	}
}

// Put registers an instance, or renews its lease where this is what is registered already. Its errors are those of Validate,
// ErrAnothers, and Unavailable "too_many_leases" where there is no room, or none for this owner.
func (t *Table) Put(by Lessee, service, id string, r registry.Registration) (registry.Lease, error) {
	r, err := Validate(service, id, r)
	if err != nil {
		return registry.Lease{}, err
	}
	k, revision := Key{service, id}, revisionOf(&r)
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	was := t.store.leases[k]
	recalled := was != nil && was.recalled()
	created := was == nil || was.gone() || recalled
	held := holder{by.Owner, by.Key}
	if !created {
		if err := was.refuse(by); err != nil {
			return registry.Lease{}, err
		}
		if was.revision == revision && was.registration.Check == r.Check {
			t.renew(was, by, now)
			return was.lease(), nil
		}
		held = was.holder(by)
	}
	if created && !recalled { // that one has its place already
		if err := t.full(held.owner, was != nil); err != nil {
			return registry.Lease{}, err
		}
	}
	l := &lease{
		key: k, stamp: t.stamp(k), held: held, registration: &r, revision: revision, since: t.params.Now().UTC().Round(0),
		deadline: now + time.Duration(r.TTL)*time.Second, lived: now, heard: true,
	}
	l.health = unchecked(&r, l.since)
	t.store.set(was, l, now)
	t.store.note(l, record)
	told := l.lease()
	told.Created = created
	return told, nil
}

// Beat renews a lease. NotFound "unknown_lease" says that there is none, or none of that revision, "" being any: it ended,
// somebody said goodbye, or this node has not heard of it. The instance then has to register again. ErrAnothers.
func (t *Table) Beat(by Lessee, service, id, revision string) (registry.Lease, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.store.find(Key{service, id})
	if l == nil || l.recalled() || revision != "" && !l.is(revision) {
		return registry.Lease{}, status.New(status.NotFound, "unknown_lease", "unknown instance of %.64q", service).
			With(status.DetailHint, "register again, with all that there is to say")
	}
	if err := l.refuse(by); err != nil {
		return registry.Lease{}, err
	}
	t.renew(l, by, t.now())
	return l.lease(), nil
}

// Drop ends a lease, and reports whether there was one. One that only others know of is theirs to end; those who follow are told in any
// case, because they may know it from before this node was started. ErrAnothers.
func (t *Table) Drop(by Lessee, service, id string) (was bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := Key{service, id}
	l := t.store.find(k)
	if l == nil {
		t.params.Changed(k, nil)
		return false, nil
	}
	if err := l.refuse(by); err != nil {
		return false, err
	}
	t.bye(l, t.stamp(l.key), t.now())
	return true, nil
}

// Lessees are all who have leases, each with the API key by which it has renewed one last.
func (t *Table) Lessees() (all []Lessee) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.owners.byName {
		for key := range o.keys {
			all = append(all, Lessee{Owner: o.name, Key: key})
		}
	}
	return all
}

// Dismiss ends the leases of those who may have none any more, and returns their keys.
//
// Such a goodbye has the stamp of what it ends, and is the greater of the two. So all nodes may write it, and it ends nothing that
// somebody else has renewed at another node meanwhile.
func (t *Table) Dismiss(gone map[Lessee]bool) (ended []Key) {
	if len(gone) == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, l := range t.store.leases {
		if !l.gone() && gone[Lessee{Owner: l.held.owner, Key: l.held.key}] {
			t.bye(l, l.stamp, now)
			ended = append(ended, l.key)
		}
	}
	return ended
}

// SetHealth takes what a check of this node found of the registration with that stamp, and reports whether it is news. It
// is not where that registration has been replaced meanwhile, is gone or has no check, nor where the status and the reason
// are what is known already: then Since stays too.
func (t *Table) SetHealth(k Key, of registry.Stamp, h registry.Health) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.store.find(k)
	if l == nil || l.stamp != of || l.registration.Check == (registry.Check{}) || !known(h) {
		return false
	}
	h = shorten(h)
	if h.Status == l.health.Status && h.Reason == l.health.Reason {
		return false
	}
	l.health, l.checked = h, registry.Stamp{Count: l.checked.Count + 1, Node: t.params.Node}
	t.store.tell(l, t.now())
	t.store.note(l, record)
	return true
}

// All returns every lease, by service and id.
func (t *Table) All() []State {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	all := make([]State, 0, t.owners.live)
	for _, l := range t.store.sorted() {
		if !l.gone() {
			all = append(all, *l.state(now))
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

// stamp returns one for what is written of a key now, greater than any known of it. The caller holds mu.
func (t *Table) stamp(k Key) registry.Stamp {
	count := t.expired.count(k)
	if l := t.store.leases[k]; l != nil {
		count = max(count, l.stamp.Count)
	}
	return registry.Stamp{Count: count + 1, Node: t.params.Node}
}

// renew is a heartbeat. One that comes by another API key than the one before is written, so that all nodes know whose the lease is,
// and that it does not end with the former key. The caller holds mu.
func (t *Table) renew(l *lease, by Lessee, now time.Duration) {
	if held := l.holder(by); held != l.held {
		next := *l
		next.stamp, next.held, next.overdue, next.news = t.stamp(l.key), held, false, nothing
		t.store.set(l, &next, now)
		t.store.note(&next, record)
		l = &next
	}
	t.store.extend(l, now+l.ttl(), true, now)
	t.store.note(l, pulse)
}

// bye puts a goodbye in the place of a lease. It stays for as long as another node could have a copy. The caller holds mu.
func (t *Table) bye(l *lease, stamp registry.Stamp, now time.Duration) {
	mark := &lease{key: l.key, stamp: stamp, held: holder{owner: l.held.owner}, deadline: now + l.ttl() + keptOn, lived: l.lived, heard: true}
	t.store.set(l, mark, now)
	t.store.note(mark, record)
}

// full refuses who has no room for another lease, or in the place of a goodbye. The caller holds mu.
func (t *Table) full(name string, known bool) error {
	o := cmp.Or(t.owners.byName[name], &owner{})
	// Goodbyes count too: who registers and leaves again and again would fill the memory with them.
	if room(o.live, t.owners.live, t.params.Max) && (known || room(o.all, len(t.store.leases), 2*t.params.Max)) {
		return nil
	}
	return status.New(status.Unavailable, "too_many_leases", "there are %d instances, %d of them of this owner, and the remaining places are for others", t.owners.live, o.live).
		With(status.DetailHint, "remove unused instances, or raise registry.max_leases").With(status.DetailRetryAfter, "30")
}
