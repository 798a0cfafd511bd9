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

	leases  map[Key]*lease
	overdue int
	next    time.Duration
	order   []*lease
	dirty   []*lease
}

// find returns the lease of a key, nil where there is none or a goodbye. The caller holds mu.
func (s *store) find(k Key) *lease {
	if l := s.leases[k]; l != nil && !l.gone() {
		return l
	}
	return nil
}

// set makes l what is known of its key, instead of was, which may be nil. The caller holds mu.
func (s *store) set(was, l *lease, now time.Duration) {
	s.order = nil
	s.owners.enter(l)
	if was != nil {
		s.late(was, false)
		s.owners.leave(was)
		was.news = nothing // what there was to tell is no longer so
	}
	s.leases[l.key] = l
	s.next = min(s.next, l.deadline)
	s.tell(l, now)
}

// remove forgets a key. The caller holds mu.
func (s *store) remove(l *lease) {
	delete(s.leases, l.key)
	s.order = nil
	l.news = nothing
	s.owners.leave(l)
	if l.gone() {
		return
	}
	s.late(l, false)
	s.onChange(l.key, nil)
}

// extend makes a lease last until then. The caller holds mu.
func (s *store) extend(l *lease, until time.Duration, heard bool, now time.Duration) {
	l.deadline, l.heard = until, heard
	if !l.gone() {
		l.lived = until - l.ttl()
	}
	if until > now && s.late(l, false) {
		s.tell(l, now)
	}
}

// late says whether a lease is overdue, and reports whether that is another answer than before. The caller holds mu.
func (s *store) late(l *lease, overdue bool) (changed bool) {
	if l.overdue == overdue {
		return false
	}
	l.overdue = overdue
	if overdue {
		s.overdue++
	} else {
		s.overdue--
	}
	return true
}

// tell calls Changed. The caller holds mu.
func (s *store) tell(l *lease, now time.Duration) {
	if l.gone() {
		s.onChange(l.key, nil)
		return
	}
	s.onChange(l.key, l.state(now))
}

// note remembers that others have to be told. The caller holds mu.
func (s *store) note(l *lease, n news) {
	if l.news == nothing {
		s.dirty = append(s.dirty, l)
	}
	l.news = max(l.news, n)
}

// sorted returns all leases and goodbyes in order. It is kept until a key comes or goes: a newcomer asks page by page. The
// caller holds mu.
func (s *store) sorted() []*lease {
	if s.order == nil {
		s.order = slices.SortedFunc(maps.Values(s.leases), func(a, b *lease) int { return a.key.compare(b.key) })
	}
	return s.order
}

// look returns the leases whose time is over, counts those of each owner that are silent, and forgets goodbyes that are old. The
// caller holds mu.
func (s *store) look(now time.Duration) (due []*lease) {
	s.next = math.MaxInt64
	for _, o := range s.owners.byName {
		o.now = tally{total: o.live}
	}
	for _, l := range s.leases {
		if l.gone() && now >= l.deadline {
			s.remove(l)
			continue
		}
		s.next = min(s.next, l.deadline)
		switch {
		case l.gone():
		case l.recalled(): // its silence says nothing of the network
			l.owner.now.total--
			if now >= l.deadline {
				due = append(due, l)
			}
		case now >= l.deadline:
			due = append(due, l)
			l.owner.now.due++
			l.owner.now.silent++
		case l.silent(now):
			l.owner.now.silent++
		}
	}
	return due
}
