package lease

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holon/modules/registry"
)

// TakeChanges returns what others have to be told: what was done here since it was last asked, each key once. Records are of
// leases that are new, other than before, gone or found to be in another health, pulses of those that were only renewed. It
// is told once: a record that gets lost is asked for when the next heartbeat comes, a goodbye or a finding is not. Whoever
// sends them keeps them until they have arrived. It is asked where there are no others too: what is dirty is kept until then.
func (t *Table) TakeChanges() (records []registry.Record, pulses []registry.Pulse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, e := range t.store.dirty {
		switch e.pending {
		case recordUpdate:
			records = append(records, e.record(now))
		case pulseUpdate:
			pulses = append(pulses, registry.Pulse{Service: e.key.Service, ID: e.key.ID, Stamp: e.stamp, Left: e.timeLeft(now)})
		case noUpdate:
		}
		e.pending = noUpdate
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
		if e := t.store.entries[Key{p.Service, p.ID}]; e != nil {
			records = append(records, e.record(now))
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
	at, found := slices.BinarySearchFunc(all, Key{afterService, afterID}, func(e *entry, k Key) int { return e.key.compare(k) })
	if found {
		at++
	}
	all = all[at:]
	if limit > 0 && len(all) > limit {
		all, more = all[:limit], true
	}
	records = make([]registry.Record, len(all))
	for i, e := range all {
		records[i] = e.record(now)
	}
	return records, more
}

// Merge takes what another node sent. Of each key the greater record is kept (order.go), the latest that somebody was heard,
// and the greater finding. What breaks a rule is passed over: it may come from another version.
func (t *Table) Merge(records []registry.Record) {
	for i := range records {
		if e := entryFromRecord(&records[i]); e != nil {
			t.mergeEntry(e)
		}
	}
}

// MergeHeartbeats takes the heartbeats that came to another node, and returns those whose records are wanted here: of leases that are
// not known, or not that version of them. One of an older version says that somebody lives and that the other node has
// missed something, which it is told then; a goodbye of ours is among that.
func (t *Table) MergeHeartbeats(pulses []registry.Pulse) (wanted []registry.Pulse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, p := range pulses {
		k := Key{p.Service, p.ID}
		if p.Left <= 0 || p.Stamp.Count == 0 || !validStamp(p.Stamp) {
			continue
		}
		e := t.store.entries[k]
		switch {
		case e == nil:
			if k.valid() {
				wanted = append(wanted, p)
			}
		case compareStamps(p.Stamp, e.stamp) > 0:
			wanted = append(wanted, p)
		case p.Stamp == e.stamp && !e.isTombstone():
			t.store.extendIfLater(e, now+min(p.Left, e.ttl()), now)
		default: // an older one, or one that Dismiss has ended
			until := now + tombstoneGrace // as in outlive
			if !e.isTombstone() {
				until = now + min(p.Left, e.ttl())
			}
			t.store.extendIfLater(e, until, now)
			t.store.markDirty(e, recordUpdate)
		}
	}
	return wanted
}

// Recall takes leases that a follower knows from before this node was started. heard is for how long the node has been told of leases:
// one that it does not know has not been renewed in that time.
//
// A recalled lease has the zero stamp, so every record that a node wrote replaces it, and nodes of earlier releases pass over it. Its
// owner and its check are unknown. So it cannot be renewed, only registered again, and no guard keeps it.
func (t *Table) Recall(records []registry.Record, coverage time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, r := range records {
		r.Stamp, r.Checked, r.Owner, r.APIKey, r.Registration.Check = registry.Stamp{}, registry.Stamp{}, "", "", registry.Check{}
		r.Left = min(r.Left, time.Duration(r.Registration.TTL)*time.Second-coverage)
		e := entryFromRecord(&r)
		if e == nil || e.deadline == 0 || t.store.entries[e.key] != nil || t.expired.count(e.key) > 0 || t.owners.live >= t.params.MaxLeases {
			continue
		}
		e.deadline, e.lastRenewal, e.renewedLocally = e.deadline+now, e.lastRenewal+now, true
		t.store.set(nil, e, now)
		t.store.markDirty(e, recordUpdate)
	}
}

// Recalled returns how long those of some instances last that are recalled leases.
func (t *Table) Recalled(changes []registry.Change) (recalled []registry.Pulse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, c := range changes {
		if e := t.store.findLease(Key{c.Service, c.ID}); e != nil && e.isRecalled() && c.Instance != nil {
			recalled = append(recalled, registry.Pulse{Service: c.Service, ID: c.ID, Left: e.deadline - now})
		}
	}
	return recalled
}

// entryFromRecord returns a record with its times counted from now, nil where it is not valid.
func entryFromRecord(r *registry.Record) *entry {
	e := &entry{key: Key{r.Service, r.ID}, stamp: r.Stamp, holder: holder{owner: r.Owner}, deadline: min(max(r.Left, 0), maxLifetime), lastRenewal: -maxLifetime}
	if !e.key.valid() || !validStamp(r.Stamp) || r.Stamp.Count == 0 && (r.Gone || r.Stamp.Node != "") {
		return nil
	}
	if r.Gone {
		return e
	}
	content, err := Validate(r.Service, r.ID, r.Registration)
	if err != nil || !validStamp(r.Checked) {
		return nil
	}
	e.holder.apiKey = r.APIKey
	e.registration, e.revision, e.since = &content, computeRevision(&content), normalizeTime(r.Since)
	if e.deadline = min(e.deadline, e.ttl()); e.deadline > 0 {
		e.lastRenewal = e.deadline - e.ttl()
	}
	if validStatus(r.Health) {
		e.health, e.healthStamp = normalizeHealth(r.Health), r.Checked
	} else {
		e.health = initialHealth(&content, e.since)
	}
	return e
}

// maxNodeBytes bounds the name of a writer, in bytes.
const maxNodeBytes = 256

func validStamp(s registry.Stamp) bool {
	return s.Count <= maxStampCount && len(s.Node) <= maxNodeBytes
}

// mergeEntry takes a lease whose times are counted from now.
func (t *Table) mergeEntry(e *entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	isExpired := e.deadline == 0
	e.deadline, e.lastRenewal = e.deadline+now, e.lastRenewal+now
	old := t.store.entries[e.key]
	if old == nil {
		// Others may have taken more than this node would, but not without end. What is over is for a newcomer, whose guard will
		// know what to do with it; here it has ended once, and would again.
		expiredCount := t.expired.count(e.key)
		if len(t.store.entries) < 4*t.params.MaxLeases && (!isExpired || e.stamp.Count > expiredCount) && (!e.isRecalled() || expiredCount == 0) {
			t.store.set(nil, e, now)
		}
		return
	}
	switch c := compareContent(e, old); {
	case c == 0:
		t.store.mergeEqual(old, e, now)
	case c > 0:
		t.store.set(old, e, now)
		if t.store.inheritDeadline(e, old, now) {
			t.store.markDirty(e, recordUpdate)
		}
	default: // whoever sent it has missed something
		t.store.inheritDeadline(old, e, now)
		t.store.markDirty(old, recordUpdate)
	}
}

// inheritDeadline makes a record last for as long as the one whose place it takes says that somebody lives, and reports whether that is
// longer. Two nodes that did not know of each other may have written both: without this the greater could end just after
// the other was given up for it, and a living instance with them. A goodbye lasts for long enough to reach who has not heard
// it. The caller holds mu.
func (s *store) inheritDeadline(e, other *entry, now time.Duration) (longer bool) {
	if !other.isRecalled() { // nobody has heard its instance
		e.lastRenewal = max(e.lastRenewal, other.lastRenewal)
	}
	until := now + tombstoneGrace
	if !e.isTombstone() {
		until = e.lastRenewal + e.ttl()
	}
	if until <= e.deadline {
		return false
	}
	s.extend(e, until, other.renewedLocally, now)
	return true
}

// mergeEqual takes the later deadline and the greater finding of the same content, and its owner and gRPC check from who knows them. The caller holds mu.
func (s *store) mergeEqual(e, other *entry, now time.Duration) {
	if other.deadline > e.deadline {
		s.extend(e, other.deadline, false, now)
	}
	if grpcCheckKey(other) > grpcCheckKey(e) {
		e.registration = other.registration
		s.notifyChange(e, now)
	}
	if other.holder.compare(e.holder) > 0 {
		s.owners.remove(e)
		e.holder = other.holder
		s.owners.add(e)
		if !e.isTombstone() {
			s.notifyChange(e, now)
		}
	}
	if !e.isTombstone() && compareHealth(other, e) > 0 {
		differs := e.health != other.health
		e.health, e.healthStamp = other.health, other.healthStamp
		if differs {
			s.notifyChange(e, now)
		}
	}
}

// extendIfLater makes a lease last until then, if that is later. The caller holds mu.
func (s *store) extendIfLater(e *entry, until, now time.Duration) {
	if until > e.deadline {
		s.extend(e, until, false, now)
	}
}

// compareStamps is the order of what is written of a key: by count, then by who wrote it.
func compareStamps(a, b registry.Stamp) int {
	return cmp.Or(cmp.Compare(a.Count, b.Count), strings.Compare(a.Node, b.Node))
}

// compareContent is the order of two records of a key without their deadlines and health; the greater is right. With the same stamp
// that is a goodbye (see Dismiss), and then the greater revision, which nobody should write. What is different is never equal, so
// all nodes choose alike.
func compareContent(a, b *entry) int {
	return cmp.Or(compareStamps(a.stamp, b.stamp), cmp.Compare(tombstoneRank(a), tombstoneRank(b)), cmp.Compare(a.revision, b.revision))
}

// grpcCheckKey is what the revision leaves out, and what a record lacks that comes back from a registry of an earlier release.
func grpcCheckKey(e *entry) string {
	if e.isTombstone() || !e.registration.Check.GRPC {
		return ""
	}
	return "/" + e.registration.Check.GRPCService
}

func tombstoneRank(e *entry) int {
	if e.isTombstone() {
		return 1
	}
	return 0
}

// compareHealth is the order of two findings on the same content.
func compareHealth(a, b *entry) int {
	return cmp.Or(
		compareStamps(a.healthStamp, b.healthStamp),
		strings.Compare(a.health.Status, b.health.Status),
		strings.Compare(a.health.Reason, b.health.Reason),
		a.health.Since.Compare(b.health.Since),
	)
}
