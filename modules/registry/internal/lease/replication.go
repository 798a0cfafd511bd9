package lease

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holon/modules/registry"
)

// Dirty returns what others have to be told: what was done here since it was last asked, each key once. Records are of
// leases that are new, other than before, gone or found to be in another health, pulses of those that were only renewed. It
// is told once: a record that gets lost is asked for when the next heartbeat comes, a goodbye or a finding is not. Whoever
// sends them keeps them until they have arrived. It is asked where there are no others too: what is dirty is kept until then.
func (t *Table) Dirty() (records []registry.Record, pulses []registry.Pulse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, l := range t.store.dirty {
		switch l.news {
		case record:
			records = append(records, l.record(now))
		case pulse:
			pulses = append(pulses, registry.Pulse{Service: l.key.Service, ID: l.key.ID, Stamp: l.stamp, Left: l.left(now)})
		case nothing:
		}
		l.news = nothing
	}
	clear(t.store.dirty)
	t.store.dirty = t.store.dirty[:0]
	return records, pulses
}

// Records returns those that another node wants, as far as they are known.
func (t *Table) Records(wanted []registry.Pulse) []registry.Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	records := make([]registry.Record, 0, len(wanted))
	for _, p := range wanted {
		if l := t.store.leases[Key{p.Service, p.ID}]; l != nil {
			records = append(records, l.record(now))
		}
	}
	return records
}

// Fetch returns all that is known beyond a key, goodbyes too, by service and id: so many records at most, 0 being all.
// More says that there are others behind them.
func (t *Table) Fetch(afterService, afterID string, limit int) (records []registry.Record, more bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, all := t.now(), t.store.sorted()
	at, found := slices.BinarySearchFunc(all, Key{afterService, afterID}, func(l *lease, k Key) int { return l.key.compare(k) })
	if found {
		at++
	}
	all = all[at:]
	if limit > 0 && len(all) > limit {
		all, more = all[:limit], true
	}
	records = make([]registry.Record, len(all))
	for i, l := range all {
		records[i] = l.record(now)
	}
	return records, more
}

// Merge takes what another node sent. Of each key the greater record is kept (order.go), the latest that somebody was heard,
// and the greater finding. What breaks a rule is passed over: it may come from another version.
func (t *Table) Merge(records []registry.Record) {
	for i := range records {
		if l := read(&records[i]); l != nil {
			t.merge(l)
		}
	}
}

// Hear takes the heartbeats that came to another node, and returns those whose records are wanted here: of leases that are
// not known, or not that version of them. One of an older version says that somebody lives and that the other node has
// missed something, which it is told then; a goodbye of ours is among that.
func (t *Table) Hear(pulses []registry.Pulse) (wanted []registry.Pulse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, p := range pulses {
		k := Key{p.Service, p.ID}
		if p.Left <= 0 || p.Stamp.Count == 0 || !validStamp(p.Stamp) {
			continue
		}
		l := t.store.leases[k]
		switch {
		case l == nil:
			if k.valid() {
				wanted = append(wanted, p)
			}
		case compareStamps(p.Stamp, l.stamp) > 0:
			wanted = append(wanted, p)
		case p.Stamp == l.stamp && !l.gone():
			t.store.hear(l, now+min(p.Left, l.ttl()), now)
		default: // an older one, or one that Dismiss has ended
			until := now + keptOn // as in outlive
			if !l.gone() {
				until = now + min(p.Left, l.ttl())
			}
			t.store.hear(l, until, now)
			t.store.note(l, record)
		}
	}
	return wanted
}

// Recall takes leases that a follower knows from before this node was started. heard is for how long the node has been told of leases:
// one that it does not know has not been renewed in that time.
//
// A recalled lease has the zero stamp, so every record that a node wrote replaces it, and nodes of earlier releases pass over it. Its
// owner and its check are unknown. So it cannot be renewed, only registered again, and no guard keeps it.
func (t *Table) Recall(records []registry.Record, heard time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, r := range records {
		r.Stamp, r.Checked, r.Owner, r.APIKey, r.Registration.Check = registry.Stamp{}, registry.Stamp{}, "", "", registry.Check{}
		r.Left = min(r.Left, time.Duration(r.Registration.TTL)*time.Second-heard)
		l := read(&r)
		if l == nil || l.deadline == 0 || t.store.leases[l.key] != nil || t.expired.count(l.key) > 0 || t.owners.live >= t.params.Max {
			continue
		}
		l.deadline, l.lived, l.heard = l.deadline+now, l.lived+now, true
		t.store.set(nil, l, now)
		t.store.note(l, record)
	}
}

// Recalled returns how long those of some instances last that are recalled leases.
func (t *Table) Recalled(changes []registry.Change) (recalled []registry.Pulse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, c := range changes {
		if l := t.store.find(Key{c.Service, c.ID}); l != nil && l.recalled() && c.Instance != nil {
			recalled = append(recalled, registry.Pulse{Service: c.Service, ID: c.ID, Left: l.deadline - now})
		}
	}
	return recalled
}

// read returns a record with its times counted from now, nil where it is not valid.
func read(r *registry.Record) *lease {
	l := &lease{key: Key{r.Service, r.ID}, stamp: r.Stamp, held: holder{owner: r.Owner}, deadline: min(max(r.Left, 0), longest), lived: -longest}
	if !l.key.valid() || !validStamp(r.Stamp) || r.Stamp.Count == 0 && (r.Gone || r.Stamp.Node != "") {
		return nil
	}
	if r.Gone {
		return l
	}
	content, err := Validate(r.Service, r.ID, r.Registration)
	if err != nil || !validStamp(r.Checked) {
		return nil
	}
	l.held.key = r.APIKey
	l.registration, l.revision, l.since = &content, revisionOf(&content), moment(r.Since)
	if l.deadline = min(l.deadline, l.ttl()); l.deadline > 0 {
		l.lived = l.deadline - l.ttl()
	}
	if known(r.Health) {
		l.health, l.checked = shorten(r.Health), r.Checked
	} else {
		l.health = unchecked(&content, l.since)
	}
	return l
}

// maxNode bounds the name of a writer, in bytes.
const maxNode = 256

func validStamp(s registry.Stamp) bool { return s.Count <= maxCount && len(s.Node) <= maxNode }

// merge takes a lease whose times are counted from now.
func (t *Table) merge(l *lease) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	over := l.deadline == 0
	l.deadline, l.lived = l.deadline+now, l.lived+now
	was := t.store.leases[l.key]
	if was == nil {
		// Others may have taken more than this node would, but not without end. What is over is for a newcomer, whose guard will
		// know what to do with it; here it has ended once, and would again.
		ended := t.expired.count(l.key)
		if len(t.store.leases) < 4*t.params.Max && (!over || l.stamp.Count > ended) && (!l.recalled() || ended == 0) {
			t.store.set(nil, l, now)
		}
		return
	}
	switch c := compareContent(l, was); {
	case c == 0:
		t.store.join(was, l, now)
	case c > 0:
		t.store.set(was, l, now)
		if t.store.outlive(l, was, now) {
			t.store.note(l, record)
		}
	default: // whoever sent it has missed something
		t.store.outlive(was, l, now)
		t.store.note(was, record)
	}
}

// outlive makes a record last for as long as the one whose place it takes says that somebody lives, and reports whether that is
// longer. Two nodes that did not know of each other may have written both: without this the greater could end just after
// the other was given up for it, and a living instance with them. A goodbye lasts for long enough to reach who has not heard
// it. The caller holds mu.
func (s *store) outlive(l, other *lease, now time.Duration) (longer bool) {
	if !other.recalled() { // nobody has heard its instance
		l.lived = max(l.lived, other.lived)
	}
	until := now + keptOn
	if !l.gone() {
		until = l.lived + l.ttl()
	}
	if until <= l.deadline {
		return false
	}
	s.extend(l, until, other.heard, now)
	return true
}

// join takes the later deadline and the greater finding of the same content, and its owner and gRPC check from who knows them. The caller holds mu.
func (s *store) join(l, other *lease, now time.Duration) {
	if other.deadline > l.deadline {
		s.extend(l, other.deadline, false, now)
	}
	if grpcCheck(other) > grpcCheck(l) {
		l.registration = other.registration
		s.tell(l, now)
	}
	if other.held.compare(l.held) > 0 {
		s.owners.leave(l)
		l.held = other.held
		s.owners.enter(l)
		if !l.gone() {
			s.tell(l, now)
		}
	}
	if !l.gone() && compareHealth(other, l) > 0 {
		seen := l.health != other.health
		l.health, l.checked = other.health, other.checked
		if seen {
			s.tell(l, now)
		}
	}
}

// hear makes a lease last until then, if that is later. The caller holds mu.
func (s *store) hear(l *lease, until, now time.Duration) {
	if until > l.deadline {
		s.extend(l, until, false, now)
	}
}

// compareStamps is the order of what is written of a key: by count, then by who wrote it.
func compareStamps(a, b registry.Stamp) int {
	return cmp.Or(cmp.Compare(a.Count, b.Count), strings.Compare(a.Node, b.Node))
}

// compareContent is the order of two records of a key without their deadlines and health; the greater is right. With the same stamp
// that is a goodbye (see Dismiss), and then the greater revision, which nobody should write. What is different is never equal, so
// all nodes choose alike.
func compareContent(a, b *lease) int {
	return cmp.Or(compareStamps(a.stamp, b.stamp), cmp.Compare(rank(a), rank(b)), cmp.Compare(a.revision, b.revision))
}

// grpcCheck is what the revision leaves out, and what a record lacks that comes back from a registry of an earlier release.
func grpcCheck(l *lease) string {
	if l.gone() || !l.registration.Check.GRPC {
		return ""
	}
	return "/" + l.registration.Check.GRPCService
}

func rank(l *lease) int {
	if l.gone() {
		return 1
	}
	return 0
}

// compareHealth is the order of two findings on the same content.
func compareHealth(a, b *lease) int {
	return cmp.Or(
		compareStamps(a.checked, b.checked),
		strings.Compare(a.health.Status, b.health.Status),
		strings.Compare(a.health.Reason, b.health.Reason),
		a.health.Since.Compare(b.health.Since),
	)
}
