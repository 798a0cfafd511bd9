package lease

import "time"

// GuardState reports to operators and metrics whether expired leases are being kept.
type GuardState struct {
	Holding bool
	// Since is when the first guard began to hold, by the wall clock. It is zero while no guard holds.
	Since time.Time
	// Overdue counts the leases that have expired but are kept, and Total counts all leases.
	Overdue, Total int
	// Owners lists the owners whose guards hold, sorted by name.
	Owners []string
}

// guard decides whether the expired leases of one owner are removed or kept. Each owner has a separate guard, so that one owner's
// thousand dead instances do not keep the dead instances of others listed.
//
// A lease is due when its deadline has passed, and silent when it has not been renewed for half of its TTL. The guard counts silent
// leases, because counting due ones would react too late: heartbeats are spread out, so after they all stop, the leases fall due one
// by one over a third of the TTL or more. An instance that sends a heartbeat every third of its TTL, as instructed, is never silent.
// When all heartbeats stop, all leases are silent a sixth of the TTL before the first one is due, so the guard holds before any lease
// is lost. If only a part of the instances is dead, only that part is silent, and it expires on time. An instance that renews less
// often, at any interval up to its TTL, is silent for less than half of the time. Even many such instances form no majority unless
// they renew at the same moment.
//
// Leases that expired within guardWindow count as silent too, and as part of the total. Otherwise heartbeats that fail gradually, over
// several TTLs, would never reach a majority.
//
// The guard begins to hold when a lease is due and more than half of the owner's leases are silent. Their number must reach
// Params.GuardMin, unless there is a general outage (see guardSet.isGeneralOutage). Due leases are then kept. The guard ends when the
// silence has been over for guardWindow, or on Release. An overdue lease then gets half of its TTL, counted from the start of the
// recovery, for its next heartbeat. Without that grace, the half of the instances that is not back yet would expire as soon as the
// other half is back.
//
// The guard has two costs. If most instances really are dead, they stay until an operator releases them. And a lease of one hour
// becomes silent only after half an hour, so where such leases are the majority, leases of ten seconds are not protected.
type guard struct {
	holding bool
	// recovering is true while the guard holds although the heartbeats are back. recoveredAt is when the current or the last recovery
	// began.
	recovering  bool
	recoveredAt time.Duration
}

// update starts or ends the hold. alarming is true if too many leases are silent, and due is true if any lease is past its deadline.
func (g *guard) update(alarming, due bool, now time.Duration) {
	switch {
	case !g.holding:
		g.holding, g.recovering = alarming && due, false
	case alarming:
		g.recovering = false
	case !g.recovering:
		g.recovering, g.recoveredAt = true, now
	case now-g.recoveredAt >= guardWindow:
		g.holding = false
	}
}

// allowsExpiry reports whether a lease that is past its deadline may be removed now.
func (g *guard) allowsExpiry(e *entry, now time.Duration) bool {
	return !g.holding && now >= g.recoveredAt+e.ttl()/2
}

// guardSet runs the guards of all owners, and detects outages that affect several owners. Table.mu guards it.
type guardSet struct {
	owners    *ownerIndex
	minSilent int
	wallClock func() time.Time
	// holding counts the guards that hold, and since is when the first of them began to hold.
	holding int
	since   time.Time
}

// update updates every guard from its owner's latest counts. It reports whether a guard has begun to hold, or the last holding guard
// has ended.
func (gs *guardSet) update(now time.Duration) (changed bool) {
	before, outage := gs.holding, gs.isGeneralOutage()
	gs.holding = 0
	for _, o := range gs.owners.byName {
		wasHolding := o.guard.holding
		o.guard.update(o.counts.mostAreLost() && (o.counts.lost() >= gs.minSilent || outage), o.counts.due > 0, now)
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

// isGeneralOutage reports whether most heartbeats are missing, and not only those of one owner. The test must pass with each owner
// left out in turn: more than half of the remaining leases are silent, and the silent ones are at least minSilent or all that remain.
func (gs *guardSet) isGeneralOutage() bool {
	var all leaseCounts
	for _, o := range gs.owners.byName {
		all = all.add(o.counts)
	}
	if !all.mostAreLost() || all.lost() < gs.minSilent {
		return false
	}
	for _, o := range gs.owners.byName {
		others := all.subtract(o.counts)
		if !others.mostAreLost() || others.lost() < gs.minSilent && others.silent < others.total {
			return false
		}
	}
	return true
}

// releaseAll ends the hold of every guard, and reports whether any guard was holding.
func (gs *guardSet) releaseAll() (wasHolding bool) {
	wasHolding = gs.holding > 0
	for _, o := range gs.owners.byName {
		o.guard.holding = false
	}
	gs.holding, gs.since = 0, time.Time{}
	return wasHolding
}

// leaseCounts is the input of a guard. silent is a part of total, and due is a part of silent. expired counts the leases that were
// removed within guardWindow, which are not in total.
type leaseCounts struct{ total, silent, due, expired int }

func (a leaseCounts) lost() int { return a.silent + a.expired }

// mostAreLost reports whether more than half of the leases are silent or have expired recently.
func (a leaseCounts) mostAreLost() bool { return 2*a.lost() > a.total+a.expired }

func (a leaseCounts) add(b leaseCounts) leaseCounts {
	return leaseCounts{a.total + b.total, a.silent + b.silent, a.due + b.due, a.expired + b.expired}
}

func (a leaseCounts) subtract(b leaseCounts) leaseCounts {
	return leaseCounts{a.total - b.total, a.silent - b.silent, a.due - b.due, a.expired - b.expired}
}
