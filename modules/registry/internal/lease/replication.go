package lease

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holon/modules/registry"
)

// TakeChanges returns the local changes since its last call, for sending to other nodes. Each key occurs once. A lease that was
// created, replaced or dropped, or whose health changed, is returned in full in records. A lease that was only renewed is returned as
// a heartbeat in pulses.
//
// Each change is returned only once, so the caller must keep it until it is delivered. The next heartbeat repairs a lost registration,
// but not a lost tombstone or health result. Call TakeChanges even if there are no other nodes, because the changes accumulate until
// then.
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

// Records returns the records that another node has requested. Unknown keys are skipped.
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

// Fetch returns the records after a key, including tombstones, sorted by service and id. It returns at most limit records, or all if
// limit is 0. more is true if further records follow.
func (t *Table) Fetch(afterService, afterID string, limit int) (records []registry.Record, more bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, all := t.now(), t.store.sortedEntries()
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

// Merge applies records from another node. For each key it keeps the winning record (see compareContent), the latest heartbeat and the
// winning health result. Invalid records are skipped, because they may come from another release.
func (t *Table) Merge(records []registry.Record) {
	for i := range records {
		if e := entryFromRecord(&records[i]); e != nil {
			t.mergeEntry(e)
		}
	}
}

// MergeHeartbeats applies heartbeats that another node has received. It returns the heartbeats whose lease this node needs in full,
// because it lacks the lease or has an older version.
//
// A heartbeat for an older version still shows that the instance is alive. It also shows that the sender has missed a write, so the
// newer lease or tombstone is queued for sending.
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
		default: // The pulse is for an older version, or for a lease that DropRevoked has removed.
			until := now + tombstoneGrace // As in inheritDeadline.
			if !e.isTombstone() {
				until = now + min(p.Left, e.ttl())
			}
			t.store.extendIfLater(e, until, now)
			t.store.markDirty(e, recordUpdate)
		}
	}
	return wanted
}

// RestoreFromCache restores leases that a client has cached from before this node started. coverage is for how long this node has been
// receiving leases. A lease that the node lacks was not renewed in that time, which limits its remaining time.
//
// A restored lease has the lowest version (a zero Stamp), so any write replaces it, and nodes of earlier releases ignore it. Its owner
// and its health check are unknown. The instance therefore has to register again instead of renewing, and the lease expires even
// during an outage.
func (t *Table) RestoreFromCache(records []registry.Record, coverage time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, r := range records {
		r.Stamp, r.Checked, r.Owner, r.APIKey, r.Registration.Check = registry.Stamp{}, registry.Stamp{}, "", "", registry.Check{}
		r.Left = min(r.Left, time.Duration(r.Registration.TTL)*time.Second-coverage)
		e := entryFromRecord(&r)
		if e == nil || e.deadline == 0 || t.store.entries[e.key] != nil || t.expired.lastStampCount(e.key) > 0 || t.owners.live >= t.params.MaxLeases {
			continue
		}
		e.deadline, e.lastRenewal, e.renewedLocally = e.deadline+now, e.lastRenewal+now, true
		t.store.set(nil, e, now)
		t.store.markDirty(e, recordUpdate)
	}
}

// RestoredLeaseTimes returns the remaining time of each changed lease that was restored from a client's cache after a restart.
func (t *Table) RestoredLeaseTimes(changes []registry.Change) (recalled []registry.Pulse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, c := range changes {
		if e := t.store.findLease(Key{c.Service, c.ID}); e != nil && e.isRestoredFromCache() && c.Instance != nil {
			recalled = append(recalled, registry.Pulse{Service: c.Service, ID: c.ID, Left: e.deadline - now})
		}
	}
	return recalled
}

// entryFromRecord converts a record to an entry whose times are relative to the present moment. It returns nil if the record is
// invalid.
func entryFromRecord(r *registry.Record) *entry {
	e := &entry{key: Key{r.Service, r.ID}, stamp: r.Stamp, holder: leaseHolder{owner: r.Owner}, deadline: min(max(r.Left, 0), maxLifetime), lastRenewal: -maxLifetime}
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

// maxNodeBytes limits the length of the writer's name in a replicated lease.
const maxNodeBytes = 256

func validStamp(s registry.Stamp) bool {
	return s.Count <= maxStampCount && len(s.Node) <= maxNodeBytes
}

// mergeEntry locks the table and merges one lease or tombstone from another node.
func (t *Table) mergeEntry(e *entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	isExpired := e.deadline == 0
	e.deadline, e.lastRenewal = e.deadline+now, e.lastRenewal+now
	old := t.store.entries[e.key]
	if old == nil {
		// Other nodes may accept more leases than this node would, so the limit here is higher. An expired lease is accepted only if
		// it has not already expired here. A new node needs such leases, because it may have to keep them during an outage.
		expiredCount := t.expired.lastStampCount(e.key)
		if len(t.store.entries) < 4*t.params.MaxLeases && (!isExpired || e.stamp.Count > expiredCount) && (!e.isRestoredFromCache() || expiredCount == 0) {
			t.store.set(nil, e, now)
		}
		return
	}
	switch c := compareContent(e, old); {
	case c == 0:
		t.store.mergeSameVersion(old, e, now)
	case c > 0:
		t.store.set(old, e, now)
		if t.store.inheritDeadline(e, old, now) {
			t.store.markDirty(e, recordUpdate)
		}
	default: // The sender has missed a newer write.
		t.store.inheritDeadline(old, e, now)
		t.store.markDirty(old, recordUpdate)
	}
}

// inheritDeadline keeps a heartbeat from being lost when two versions of a lease conflict. It extends the winner e by the latest
// heartbeat of the loser, and reports whether the deadline moved. Otherwise the winner could expire right after the merge, although
// the instance has been sending heartbeats to the loser's node. A winning tombstone is kept long enough to reach the nodes that lack
// it.
func (s *store) inheritDeadline(e, other *entry, now time.Duration) (longer bool) {
	if !other.isRestoredFromCache() { // A recalled lease is no evidence of a heartbeat.
		e.lastRenewal = max(e.lastRenewal, other.lastRenewal)
	}
	until := now + tombstoneGrace
	if !e.isTombstone() {
		until = e.lastRenewal + e.ttl()
	}
	if until <= e.deadline {
		return false
	}
	s.setDeadline(e, until, other.renewedLocally, now)
	return true
}

// mergeSameVersion merges another copy of the same version of a lease into e. It keeps the later deadline and the winning health
// result. It also takes the owner and the gRPC check from other if e lacks them, because earlier releases drop both.
func (s *store) mergeSameVersion(e, other *entry, now time.Duration) {
	if other.deadline > e.deadline {
		s.setDeadline(e, other.deadline, false, now)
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

// extendIfLater moves an entry's deadline to until, unless the deadline is already later.
func (s *store) extendIfLater(e *entry, until, now time.Duration) {
	if until > e.deadline {
		s.setDeadline(e, until, false, now)
	}
}

// compareStamps orders the writes to one key: by count, and then by the writer's name.
func compareStamps(a, b registry.Stamp) int {
	return cmp.Or(cmp.Compare(a.Count, b.Count), strings.Compare(a.Node, b.Node))
}

// compareContent decides between two versions of one lease, ignoring deadline and health. The greater entry wins. It compares the
// write counters (Stamp) first. If they are equal, a tombstone wins (see DropRevoked), and then the greater hash of the registration,
// although only a fault produces that case. Different contents never compare equal, so all nodes choose the same winner.
func compareContent(a, b *entry) int {
	return cmp.Or(compareStamps(a.stamp, b.stamp), cmp.Compare(tombstoneRank(a), tombstoneRank(b)), cmp.Compare(a.revision, b.revision))
}

// grpcCheckKey returns a lease's gRPC health check as a comparable string, or "" if it has none. It must be compared separately,
// because the registration's hash does not cover it, and registries of earlier releases drop it.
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

// compareHealth orders two health results for the same registration. The greater one wins.
func compareHealth(a, b *entry) int {
	return cmp.Or(
		compareStamps(a.healthStamp, b.healthStamp),
		strings.Compare(a.health.Status, b.health.Status),
		strings.Compare(a.health.Reason, b.health.Reason),
		a.health.Since.Compare(b.health.Since),
	)
}
