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
	// probeAgain is how soon a newer run that did not answer is asked again.
	probeAgain = 5 * time.Second
)

// nameGuard ensures that only one live process uses this node's name.
type nameGuard struct {
	*nodeEnv
	gossip    *gossip
	contact   *peerContact
	announcer *announcer
	homes     *homes
	ownHomes  *ownHomes
}

// guardName watches for other runs of this node. A run that meets others claims its name, once no older run answers; an
// older run that is alive wins, and this one has to exit. Against a newer run that has claimed the name this one loses:
// it was suspended or cut off when it was asked. So of two at most one exits.
func (c *nameGuard) guardName(ctx context.Context) {
	asked := make(map[string]time.Time) // newer runs that did not answer
	for {
		changed := c.changed.Next()
		if c.contact.joined() {
			if fault := c.checkName(ctx, asked); fault != nil {
				if newer, ok := fault.(*SupersededError); ok { //nolint:errorlint // never wrapped
					c.ownHomes.yield(newer)
				}
				c.life.fail(fault)
				return
			}
		}
		if c.life.pause(ctx, changed, probeAgain) != nil {
			return
		}
	}
}

func (c *nameGuard) checkName(ctx context.Context, asked map[string]time.Time) error {
	own := c.roster.own()
	for _, e := range c.roster.newerRuns() {
		if !e.claimed || time.Since(asked[e.boot]) < probeAgain {
			continue
		}
		if c.probe(ctx, e) == alive {
			return &SupersededError{Node: e.node, Boot: e.boot, Addr: e.addr}
		}
		asked[e.boot] = time.Now()
	}
	if own.claimed {
		return nil
	}
	return c.claimName(ctx)
}

// claimName makes this node's name its own, once no older run of it answers.
func (c *nameGuard) claimName(ctx context.Context) error {
	older := c.olderRuns()
	answer, double := c.probeAll(ctx, older)
	if answer == silent {
		// It may be suspended and wake at any moment. Then it asks its peers, so they have to know of this run before it is asked
		// for the last time: either it answers now, or it hears of its successor before it answers anybody else.
		c.gossip.exchange(c.roster.present())
		answer, double = c.probeAll(ctx, older)
	}
	if answer == alive {
		return double
	}
	if ctx.Err() == nil {
		c.roster.edit(func(r *record) { r.claimed = true })
		c.announcer.announce()
		c.changed.Send()
	}
	return nil
}

// olderRuns returns the runs of this node that may still be there: those that gossip tells of, and those that had a home and have not
// closed its store.
func (c *nameGuard) olderRuns() []entry {
	own := c.roster.own()
	runs := make(map[string]entry)
	for _, h := range c.homes.list() {
		if h.Node == own.node && h.Boot < own.boot && !h.isClosed() {
			runs[h.Boot] = h.run()
		}
	}
	for _, e := range c.roster.all() {
		if e.node == own.node && e.boot < own.boot {
			runs[e.boot] = e
		}
	}
	return slices.Collect(maps.Values(runs))
}
