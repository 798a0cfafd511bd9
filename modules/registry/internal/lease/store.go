package lease

import (
	"maps"
	"math"
	"slices"
	"time"
)

// store holds the entries of a table.
type store struct {
	owners   *ownerIndex
	onChange func(Key, *State)

	entries     map[Key]*entry
	overdue     int
	nextSweep   time.Duration
	sortedCache []*entry
	dirty       []*entry
}

// findLease returns the lease of a key, nil where there is none or a goodbye. The caller holds mu.
func (s *store) findLease(k Key) *entry {
	if e := s.entries[k]; e != nil && !e.isTombstone() {
		return e
	}
	return nil
}

// set makes l what is known of its key, instead of was, which may be nil. The caller holds mu.
func (s *store) set(old, e *entry, now time.Duration) {
	s.sortedCache = nil
	s.owners.add(e)
	if old != nil {
		s.setOverdue(old, false)
		s.owners.remove(old)
		old.pending = noUpdate // what there was to tell is no longer so
	}
	s.entries[e.key] = e
	s.nextSweep = min(s.nextSweep, e.deadline)
	s.notifyChange(e, now)
}

// remove forgets a key. The caller holds mu.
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

// extend makes a lease last until then. The caller holds mu.
func (s *store) extend(e *entry, until time.Duration, renewedLocally bool, now time.Duration) {
	e.deadline, e.renewedLocally = until, renewedLocally
	if !e.isTombstone() {
		e.lastRenewal = until - e.ttl()
	}
	if until > now && s.setOverdue(e, false) {
		s.notifyChange(e, now)
	}
}

// setOverdue says whether a lease is overdue, and reports whether that is another answer than before. The caller holds mu.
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

// notifyChange calls Changed. The caller holds mu.
func (s *store) notifyChange(e *entry, now time.Duration) {
	if e.isTombstone() {
		s.onChange(e.key, nil)
		return
	}
	s.onChange(e.key, e.state(now))
}

// markDirty remembers that others have to be told. The caller holds mu.
func (s *store) markDirty(e *entry, update pendingUpdate) {
	if e.pending == noUpdate {
		s.dirty = append(s.dirty, e)
	}
	e.pending = max(e.pending, update)
}

// sorted returns all leases and goodbyes in order. It is kept until a key comes or goes: a newcomer asks page by page. The
// caller holds mu.
func (s *store) sorted() []*entry {
	if s.sortedCache == nil {
		s.sortedCache = slices.SortedFunc(maps.Values(s.entries), func(a, b *entry) int { return a.key.compare(b.key) })
	}
	return s.sortedCache
}

// scan returns the leases whose time is over, counts those of each owner that are silent, and forgets goodbyes that are old. The
// caller holds mu.
func (s *store) scan(now time.Duration) (due []*entry) {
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
		case e.isRecalled(): // its silence says nothing of the network
			e.owner.counts.total--
			if now >= e.deadline {
				due = append(due, e)
			}
		case now >= e.deadline:
			due = append(due, e)
			e.owner.counts.due++
			e.owner.counts.silent++
		case e.isSilent(now):
			e.owner.counts.silent++
		}
	}
	return due
}
