package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// probeTimeout is how long a probe waits for a response.
	probeTimeout = time.Second
	// probeInterval is the time between two probes of a newer run that has not responded.
	probeInterval = 5 * time.Second
)

// nameGuard ensures that only one live process uses this node's name.
type nameGuard struct {
	*nodeEnv
	gossip    *gossip
	contact   *peerContact
	announcer *announcer
	homes     *homeTable
	ownHomes  *ownHomes
}

// run watches for other runs of this node, and reports a fault if this run has to exit.
//
// After joining, a run claims its name, provided that no older run responds. If an older run is alive, this run exits. This run also
// exits if a newer run has claimed the name, which means that this run was suspended or cut off when it was probed. Of two runs, at
// most one exits.
func (g *nameGuard) run(ctx context.Context) {
	probedAt := make(map[string]time.Time) // by boot id, for newer runs that did not respond
	for {
		changed := g.stateChanged.Next()
		if g.contact.joined() {
			if fault := g.checkName(ctx, probedAt); fault != nil {
				if newer, ok := fault.(*SupersededError); ok { //nolint:errorlint // never wrapped
					g.ownHomes.yieldAll(newer)
				}
				g.life.reportFault(fault)
				return
			}
		}
		if g.life.wait(ctx, changed, probeInterval) != nil {
			return
		}
	}
}

// checkName returns an error if another live run has the right to this node's name. Otherwise it claims the name, if this run has not
// done so yet.
func (g *nameGuard) checkName(ctx context.Context, probedAt map[string]time.Time) error {
	own := g.roster.copySelf()
	for _, e := range g.roster.newerRuns() {
		if !e.nameClaimed || time.Since(probedAt[e.boot]) < probeInterval {
			continue
		}
		if g.probe(ctx, e) == probeAlive {
			return &SupersededError{Node: e.node, Boot: e.boot, Addr: e.addr}
		}
		probedAt[e.boot] = time.Now()
	}
	if own.nameClaimed {
		return nil
	}
	return g.claimName(ctx)
}

// claimName claims this node's name for this run. It returns a *DoubleError if an older run responds.
func (g *nameGuard) claimName(ctx context.Context) error {
	older := g.olderRuns()
	result, duplicateErr := g.probeAll(ctx, older)
	if result == probeTimedOut {
		// The older run may be suspended, and will consult its peers when it resumes. So make this run known to the peers before the
		// last probe. The older run then either responds to the probe, or learns of its successor before it serves any request.
		g.gossip.exchange(g.roster.peerAddrs())
		result, duplicateErr = g.probeAll(ctx, older)
	}
	if result == probeAlive {
		return duplicateErr
	}
	if ctx.Err() == nil {
		g.roster.editSelf(func(r *nodeRecord) { r.nameClaimed = true })
		g.announcer.announce()
		g.stateChanged.Send()
	}
	return nil
}

// olderRuns returns the older runs of this node that may still be alive: those in the roster, and those that were a home and have not
// closed the store.
func (g *nameGuard) olderRuns() []member {
	own := g.roster.copySelf()
	runs := make(map[string]member)
	for _, h := range g.homes.list() {
		if h.Node == own.node && h.Boot < own.boot && !h.isClosed() {
			runs[h.Boot] = h.asMember()
		}
	}
	for _, e := range g.roster.listPeers() {
		if e.node == own.node && e.boot < own.boot {
			runs[e.boot] = e
		}
	}
	return slices.Collect(maps.Values(runs))
}

// probeAll probes the runs in parallel and returns the highest result. If a run is alive, it also returns a *DoubleError for that run.
func (g *nameGuard) probeAll(ctx context.Context, runs []member) (best probeResult, duplicateErr error) {
	results := make([]probeResult, len(runs))
	var group sync.WaitGroup
	for i, e := range runs {
		group.Go(func() { results[i] = g.probe(ctx, e) })
	}
	group.Wait()
	for i, e := range runs {
		if best = max(best, results[i]); results[i] == probeAlive {
			duplicateErr = &DoubleError{Node: e.node, Boot: e.boot, Addr: e.addr}
		}
	}
	return best, duplicateErr
}
