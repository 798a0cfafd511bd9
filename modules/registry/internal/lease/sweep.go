package lease

import (
	"math"
	"slices"
	"time"
)

// Sweep ends leases whose time is over, unless the guard holds, and forgets goodbyes that are old enough. It is called about
// once a second. While none can be due it costs nothing; otherwise it looks at all there are, because the guard asks
// for those that are silent too.
func (t *Table) Sweep() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	if now < t.store.nextSweep && t.guards.holding == 0 {
		return
	}
	due := t.store.scan(now)
	t.store.nextSweep = min(t.store.nextSweep, t.expired.scan(now, t.store.findLease))
	changed := t.guards.update(now)
	var expired []Key
	for _, e := range due {
		if e.isRecalled() || e.owner.guard.allowsExpiry(e, now) {
			t.expire(e, now, now)
			expired = append(expired, e.key)
		} else if t.store.setOverdue(e, true) {
			t.store.notifyChange(e, now)
		}
	}
	if len(expired) > 0 {
		t.params.OnExpire(expired)
	}
	if changed {
		t.params.OnGuardChange(t.guardState())
	}
}

// Release ends all leases whose time is over, whatever the guards say, and returns how many: somebody knows that they are
// dead. The guards end, and begin again if of those that are left too many fall silent.
func (t *Table) Release() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	due := t.store.scan(now)
	longAgo := now - guardWindow // what somebody knows is no reason to hold
	for _, e := range due {
		t.expire(e, longAgo, now)
	}
	if t.guards.releaseAll() {
		t.params.OnGuardChange(t.guardState())
	}
	return len(due)
}

// Guard returns whether leases whose time is over are kept.
func (t *Table) Guard() GuardState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.guardState()
}

func (t *Table) guardState() GuardState {
	g := GuardState{Holding: t.guards.holding > 0, Since: t.guards.since, Overdue: t.store.overdue, Total: t.owners.live}
	for _, o := range t.owners.byName {
		if o.guard.holding && o.name != "" {
			g.Owners = append(g.Owners, o.name)
		}
	}
	slices.Sort(g.Owners)
	return g
}

// expire removes a lease, and remembers its count for as long as a goodbye, and when it ended. The caller holds mu.
func (t *Table) expire(e *entry, at, now time.Duration) {
	t.expired.add(e, at, now)
	t.store.remove(e)
}

// expiryHistory remembers leases that expired.
type expiryHistory struct {
	owners   *ownerIndex
	capacity int
	byKey    map[Key]expiry
}

// expiry is a lease that ended at a time, and is remembered until another.
type expiry struct {
	count               uint64
	expiredAt, forgetAt time.Duration
	owner               *owner
}

// ended counts the leases of each owner that ended within the guard's window and are not back, and forgets those of long ago. Each
// key counts once: another node may tell of a lease that then ends once more. The caller holds mu.
func (h *expiryHistory) scan(now time.Duration, find func(Key) *entry) (next time.Duration) {
	next = math.MaxInt64
	for k, p := range h.byKey {
		if now >= p.forgetAt {
			delete(h.byKey, k)
			p.owner.expired--
			h.owners.deleteIfEmpty(p.owner)
			continue
		}
		next = min(next, p.forgetAt)
		if now-p.expiredAt < guardWindow && find(k) == nil {
			p.owner.counts.expired++
		}
	}
	return next
}

// add remembers an expired lease.
func (h *expiryHistory) add(e *entry, at, now time.Duration) {
	before, known := h.byKey[e.key]
	if known || !e.isRecalled() && withinQuota(e.owner.expired, len(h.byKey), h.capacity) {
		h.byKey[e.key] = expiry{max(before.count, e.stamp.Count), at, now + e.ttl() + tombstoneGrace, e.owner}
		e.owner.expired++
	}
	if known {
		before.owner.expired--
		h.owners.deleteIfEmpty(before.owner)
	}
}

// count returns the count of an expired lease.
func (h *expiryHistory) count(k Key) uint64 { return h.byKey[k].count }
