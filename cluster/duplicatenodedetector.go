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
	// probeInterval is the time between two probes of a newer process that uses this node's name and has not responded.
	probeInterval = 5 * time.Second
)

// duplicateNodeDetector ensures that only one live process uses this node's name.
type duplicateNodeDetector struct {
	*nodeEnv
	gossip    *gossip
	contact   *peerContact
	announcer *metadataAnnouncer
	homes     *moduleLocationTable
	served    *servedModules
}

// run watches for other processes with this node's name, and reports a fatal error if this process has to exit.
//
// After joining, this process takes the name if no older process responds, and otherwise exits. It also exits if a newer process has
// taken the name. That happens if this process was suspended or cut off while the newer process probed it. Of two processes, at most
// one exits.
func (g *duplicateNodeDetector) run(ctx context.Context) {
	probedAt := make(map[string]time.Time) // by boot id, for newer runs that did not respond
	for {
		changed := g.stateChanged.Next()
		if g.contact.joined() {
			if fault := g.checkNodeNameConflict(ctx, probedAt); fault != nil {
				if newer, ok := fault.(*SupersededError); ok { //nolint:errorlint // never wrapped
					g.served.yieldToNewerProcess(newer)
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

// checkNodeNameConflict returns an error if another live process has the right to this node's name. Otherwise it takes the name for this process,
// if that has not happened yet.
func (g *duplicateNodeDetector) checkNodeNameConflict(ctx context.Context, probedAt map[string]time.Time) error {
	own := g.roster.ownMember()
	for _, e := range g.roster.newerProcessesWithOwnName() {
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
	return g.claimNodeName(ctx)
}

// claimNodeName announces that this process owns its node name. It returns a *DuplicateNodeError instead if an older process with that name
// responds.
func (g *duplicateNodeDetector) claimNodeName(ctx context.Context) error {
	older := g.olderProcessesWithOwnName()
	result, duplicateErr := g.probeProcesses(ctx, older)
	if result == probeTimedOut {
		// The older process may only be suspended, so announce this process to the peers before the last probe. If the older process
		// resumes too late for the probe, the peers inform it that it was replaced before it serves any request.
		g.gossip.exchangeState(g.roster.peerAddrs())
		result, duplicateErr = g.probeProcesses(ctx, older)
	}
	if result == probeAlive {
		return duplicateErr
	}
	if ctx.Err() == nil {
		g.roster.editOwnRecord(func(r *nodeRecord) { r.nameClaimed = true })
		g.announcer.announce()
		g.stateChanged.Send()
	}
	return nil
}

// olderProcessesWithOwnName returns the older processes with this node's name that may still be alive. A process counts if gossip
// lists it as a member, or if it served a module and has not closed the module's database.
func (g *duplicateNodeDetector) olderProcessesWithOwnName() []member {
	own := g.roster.ownMember()
	runs := make(map[string]member)
	for _, h := range g.homes.list() {
		if h.Node == own.node && h.Boot < own.boot && !h.isDatabaseClosed() {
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

// probeProcesses probes other processes with this node's name in parallel. best is the highest result: alive ranks above timed out, and
// timed out above gone. If a process is alive, duplicateErr is a *DuplicateNodeError for it.
func (g *duplicateNodeDetector) probeProcesses(ctx context.Context, processes []member) (best probeResult, duplicateErr error) {
	results := make([]probeResult, len(processes))
	var group sync.WaitGroup
	for i, e := range processes {
		group.Go(func() { results[i] = g.probe(ctx, e) })
	}
	group.Wait()
	for i, e := range processes {
		if best = max(best, results[i]); results[i] == probeAlive {
			duplicateErr = &DuplicateNodeError{Node: e.node, Boot: e.boot, Addr: e.addr}
		}
	}
	return best, duplicateErr
}
