package lease

import "time"

// ExpiryGuardState reports whether expired leases are being kept because most heartbeats stopped at once. It is for operators and
// metrics.
type ExpiryGuardState struct {
	Holding bool
	// Since is when the table began to keep expired leases, by the wall clock. It is zero while expiry works normally.
	Since time.Time
	// Overdue counts the leases that have expired but are kept, and Total counts all leases.
	Overdue, Total int
	// Owners lists the users whose expired leases are being kept, sorted by name.
	Owners []string
}

// expirySuspender suspends the expiry of one owner's leases when most of their heartbeats stop at once. That suggests a network fault
// rather than dead instances. Each owner has a separate guard, so that one owner's many dead instances do not keep the dead instances
// of others listed.
//
// A lease counts as silent when it has not been renewed for half of its TTL. Expiry is suspended when a lease passes its deadline
// while more than half of the owner's leases are silent. At least Params.GuardMin leases must be silent, unless the outage affects
// several owners (see ownerExpirySuspenders.isGeneralOutage). Leases that expired within guardWindow count as silent too, and as part of the
// total. Otherwise heartbeats that fail gradually, over several TTLs, would never reach a majority.
//
// Expiry resumes when the heartbeats have been back for guardWindow, or on Table.RemoveOverdue. An overdue lease then gets half of its
// TTL, counted from the start of the recovery, for its next heartbeat. Without that grace, the instances that are not back yet would
// expire as soon as half are back.
//
// Counting only the leases that are past their deadline would react too late. Heartbeats are spread out, so after they all stop, the
// deadlines pass one by one over a third of the TTL or more. But all leases are silent a sixth of the TTL before the first deadline,
// so no lease is lost.
//
// Healthy instances do not trigger the guard. An instance that sends a heartbeat every third of its TTL, as instructed, is never
// silent, so a dead minority expires on time. An instance that renews less often, at any interval up to its TTL, is silent for less
// than half of the time. Even many such instances form no majority unless they renew at the same moment.
//
// The guard has two costs. If most instances really are dead, they stay until an operator releases them. And a lease of one hour
// becomes silent only after half an hour, so where such leases are the majority, leases of ten seconds are not protected.
type expirySuspender struct {
	holding bool
	// recovering is true while the heartbeats are back after an outage, but expiry is still suspended. recoveredAt is when the
	// heartbeats last came back.
	recovering  bool
	recoveredAt time.Duration
}

// update suspends or resumes the expiry of the owner's leases. mostMissedHeartbeat is true if too many leases have missed their heartbeats,
// and anyPastDeadline is true if any lease is past its deadline.
func (g *expirySuspender) update(mostMissedHeartbeat, anyPastDeadline bool, now time.Duration) {
	switch {
	case !g.holding:
		g.holding, g.recovering = mostMissedHeartbeat && anyPastDeadline, false
	case mostMissedHeartbeat:
		g.recovering = false
	case !g.recovering:
		g.recovering, g.recoveredAt = true, now
	case now-g.recoveredAt >= guardWindow:
		g.holding = false
	}
}

// allowsExpiry reports whether a lease that is past its deadline may be removed now.
func (g *expirySuspender) allowsExpiry(e *entry, now time.Duration) bool {
	return !g.holding && now >= g.recoveredAt+e.ttl()/2
}

// ownerExpirySuspenders decides for each owner whether to suspend the expiry of leases, and detects outages that affect several owners. Table.mu
// protects it.
type ownerExpirySuspenders struct {
	owners    *ownerIndex
	minSilent int
	wallClock func() time.Time
	// holding counts the owners for whom the expiry of leases is suspended. since is when the suspension began.
	holding int
	since   time.Time
}

// update suspends or resumes the expiry of each owner's leases, based on the missed heartbeats. It reports whether expiry was newly
// suspended for any owner, or has resumed for all.
func (gs *ownerExpirySuspenders) update(now time.Duration) (changed bool) {
	before, outage := gs.holding, gs.isGeneralOutage()
	gs.holding = 0
	for _, o := range gs.owners.byName {
		wasHolding := o.guard.holding
		o.guard.update(o.counts.mostMissedHeartbeatOrExpired() && (o.counts.missedHeartbeatOrExpired() >= gs.minSilent || outage), o.counts.due > 0, now)
		if o.guard.holding {
			gs.holding++
			changed = changed || !wasHolding
		}
	}
	switch {
	case gs.holding == 0:
		gs.since = time.Time{}
		return before > 0
	case before == 0:
		gs.since = gs.wallClock().UTC().Round(0)
	}
	return changed
}

// isGeneralOutage reports whether most heartbeats are missing across owners, and not only for one large owner. To exclude the latter,
// it repeats the test without each owner in turn. Each time, more than half of the remaining leases must have missed a heartbeat.
// Their number must also reach minSilent, unless all remaining leases have missed a heartbeat.
func (gs *ownerExpirySuspenders) isGeneralOutage() bool {
	var all leaseCounts
	for _, o := range gs.owners.byName {
		all = all.add(o.counts)
	}
	if !all.mostMissedHeartbeatOrExpired() || all.missedHeartbeatOrExpired() < gs.minSilent {
		return false
	}
	for _, o := range gs.owners.byName {
		others := all.subtract(o.counts)
		if !others.mostMissedHeartbeatOrExpired() || others.missedHeartbeatOrExpired() < gs.minSilent && others.silent < others.total {
			return false
		}
	}
	return true
}

// resumeAllExpiry resumes the expiry of leases for all owners, and reports whether it was suspended for any.
func (gs *ownerExpirySuspenders) resumeAllExpiry() (wasSuspended bool) {
	wasSuspended = gs.holding > 0
	for _, o := range gs.owners.byName {
		o.guard.holding = false
	}
	gs.holding, gs.since = 0, time.Time{}
	return wasSuspended
}

// leaseCounts counts leases by how late their heartbeats are:
//   - total: all current leases
//   - silent: the current leases that have missed a heartbeat
//   - due: the silent leases that are also past their deadline
//   - expired: the leases that were removed recently (within guardWindow), which are not part of total
type leaseCounts struct{ total, silent, due, expired int }

func (a leaseCounts) missedHeartbeatOrExpired() int { return a.silent + a.expired }

// mostMissedHeartbeatOrExpired reports whether more than half of the leases have missed a heartbeat or have expired recently.
func (a leaseCounts) mostMissedHeartbeatOrExpired() bool {
	return 2*a.missedHeartbeatOrExpired() > a.total+a.expired
}

func (a leaseCounts) add(b leaseCounts) leaseCounts {
	return leaseCounts{a.total + b.total, a.silent + b.silent, a.due + b.due, a.expired + b.expired}
}

func (a leaseCounts) subtract(b leaseCounts) leaseCounts {
	return leaseCounts{a.total - b.total, a.silent - b.silent, a.due - b.due, a.expired - b.expired}
}
