package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/wake"
)

// reassertInterval bounds how often this node says again that a home is its own.
const reassertInterval = time.Second

// guardInterval bounds how long a change of this node's keys goes untold.
const guardInterval = time.Second

const (
	// stallThreshold is for how long a node may have stood still (suspended, its machine paused or starved) before it cannot know whether
	// others have replaced it: they need longer than that to find out that a node is gone, and ask twice whether it is.
	stallThreshold    = 3 * time.Second / 2
	heartbeatInterval = stallThreshold / 3
	// exchangeTimeout is how long its peers have to tell it. A node that hears of none goes on: it may be the last.
	exchangeTimeout = time.Second
	// rivalTimeout is how long a node that is about to replace this one may take to do so, or to find that this one is back: as long
	// as a claim must stand, or two questions may go unanswered, and then until the outcome is known.
	rivalTimeout = 3 * time.Second
)

// homeGuard finds out when another node has replaced a home of this node, and declares the home again if the other node has to yield.
type homeGuard struct {
	*nodeEnv
	gossip    *gossip
	announcer *announcer
	homes     *homeTable
	ownHomes  *ownHomes
	stalls    stallDetector
	// catchUpMu lets one ask for all.
	catchUpMu sync.Mutex
}

// run watches over the homes of this node and reports one that is lost, each once.
func (g *homeGuard) run(ctx context.Context) {
	reassertedAt := make(map[string]time.Time)
	for {
		changed := g.stateChanged.Next()
		g.homes.expireClaims(time.Now(), g.roster.isAlive)
		g.announcer.updateKeys()
		for _, mine := range g.ownHomes.list() {
			g.checkHome(mine, reassertedAt)
		}
		if g.life.wait(ctx, changed, guardInterval) != nil {
			return
		}
	}
}

func (g *homeGuard) checkHome(mine Home, reassertedAt map[string]time.Time) {
	known, hasKnown, _, _ := g.homes.lookup(mine.Module)
	if hasKnown && known.sameRun(mine) {
		return
	}
	winner, lost := g.replacedBy(mine)
	switch {
	case lost:
		g.ownHomes.markLost(mine, winner)
	case time.Since(reassertedAt[mine.Module]) >= reassertInterval:
		// The other is gone, or has to yield and must be told.
		reassertedAt[mine.Module] = time.Now()
		if hasKnown && known.StoreID == mine.StoreID {
			mine.succeed(known)
		} else if g.overrules(mine, known) {
			mine.Epoch = max(mine.Epoch, known.Epoch+1)
		}
		g.ownHomes.reassert(mine)
	}
}

// replacedBy returns the home that is known in the place of one of this node's, when that has to yield.
func (g *homeGuard) replacedBy(mine Home) (winner Home, lost bool) {
	known, hasKnown, _, _ := g.homes.lookup(mine.Module)
	switch {
	case !hasKnown || known.sameRun(mine):
		return Home{}, false
	case known.Node == mine.Node && known.Boot > mine.Boot:
		// A newer run of this node with a copy of its data: it has claimed the name, or it would have no home.
		// News of homes may come before news of nodes, so it is asked itself.
		return known, g.roster.hasPeer(known.Node, known.Boot) || g.probe(context.Background(), known.nodeEntry()) == probeAlive
	case known.StoreID != mine.StoreID:
		// Whether its node is alive is not known yet when a partition has just healed. If it is not, the next claim will tell.
		return known, known.compareStores(mine) < 0 && !g.overrules(mine, known)
	default:
		// Two copies of one store, so both are of one age: the older run stays, unless it has given the store away.
		return known, !known.isReleased() && known.Boot < mine.Boot && g.roster.isAlive(known.Node, known.Boot)
	}
}

// overrules reports whether a home of this node stays although another store has replaced it. That is so when another node has restored a
// backup without knowing of this one, and this one has served since before: it has the newer data. Both homes may be provisional, so
// the times at which the stores were settled decide: an epoch grows when its home overrules, and the two would outbid each other forever.
func (g *homeGuard) overrules(mine, other Home) bool {
	servedBefore := g.gossip.startedAt.Before(other.Settled) && mine.Settled.Before(other.Settled)
	return other.isProvisional() && other.Node != mine.Node && servedBefore && !g.stalls.hasStalled(time.Now())
}

// catchUp finds out what others have decided while this node stood still, and yields where it has been replaced. It asks for all who
// want to know, so it heeds nobody's context.
func (g *homeGuard) catchUp() {
	g.catchUpMu.Lock()
	defer g.catchUpMu.Unlock()
	if !g.stalls.hasStalled(time.Now()) {
		return // somebody else has asked
	}
	peers := g.gossip.exchange(g.gossip.presentAndLostAddrs())
	peers = g.gossip.exchange(peers) // those who took this node for dead have just told it, and believe only now that it is not
	if g.awaitRivals() {
		g.gossip.exchange(peers)
	}
	if newer := g.findSuccessor(); newer != nil { // others may know of it before they know what it is the home of
		g.ownHomes.yieldAll(newer)
	}
	for _, mine := range g.ownHomes.list() {
		if winner, lost := g.replacedBy(mine); lost {
			g.ownHomes.markLost(mine, winner)
		}
	}
	now := time.Now()
	g.stalls.lastHeartbeat.Store(&now)
	g.stalls.stalled.Store(false)
}

// awaitRivals waits while others are about to take the place of this node, and reports whether there were any. By the time it has
// returned each of them has either replaced it or found out that it is back.
func (g *homeGuard) awaitRivals() (foundRivals bool) {
	deadline := time.Now().Add(rivalTimeout)
	for {
		changed := g.stateChanged.Next()
		wait := time.Until(deadline)
		if !g.hasRivals() || wait <= 0 {
			return foundRivals
		}
		foundRivals = true
		// News of nodes does not signal a change.
		if g.life.wait(context.Background(), changed, min(wait, rivalTimeout/20)) != nil {
			return foundRivals
		}
	}
}

// hasRivals reports whether a newer run is about to claim this node's name, or another node one of its homes.
func (g *homeGuard) hasRivals() bool {
	for _, e := range g.roster.newerRuns() {
		if !e.nameClaimed && g.probe(context.Background(), e) == probeAlive {
			return true
		}
	}
	return slices.ContainsFunc(g.ownHomes.list(), func(mine Home) bool {
		_, _, claim, hasClaim := g.homes.lookup(mine.Module)
		return hasClaim && claim.Node != mine.Node && g.roster.isAlive(claim.Node, claim.Boot)
	})
}

// findSuccessor returns the newer run that has taken over this node's name, nil for none.
func (g *homeGuard) findSuccessor() *SupersededError {
	for _, e := range g.roster.newerRuns() {
		if e.nameClaimed && g.probe(context.Background(), e) == probeAlive {
			return &SupersededError{Node: e.node, Boot: e.boot, Addr: e.addr}
		}
	}
	return nil
}

// stallDetector notices when this process has not run for a while, for example because it was suspended.
type stallDetector struct {
	// lastHeartbeat is when this node was at work, doubt that it had stood still before that and has not asked since.
	lastHeartbeat atomic.Pointer[time.Time]
	stalled       atomic.Bool
}

// run notes that this node is at work.
func (s *stallDetector) run(ctx context.Context) {
	s.heartbeat(ctx)
	wake.Every(ctx, heartbeatInterval, s.heartbeat)
}

func (s *stallDetector) heartbeat(context.Context) {
	now := time.Now()
	if last := s.lastHeartbeat.Load(); last != nil && elapsed(*last, now) > stallThreshold {
		s.stalled.Store(true)
	}
	s.lastHeartbeat.Store(&now)
}

// hasStalled reports whether this node has stood still and has not asked since.
func (s *stallDetector) hasStalled(now time.Time) bool {
	last := s.lastHeartbeat.Load()
	return last != nil && (s.stalled.Load() || elapsed(*last, now) > stallThreshold)
}

// elapsed is the time between two moments by the clock that went further: that of a paused machine may have stood still itself.
func elapsed(last, now time.Time) time.Duration {
	return max(now.Sub(last), now.Round(0).Sub(last.Round(0)))
}
