package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/wake"
)

// reassertEvery bounds how often this node says again that a home is its own.
const reassertEvery = time.Second

// guardEvery bounds how long a change of this node's keys goes untold.
const guardEvery = time.Second

const (
	// outOfTouch is for how long a node may have stood still (suspended, its machine paused or starved) before it cannot know whether
	// others have replaced it: they need longer than that to find out that a node is gone, and ask twice whether it is.
	outOfTouch = 3 * time.Second / 2
	touchEvery = outOfTouch / 3
	// askWithin is how long its peers have to tell it. A node that hears of none goes on: it may be the last.
	askWithin = time.Second
	// decideWithin is how long a node that is about to replace this one may take to do so, or to find that this one is back: as long
	// as a claim must stand, or two questions may go unanswered, and then until the outcome is known.
	decideWithin = 3 * time.Second
)

// homeGuard finds out when another node has replaced a home of this node, and declares the home again if the other node has to yield.
type homeGuard struct {
	*nodeEnv
	gossip    *gossip
	announcer *announcer
	homes     *homes
	ownHomes  *ownHomes
	stalls    stallDetector
	// asking lets one ask for all.
	asking sync.Mutex
}

// guardHomes watches over the homes of this node and reports one that is lost, each once.
func (c *homeGuard) guardHomes(ctx context.Context) {
	said := make(map[string]time.Time)
	for {
		changed := c.changed.Next()
		c.homes.sweep(time.Now(), c.roster.alive)
		c.announcer.renewKey()
		for _, mine := range c.ownHomes.own() {
			c.guard(mine, said)
		}
		if c.life.pause(ctx, changed, guardEvery) != nil {
			return
		}
	}
}

func (c *homeGuard) guard(mine Home, said map[string]time.Time) {
	known, has, _, _ := c.homes.look(mine.Module)
	if has && known.sameRun(mine) {
		return
	}
	winner, lost := c.outranked(mine)
	switch {
	case lost:
		c.ownHomes.lose(mine, winner)
	case time.Since(said[mine.Module]) >= reassertEvery:
		// The other is gone, or has to yield and must be told.
		said[mine.Module] = time.Now()
		if has && known.StoreID == mine.StoreID {
			mine.succeed(known)
		} else if c.overrules(mine, known) {
			mine.Epoch = max(mine.Epoch, known.Epoch+1)
		}
		c.ownHomes.reassert(mine)
	}
}

// outranked returns the home that is known in the place of one of this node's, when that has to yield.
func (c *homeGuard) outranked(mine Home) (winner Home, lost bool) {
	known, has, _, _ := c.homes.look(mine.Module)
	switch {
	case !has || known.sameRun(mine):
		return Home{}, false
	case known.Node == mine.Node && known.Boot > mine.Boot:
		// A newer run of this node with a copy of its data: it has claimed the name, or it would have no home.
		// News of homes may come before news of nodes, so it is asked itself.
		return known, c.roster.has(known.Node, known.Boot) || c.probe(context.Background(), known.run()) == alive
	case known.StoreID != mine.StoreID:
		// Whether its node is alive is not known yet when a partition has just healed. If it is not, the next claim will tell.
		return known, known.older(mine) < 0 && !c.overrules(mine, known)
	default:
		// Two copies of one store, so both are of one age: the older run stays, unless it has given the store away.
		return known, !known.isGiven() && known.Boot < mine.Boot && c.roster.alive(known.Node, known.Boot)
	}
}

// overrules reports whether a home of this node stays although another store has replaced it. That is so when another node has restored a
// backup without knowing of this one, and this one has served since before: it has the newer data. Both homes may be provisional, so
// the times at which the stores were settled decide: an epoch grows when its home overrules, and the two would outbid each other forever.
func (c *homeGuard) overrules(mine, other Home) bool {
	servedBefore := c.gossip.startedAt.Before(other.Settled) && mine.Settled.Before(other.Settled)
	return other.isProvisional() && other.Node != mine.Node && servedBefore && !c.stalls.stoodStill(time.Now())
}

// catchUp finds out what others have decided while this node stood still, and yields where it has been replaced. It asks for all who
// want to know, so it heeds nobody's context.
func (c *homeGuard) catchUp() {
	c.asking.Lock()
	defer c.asking.Unlock()
	if !c.stalls.stoodStill(time.Now()) {
		return // somebody else has asked
	}
	peers := c.gossip.exchange(c.gossip.others())
	peers = c.gossip.exchange(peers) // those who took this node for dead have just told it, and believe only now that it is not
	if c.awaitRivals() {
		c.gossip.exchange(peers)
	}
	if newer := c.successor(); newer != nil { // others may know of it before they know what it is the home of
		c.ownHomes.yield(newer)
	}
	for _, mine := range c.ownHomes.own() {
		if winner, lost := c.outranked(mine); lost {
			c.ownHomes.lose(mine, winner)
		}
	}
	now := time.Now()
	c.stalls.last.Store(&now)
	c.stalls.doubt.Store(false)
}

// awaitRivals waits while others are about to take the place of this node, and reports whether there were any. By the time it has
// returned each of them has either replaced it or found out that it is back.
func (c *homeGuard) awaitRivals() (any bool) {
	over := time.Now().Add(decideWithin)
	for {
		changed := c.changed.Next()
		wait := time.Until(over)
		if !c.rivals() || wait <= 0 {
			return any
		}
		any = true
		// News of nodes does not signal a change.
		if c.life.pause(context.Background(), changed, min(wait, decideWithin/20)) != nil {
			return any
		}
	}
}

// rivals reports whether a newer run is about to claim this node's name, or another node one of its homes.
func (c *homeGuard) rivals() bool {
	for _, e := range c.roster.newerRuns() {
		if !e.claimed && c.probe(context.Background(), e) == alive {
			return true
		}
	}
	return slices.ContainsFunc(c.ownHomes.own(), func(mine Home) bool {
		_, _, claim, claims := c.homes.look(mine.Module)
		return claims && claim.Node != mine.Node && c.roster.alive(claim.Node, claim.Boot)
	})
}

// successor returns the newer run that has taken over this node's name, nil for none.
func (c *homeGuard) successor() *SupersededError {
	for _, e := range c.roster.newerRuns() {
		if e.claimed && c.probe(context.Background(), e) == alive {
			return &SupersededError{Node: e.node, Boot: e.boot, Addr: e.addr}
		}
	}
	return nil
}

// stallDetector notices when this process has not run for a while, for example because it was suspended.
type stallDetector struct {
	// last is when this node was at work, doubt that it had stood still before that and has not asked since.
	last  atomic.Pointer[time.Time]
	doubt atomic.Bool
}

// keepTouch notes that this node is at work.
func (c *stallDetector) keepTouch(ctx context.Context) {
	c.touch(ctx)
	wake.Every(ctx, touchEvery, c.touch)
}

func (c *stallDetector) touch(context.Context) {
	now := time.Now()
	if last := c.last.Load(); last != nil && since(*last, now) > outOfTouch {
		c.doubt.Store(true)
	}
	c.last.Store(&now)
}

// stoodStill reports whether this node has stood still and has not asked since.
func (t *stallDetector) stoodStill(now time.Time) bool {
	last := t.last.Load()
	return last != nil && (t.doubt.Load() || since(*last, now) > outOfTouch)
}

// since is the time between two moments by the clock that went further: that of a paused machine may have stood still itself.
func since(last, now time.Time) time.Duration {
	return max(now.Sub(last), now.Round(0).Sub(last.Round(0)))
}
