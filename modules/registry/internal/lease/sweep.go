package lease

import (
	"math"
	"slices"
	"time"
)

// Sweep removes expired leases and old tombstones. Call it about once a second. If most heartbeats of one owner are missing, it
// suspects an outage and keeps that owner's expired leases.
//
// Sweep returns at once if nothing can have expired yet. Otherwise it scans all entries, because it must also count the missed
// heartbeats.
func (t *Table) Sweep() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	if now < t.store.nextSweep && t.guards.holding == 0 {
		return
	}
	due := t.store.scanDeadlines(now)
	t.store.nextSweep = min(t.store.nextSweep, t.expired.scan(now, t.store.findLease))
	changed := t.guards.update(now)
	var expired []Key
	for _, e := range due {
		if e.isRestoredFromCache() || e.owner.guard.allowsExpiry(e, now) {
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
		t.params.OnGuardChange(t.expiryGuardStateLocked())
	}
}

// RemoveOverdue removes the expired leases that were kept because of a suspected outage, and returns their number. An operator calls
// it to confirm that those instances are dead. Expiry resumes, and is suspended again if too many of the remaining leases miss their
// heartbeats.
func (t *Table) RemoveOverdue() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	due := t.store.scanDeadlines(now)
	longAgo := now - guardWindow // Backdated, so that released leases do not count towards a new hold.
	for _, e := range due {
		t.expire(e, longAgo, now)
	}
	if t.guards.resumeAllExpiry() {
		t.params.OnGuardChange(t.expiryGuardStateLocked())
	}
	return len(due)
}

// ExpiryGuardState reports whether expired leases are being kept because of a suspected outage, and for which owners.
func (t *Table) ExpiryGuardState() ExpiryGuardState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.expiryGuardStateLocked()
}

func (t *Table) expiryGuardStateLocked() ExpiryGuardState {
	g := ExpiryGuardState{Holding: t.guards.holding > 0, Since: t.guards.since, Overdue: t.store.overdue, Total: t.owners.live}
	for _, o := range t.owners.byName {
		if o.guard.holding && o.name != "" {
			g.Owners = append(g.Owners, o.name)
		}
	}
	slices.Sort(g.Owners)
	return g
}

// expire removes a lease, and records in the history that it expired at the given time. The caller holds mu.
func (t *Table) expire(e *entry, at, now time.Duration) {
	t.expired.add(e, at, now)
	t.store.remove(e)
}

// expiryHistory remembers recently expired leases, which leave no tombstone. It has two uses. Many recent expiries indicate an outage.
// And an instance that registers again must get a higher version than its expired lease, which other nodes may still have. Table.mu
// protects the history.
type expiryHistory struct {
	owners   *ownerIndex
	capacity int
	byKey    map[Key]expiredLease
}

// expiredLease records one expired lease. count is the lease's last version number.
type expiredLease struct {
	count               uint64
	expiredAt, forgetAt time.Duration
	owner               *ownerState
}

// scan forgets leases that expired long ago, and returns when it should run again. It also counts each owner's leases that expired
// within guardWindow and have not been registered again. A lease that has expired twice counts once.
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

// add remembers an expired lease for its TTL plus tombstoneGrace. A lease that is not in the history yet is skipped in two cases: it
// was restored from a client's cache, or its owner already has too many leases there.
func (h *expiryHistory) add(e *entry, at, now time.Duration) {
	before, known := h.byKey[e.key]
	if known || !e.isRestoredFromCache() && withinQuota(e.owner.expired, len(h.byKey), h.capacity) {
		h.byKey[e.key] = expiredLease{max(before.count, e.stamp.Count), at, now + e.ttl() + tombstoneGrace, e.owner}
		e.owner.expired++
	}
	if known {
		before.owner.expired--
		h.owners.deleteIfEmpty(before.owner)
	}
}

// versionAtExpiry returns the version number that a lease had when it expired, or 0 if the lease is not in the history.
func (h *expiryHistory) versionAtExpiry(k Key) uint64 { return h.byKey[k].count }
