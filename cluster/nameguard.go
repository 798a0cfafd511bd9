package cluster

import (
	"context"
	"maps"
	"slices"
	"time"
)

const (
	// probeTimeout is how long silence lasts until it counts as an answer.
	probeTimeout = time.Second
	// probeInterval is how soon a newer run that did not answer is asked again.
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

// run watches for other runs of this node. A run that meets others claims its name, once no older run answers; an
// older run that is alive wins, and this one has to exit. Against a newer run that has claimed the name this one loses:
// it was suspended or cut off when it was asked. So of two at most one exits.
func (g *nameGuard) run(ctx context.Context) {
	probedAt := make(map[string]time.Time) // newer runs that did not answer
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

// claimName makes this node's name its own, once no older run of it answers.
func (g *nameGuard) claimName(ctx context.Context) error {
	older := g.olderRuns()
	result, duplicateErr := g.probeAll(ctx, older)
	if result == probeTimedOut {
		// It may be suspended and wake at any moment. Then it asks its peers, so they have to know of this run before it is asked
		// for the last time: either it answers now, or it hears of its successor before it answers anybody else.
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

// olderRuns returns the runs of this node that may still be there: those that gossip tells of, and those that had a home and have not
// closed its store.
func (g *nameGuard) olderRuns() []member {
	own := g.roster.copySelf()
	runs := make(map[string]member)
	for _, h := range g.homes.list() {
		if h.Node == own.node && h.Boot < own.boot && !h.isClosed() {
			runs[h.Boot] = h.nodeEntry()
		}
	}
	for _, e := range g.roster.listPeers() {
		if e.node == own.node && e.boot < own.boot {
			runs[e.boot] = e
		}
	}
	return slices.Collect(maps.Values(runs))
}
