package lease

import "time"

// GuardState is whether leases whose time is over are kept, for people and metrics.
type GuardState struct {
	Holding bool
	// Since is when it began to hold, by the wall clock; zero where it does not.
	Since time.Time
	// Overdue are the leases whose time is over, Total all there are.
	Overdue, Total int
	// Owners are those whose leases are kept, by name.
	Owners []string
}

// guard decides whether leases end.
//
// It looks ahead. Heartbeats are spread, so when all stop, leases fall due one after the other over a third of the TTL or
// more, and whoever counts those that are due has lost many before there are too many. But who beats as it was told, every
// third of its TTL, is never silent for half of it: a lease that is has missed a heartbeat by half as much again. When all
// stop, all are silent a sixth of the TTL before the first falls due. So at the first that does, the number of silent ones
// tells what is going on, and nothing has been lost. If a part is dead, that part is silent and no more, and goes in time.
// Who beats too seldom, at any interval up to the TTL, is silent for less than half of it, so even many of those
// do not make a majority unless they beat together.
//
// It looks back over a window as well: what ended in it is counted among the silent and the whole. Otherwise heartbeats that
// fail bit by bit, over a few TTLs, would never be many at once.
//
// Each owner has a guard, so that one whose thousand instances are gone does not keep the dead ones of others alive. It holds when
// something is due and more than half of the owner's leases are silent: at least the minimum, or any number while the way looks
// broken for all (cut). What falls due is then kept. It ends when that has no longer been so for a window, or is told to. Then who
// was overdue has half of its TTL, counted from when things began to look well, for the heartbeat that now can come. Without that
// a half that is not yet back would end at the moment the other half is.
//
// What it costs: when most really are dead, they stay until somebody releases them. Leases of an hour are not silent for
// half an hour: where they are the most, those of ten seconds are without a guard.
type guard struct {
	holding bool
	// recovering says that things look well while it holds, resumed since when they did, or did at its last end.
	recovering  bool
	recoveredAt time.Duration
}

// update begins or ends to hold, by whether things are alarming and something is due.
func (g *guard) update(alarming, due bool, now, window time.Duration) {
	switch {
	case !g.holding:
		g.holding, g.recovering = alarming && due, false
	case alarming:
		g.recovering = false
	case !g.recovering:
		g.recovering, g.recoveredAt = true, now
	case now-g.recoveredAt >= window:
		g.holding = false
	}
}

// allowsExpiry reports whether a lease that is due ends.
func (g *guard) allowsExpiry(e *entry, now time.Duration) bool {
	return !g.holding && now >= g.recoveredAt+e.ttl()/2
}

// guardSet runs the guards of all owners.
type guardSet struct {
	owners    *ownerIndex
	minSilent int
	wallClock func() time.Time
	holding   int
	since     time.Time
}

// update has every guard look at its owner's leases, and reports whether one has begun to hold, or the last one has ended to. The
// caller holds mu.
func (gs *guardSet) update(now time.Duration) (changed bool) {
	before, outage := gs.holding, gs.isGeneralOutage()
	gs.holding = 0
	for _, o := range gs.owners.byName {
		wasHolding := o.guard.holding
		o.guard.update(o.counts.mostAreLost() && (o.counts.lost() >= gs.minSilent || outage), o.counts.due > 0, now, guardWindow)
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

// isGeneralOutage reports whether heartbeats fail to come from most, and not only from one owner: whoever is left out, more than half of the
// others are silent as well, and those are at least the minimum or all there are.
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

// releaseAll ends all guards.
func (gs *guardSet) releaseAll() (wasHolding bool) {
	wasHolding = gs.holding > 0
	for _, o := range gs.owners.byName {
		o.guard.holding = false
	}
	gs.holding, gs.since = 0, time.Time{}
	return wasHolding
}

// leaseCounts counts leases: all, those that are silent and those of them that are due, and beside all these what ended within the window.
type leaseCounts struct{ total, silent, due, expired int }

func (a leaseCounts) lost() int { return a.silent + a.expired }

// mostAreLost reports whether more than half are lost.
func (a leaseCounts) mostAreLost() bool { return 2*a.lost() > a.total+a.expired }

func (a leaseCounts) add(b leaseCounts) leaseCounts {
	return leaseCounts{a.total + b.total, a.silent + b.silent, a.due + b.due, a.expired + b.expired}
}

func (a leaseCounts) subtract(b leaseCounts) leaseCounts {
	return leaseCounts{a.total - b.total, a.silent - b.silent, a.due - b.due, a.expired - b.expired}
}
