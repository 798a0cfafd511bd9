package lease

import (
	"maps"
	"math"
	"slices"
	"time"
)

// store holds the leases and tombstones of a Table. With each change it updates the per-user counters, calls onChange, and remembers
// what must be replicated. Table.mu guards it.
type store struct {
	owners   *ownerIndex
	onChange func(Key, *State)

	entries map[Key]*entry
	// overdue counts the leases that have expired but are kept.
	overdue int
	// nextSweep is the earliest time at which Sweep may have something to remove.
	nextSweep time.Duration
	// sortedCache has all entries sorted by key. It is nil after a change, until sortedEntries rebuilds it.
	sortedCache []*entry
	// dirty lists the entries that were marked for replication since the last TakeChanges.
	dirty []*entry
}

// findLease returns the lease of a key, or nil if the key is unknown or has a tombstone.
func (s *store) findLease(k Key) *entry {
	if e := s.entries[k]; e != nil && !e.isTombstone() {
		return e
	}
	return nil
}

// set stores e in place of old, which may be nil.
func (s *store) set(old, e *entry, now time.Duration) {
	s.sortedCache = nil
	s.owners.add(e)
	if old != nil {
		s.setOverdue(old, false)
		s.owners.remove(old)
		old.pending = noUpdate // The replaced entry must not be sent any more.
	}
	s.entries[e.key] = e
	s.nextSweep = min(s.nextSweep, e.deadline)
	s.notifyChange(e, now)
}

// remove deletes an entry without leaving a tombstone.
func (s *store) remove(e *entry) {
	delete(s.entries, e.key)
	s.sortedCache = nil
	e.pending = noUpdate
	s.owners.remove(e)
	if e.isTombstone() {
		return
	}
	s.setOverdue(e, false)
	s.onChange(e.key, nil)
}

// setDeadline sets an entry's deadline. If the deadline is in the future, the lease is no longer overdue.
func (s *store) setDeadline(e *entry, until time.Duration, renewedLocally bool, now time.Duration) {
	e.deadline, e.renewedLocally = until, renewedLocally
	if !e.isTombstone() {
		e.lastRenewal = until - e.ttl()
	}
	if until > now && s.setOverdue(e, false) {
		s.notifyChange(e, now)
	}
}

// setOverdue sets whether a lease is being kept past its deadline, and reports whether that was a change.
func (s *store) setOverdue(e *entry, overdue bool) (changed bool) {
	if e.overdue == overdue {
		return false
	}
	e.overdue = overdue
	if overdue {
		s.overdue++
	} else {
		s.overdue--
	}
	return true
}

// notifyChange passes an entry's current state to onChange.
func (s *store) notifyChange(e *entry, now time.Duration) {
	if e.isTombstone() {
		s.onChange(e.key, nil)
		return
	}
	s.onChange(e.key, e.toState(now))
}

// markDirty records that an update of the entry must be sent to other nodes.
func (s *store) markDirty(e *entry, update pendingReplicationKind) {
	if e.pending == noUpdate {
		s.dirty = append(s.dirty, e)
	}
	e.pending = max(e.pending, update)
}

// sortedEntries returns all entries, sorted by key. The result is cached, because a new node fetches the table page by page.
func (s *store) sortedEntries() []*entry {
	if s.sortedCache == nil {
		s.sortedCache = slices.SortedFunc(maps.Values(s.entries), func(a, b *entry) int { return a.key.compare(b.key) })
	}
	return s.sortedCache
}

// scanDeadlines returns the leases that are past their deadline. It also counts each owner's late leases, removes old tombstones, and
// sets when the next scan is needed.
func (s *store) scanDeadlines(now time.Duration) (due []*entry) {
	s.nextSweep = math.MaxInt64
	for _, o := range s.owners.byName {
		o.counts = leaseCounts{total: o.live}
	}
	for _, e := range s.entries {
		if e.isTombstone() && now >= e.deadline {
			s.remove(e)
			continue
		}
		s.nextSweep = min(s.nextSweep, e.deadline)
		switch {
		case e.isTombstone():
		case e.isRestoredFromCache(): // A restored lease gets no heartbeats, so its silence is no sign of an outage.
			e.owner.counts.total--
			if now >= e.deadline {
				due = append(due, e)
			}
		case now >= e.deadline:
			due = append(due, e)
			e.owner.counts.due++
			e.owner.counts.silent++
		case e.hasMissedHeartbeat(now):
			e.owner.counts.silent++
		}
	}
	return due
}
