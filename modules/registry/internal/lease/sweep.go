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
	if now < t.store.next && t.guards.holding == 0 {
		return
	}
	due := t.store.look(now)
	t.store.next = min(t.store.next, t.expired.scan(now, t.store.find))
	changed := t.guards.judge(now)
	var over []Key
	for _, l := range due {
		if l.recalled() || l.owner.guard.ends(l, now) {
			t.end(l, now, now)
			over = append(over, l.key)
		} else if t.store.late(l, true) {
			t.store.tell(l, now)
		}
	}
	if len(over) > 0 {
		t.params.Ended(over)
	}
	if changed {
		t.params.Told(t.guardState())
	}
}

// Release ends all leases whose time is over, whatever the guards say, and returns how many: somebody knows that they are
// dead. The guards end, and begin again if of those that are left too many fall silent.
func (t *Table) Release() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	due := t.store.look(now)
	longAgo := now - guardWindow // what somebody knows is no reason to hold
	for _, l := range due {
		t.end(l, longAgo, now)
	}
	if t.guards.releaseAll() {
		t.params.Told(t.guardState())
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

// end removes a lease, and remembers its count for as long as a goodbye, and when it ended. The caller holds mu.
func (t *Table) end(l *lease, at, now time.Duration) {
	t.expired.add(l, at, now)
	t.store.remove(l)
}

// expiryHistory remembers leases that expired.
type expiryHistory struct {
	owners   *ownerIndex
	capacity int
	past     map[Key]past
}

// past is a lease that ended at a time, and is remembered until another.
type past struct {
	count     uint64
	at, until time.Duration
	owner     *owner
}

// ended counts the leases of each owner that ended within the guard's window and are not back, and forgets those of long ago. Each
// key counts once: another node may tell of a lease that then ends once more. The caller holds mu.
func (h *expiryHistory) scan(now time.Duration, find func(Key) *lease) (next time.Duration) {
	next = math.MaxInt64
	for k, p := range h.past {
		if now >= p.until {
			delete(h.past, k)
			p.owner.past--
			h.owners.forget(p.owner)
			continue
		}
		next = min(next, p.until)
		if now-p.at < guardWindow && find(k) == nil {
			p.owner.now.ended++
		}
	}
	return next
}

// add remembers an expired lease.
func (h *expiryHistory) add(l *lease, at, now time.Duration) {
	before, known := h.past[l.key]
	if known || !l.recalled() && room(l.owner.past, len(h.past), h.capacity) {
		h.past[l.key] = past{max(before.count, l.stamp.Count), at, now + l.ttl() + keptOn, l.owner}
		l.owner.past++
	}
	if known {
		before.owner.past--
		h.owners.forget(before.owner)
	}
}

// count returns the count of an expired lease.
func (h *expiryHistory) count(k Key) uint64 { return h.past[k].count }
