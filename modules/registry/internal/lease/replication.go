package lease

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holon/modules/registry"
)

// TakeChanges returns the local changes since its last call, for sending to other nodes. records has the leases that were created,
// replaced or dropped, or whose health changed. heartbeats has the leases that were only renewed. Each lease occurs once.
//
// Each change is returned only once, so the caller must keep it until it is delivered. The next heartbeat repairs a lost registration,
// but not a lost tombstone or health result. Call TakeChanges even if there are no other nodes, because the changes would otherwise
// accumulate.
func (t *Table) TakeChanges() (records []registry.Record, heartbeats []registry.Pulse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, e := range t.store.dirty {
		switch e.pending {
		case recordUpdate:
			records = append(records, e.toRecord(now))
		case pulseUpdate:
			heartbeats = append(heartbeats, registry.Pulse{Service: e.key.Service, ID: e.key.ID, Stamp: e.stamp, Left: e.timeLeft(now)})
		case noUpdate:
		}
		e.pending = noUpdate
	}
	clear(t.store.dirty)
	t.store.dirty = t.store.dirty[:0]
	return records, heartbeats
}

// Records returns the full leases or tombstones that another node has requested. Unknown leases are skipped.
func (t *Table) Records(wanted []registry.Pulse) []registry.Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	records := make([]registry.Record, 0, len(wanted))
	for _, p := range wanted {
		if e := t.store.entries[Key{p.Service, p.ID}]; e != nil {
			records = append(records, e.toRecord(now))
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
		records[i] = e.toRecord(now)
	}
	return records, more
}

// Merge applies leases and tombstones from another node. For each lease it keeps the newest version, the latest heartbeat and the
// newest health result. Invalid records are skipped, because they may come from another release.
func (t *Table) Merge(records []registry.Record) {
	for i := range records {
		if e := entryFromRecord(&records[i]); e != nil {
			t.mergeEntry(e)
		}
	}
}

// MergeHeartbeats applies heartbeats that another node has passed on. It returns the heartbeats for leases that this node lacks or has
// in an older version. The other node must send those leases in full.
//
// If this node has the newer version, the heartbeat still shows that the instance is alive. The other node has then missed a write, so
// the newer lease or tombstone is queued for sending.
func (t *Table) MergeHeartbeats(heartbeats []registry.Pulse) (wanted []registry.Pulse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, p := range heartbeats {
		k := Key{p.Service, p.ID}
		if p.Left <= 0 || p.Stamp.Count == 0 || !validLeaseVersion(p.Stamp) {
			continue
		}
		e := t.store.entries[k]
		switch {
		case e == nil:
			if k.valid() {
				wanted = append(wanted, p)
			}
		case compareLeaseVersions(p.Stamp, e.stamp) > 0:
			wanted = append(wanted, p)
		case p.Stamp == e.stamp && !e.isTombstone():
			t.store.extendIfLater(e, now+min(p.Left, e.ttl()), now)
		default: // The pulse is for an older version, or for a lease that DropRevoked has removed.
			until := now + tombstoneGrace // As in extendDeadlineFromLoser.
			if !e.isTombstone() {
				until = now + min(p.Left, e.ttl())
			}
			t.store.extendIfLater(e, until, now)
			t.store.markDirty(e, recordUpdate)
		}
	}
	return wanted
}

// RestoreFromCache restores leases that the registry lost in a restart, from a client's cache. coverage is for how long this node has
// been receiving renewals. A missing lease was not renewed in that time, so at most its TTL minus coverage remains.
//
// A restored lease has the lowest version, so any write replaces it. Its owner and its health check are unknown. The instance
// therefore has to register again instead of renewing, and the lease expires even during an outage.
func (t *Table) RestoreFromCache(records []registry.Record, coverage time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, r := range records {
		r.Stamp, r.Checked, r.Owner, r.APIKey, r.Registration.Check = registry.Stamp{}, registry.Stamp{}, "", "", registry.Check{}
		r.Left = min(r.Left, time.Duration(r.Registration.TTL)*time.Second-coverage)
		e := entryFromRecord(&r)
		if e == nil || e.deadline == 0 || t.store.entries[e.key] != nil || t.expired.versionAtExpiry(e.key) > 0 || t.owners.live >= t.params.MaxLeases {
			continue
		}
		e.deadline, e.lastRenewal, e.renewedLocally = e.deadline+now, e.lastRenewal+now, true
		t.store.set(nil, e, now)
		t.store.markDirty(e, recordUpdate)
	}
}

// RestoredLeaseTimes returns the remaining time of each changed lease that was restored from a client's cache after a restart.
func (t *Table) RestoredLeaseTimes(changes []registry.Change) (remainingTimes []registry.Pulse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for _, c := range changes {
		if e := t.store.findLease(Key{c.Service, c.ID}); e != nil && e.isRestoredFromCache() && c.Instance != nil {
			remainingTimes = append(remainingTimes, registry.Pulse{Service: c.Service, ID: c.ID, Left: e.deadline - now})
		}
	}
	return remainingTimes
}

// entryFromRecord converts a lease or tombstone from another node to a table entry. The entry's times are relative to now, and the
// caller must add the table's clock. It returns nil if the record is invalid.
func entryFromRecord(r *registry.Record) *entry {
	e := &entry{key: Key{r.Service, r.ID}, stamp: r.Stamp, holder: leaseHolder{owner: r.Owner}, deadline: min(max(r.Left, 0), maxLifetime), lastRenewal: -maxLifetime}
	if !e.key.valid() || !validLeaseVersion(r.Stamp) || r.Stamp.Count == 0 && (r.Gone || r.Stamp.Node != "") {
		return nil
	}
	if r.Gone {
		return e
	}
	content, err := Validate(r.Service, r.ID, r.Registration)
	if err != nil || !validLeaseVersion(r.Checked) {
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

func validLeaseVersion(s registry.Stamp) bool {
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
		// The lease is new to this node. The size limit is higher than for local writes, because other nodes accept leases too. An
		// expired lease is accepted unless it has already expired here, because a new node may have to keep such leases during an
		// outage.
		expiredCount := t.expired.versionAtExpiry(e.key)
		if len(t.store.entries) < 4*t.params.MaxLeases && (!isExpired || e.stamp.Count > expiredCount) && (!e.isRestoredFromCache() || expiredCount == 0) {
			t.store.set(nil, e, now)
		}
		return
	}
	switch c := compareLeasePrecedence(e, old); {
	case c == 0:
		t.store.mergeSameVersion(old, e, now)
	case c > 0:
		t.store.set(old, e, now)
		if t.store.extendDeadlineFromLoser(e, old, now) {
			t.store.markDirty(e, recordUpdate)
		}
	default: // The sender has missed a newer write.
		t.store.extendDeadlineFromLoser(old, e, now)
		t.store.markDirty(old, recordUpdate)
	}
}

// extendDeadlineFromLoser extends the winner's deadline after a conflict between two versions of a lease. The instance may have sent
// its heartbeats to the node with the losing version, and they must count for the winner too. If the winner is a tombstone, it is kept
// long enough to reach the nodes that lack it. The result is true if the deadline moved.
func (s *store) extendDeadlineFromLoser(winner, loser *entry, now time.Duration) (extended bool) {
	if !loser.isRestoredFromCache() { // A lease that was restored from a client's cache is no evidence of a heartbeat.
		winner.lastRenewal = max(winner.lastRenewal, loser.lastRenewal)
	}
	until := now + tombstoneGrace
	if !winner.isTombstone() {
		until = winner.lastRenewal + winner.ttl()
	}
	if until <= winner.deadline {
		return false
	}
	s.setDeadline(winner, until, loser.renewedLocally, now)
	return true
}

// mergeSameVersion merges other into e, where both are copies of the same write to a lease. It keeps the later deadline and the newer
// health result.
func (s *store) mergeSameVersion(e, other *entry, now time.Duration) {
	if other.deadline > e.deadline {
		s.setDeadline(e, other.deadline, false, now)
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

// compareLeaseVersions orders two versions of a lease: by their write counters, and then by the names of the writing nodes.
func compareLeaseVersions(a, b registry.Stamp) int {
	return cmp.Or(cmp.Compare(a.Count, b.Count), strings.Compare(a.Node, b.Node))
}

// compareLeasePrecedence decides which of two versions of a lease wins. The result is positive if a wins. Deadline and health are ignored.
//
// The higher version wins. With equal versions a tombstone wins (see DropRevoked), and then the greater registration and holder,
// which only a fault can make necessary. Different contents never compare equal, so all nodes choose the same winner.
func compareLeasePrecedence(a, b *entry) int {
	return cmp.Or(
		compareLeaseVersions(a.stamp, b.stamp),
		cmp.Compare(oneIfTombstone(a), oneIfTombstone(b)),
		cmp.Compare(a.revision, b.revision),
		strings.Compare(grpcCheckSortKey(a), grpcCheckSortKey(b)),
		a.holder.compare(b.holder),
	)
}

// grpcCheckSortKey returns a lease's gRPC health check as a comparable string, or "" if it has none. The registration's hash does not
// cover this check.
func grpcCheckSortKey(e *entry) string {
	if e.isTombstone() || !e.registration.Check.GRPC {
		return ""
	}
	return "/" + e.registration.Check.GRPCService
}

func oneIfTombstone(e *entry) int {
	if e.isTombstone() {
		return 1
	}
	return 0
}

// compareHealth orders two health results for the same registration. The greater one wins.
func compareHealth(a, b *entry) int {
	return cmp.Or(
		compareLeaseVersions(a.healthStamp, b.healthStamp),
		strings.Compare(a.health.Status, b.health.Status),
		strings.Compare(a.health.Reason, b.health.Reason),
		a.health.Since.Compare(b.health.Since),
	)
}
