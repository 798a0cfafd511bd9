package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/wake"
)

// reassertInterval is the shortest time between two repeated declarations of the same home.
const reassertInterval = time.Second

// guardInterval is the longest time between two passes of the homeGuard. It also limits how late a change of this node's keys is
// announced.
const guardInterval = time.Second

const (
	// stallThreshold is the longest stall (the process suspended or starved, or its machine paused) after which a node can still be
	// sure that it was not replaced. Other nodes need longer than this to replace a node, because they first detect its absence and
	// probe it twice.
	stallThreshold    = 3 * time.Second / 2
	heartbeatInterval = stallThreshold / 3
	// exchangeTimeout is how long gossip.exchange waits for peers. A stalled node that gets no response keeps serving, because it may
	// be the last node.
	exchangeTimeout = time.Second
	// rivalTimeout is how long a node waits after a stall for a rival to either replace it or notice its return. It covers claimDelay
	// or two probes that time out, plus the time for the result to arrive.
	rivalTimeout = 3 * time.Second
)

// homeGuard detects when another node has replaced a home of this node. If the other node has to yield instead, homeGuard declares the
// home again.
type homeGuard struct {
	*nodeEnv
	gossip    *gossip
	announcer *announcer
	homes     *homeTable
	ownHomes  *ownHomes
	stalls    stallDetector
	// catchUpMu lets one caller of catchUp do the work while concurrent callers wait for it.
	catchUpMu sync.Mutex
}

// run checks this node's homes after each change, until ctx ends. It also expires claims and announces changed gossip keys.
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

// checkHome compares one home of this node with the table. If the table has another home, checkHome gives up this node's home or
// declares it again. reassertedAt holds the time of the last such declaration for each module.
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
		// The other home is gone, or has to yield and does not know that yet.
		reassertedAt[mine.Module] = time.Now()
		if hasKnown && known.StoreID == mine.StoreID {
			mine.succeed(known)
		} else if g.overrules(mine, known) {
			mine.Epoch = max(mine.Epoch, known.Epoch+1)
		}
		g.ownHomes.reassert(mine)
	}
}

// replacedBy reports whether a home of this node has to yield to the home in the table, and returns that home as winner.
func (g *homeGuard) replacedBy(mine Home) (winner Home, lost bool) {
	known, hasKnown, _, _ := g.homes.lookup(mine.Module)
	switch {
	case !hasKnown || known.sameRun(mine):
		return Home{}, false
	case known.Node == mine.Node && known.Boot > mine.Boot:
		// The other home is a newer run of this node with a copy of its data. That run has claimed the name, or it could not be a
		// home. Its home may arrive before its membership does, so probe it if the roster lacks it.
		return known, g.roster.hasPeer(known.Node, known.Boot) || g.probe(context.Background(), known.asMember()) == probeAlive
	case known.StoreID != mine.StoreID:
		// Do not require that the other node is alive, which is unknown right after a partition has healed. If it is dead, the next
		// claim finds that out.
		return known, known.compareStores(mine) < 0 && !g.overrules(mine, known)
	default:
		// Both homes have copies of the same store. The older run wins, unless it has released the store.
		return known, !known.isReleased() && known.Boot < mine.Boot && g.roster.isAlive(known.Node, known.Boot)
	}
}

// overrules reports whether a home of this node wins although another store has replaced it. This happens when another node has
// restored a backup without knowing of this node, which was already serving and so has the newer data.
//
// Both homes may be provisional, so the settle times decide and not the epochs. A home that overrules raises its epoch, and the two
// would otherwise outbid each other forever.
func (g *homeGuard) overrules(mine, other Home) bool {
	servedBefore := g.gossip.startedAt.Before(other.Settled) && mine.Settled.Before(other.Settled)
	return other.isProvisional() && other.Node != mine.Node && servedBefore && !g.stalls.hasStalled(time.Now())
}

// catchUp fetches from the peers what happened while this node was stalled, and gives up the homes that were replaced. It works for
// all concurrent callers, so it takes no caller's context.
func (g *homeGuard) catchUp() {
	g.catchUpMu.Lock()
	defer g.catchUpMu.Unlock()
	if !g.stalls.hasStalled(time.Now()) {
		return // a concurrent caller has already caught up
	}
	peers := g.gossip.exchange(g.gossip.presentAndLostAddrs())
	peers = g.gossip.exchange(peers) // peers that declared this node dead accept its refutation only in a second exchange
	if g.awaitRivals() {
		g.gossip.exchange(peers)
	}
	if newer := g.findSuccessor(); newer != nil { // peers may know the newer run before they know its homes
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

// awaitRivals waits while other nodes are about to replace this one, for rivalTimeout at most. By then each rival has either replaced
// this node or noticed its return. awaitRivals reports whether there were any rivals.
func (g *homeGuard) awaitRivals() (foundRivals bool) {
	deadline := time.Now().Add(rivalTimeout)
	for {
		changed := g.stateChanged.Next()
		wait := time.Until(deadline)
		if !g.hasRivals() || wait <= 0 {
			return foundRivals
		}
		foundRivals = true
		// Poll as well, because a change of the roster does not signal stateChanged directly.
		if g.life.wait(context.Background(), changed, min(wait, rivalTimeout/20)) != nil {
			return foundRivals
		}
	}
}

// hasRivals reports whether a newer run is about to claim this node's name, or another node is claiming one of its homes.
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

// findSuccessor returns an error that names the newer run which has taken over this node's name, or nil if there is none.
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
	// lastHeartbeat is when the process was last seen running. stalled is set when a heartbeat comes late, and cleared by
	// homeGuard.catchUp.
	lastHeartbeat atomic.Pointer[time.Time]
	stalled       atomic.Bool
}

// run records a heartbeat now and after every heartbeatInterval, until ctx ends.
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

// hasStalled reports whether the process has stalled and has not caught up since.
func (s *stallDetector) hasStalled(now time.Time) bool {
	last := s.lastHeartbeat.Load()
	return last != nil && (s.stalled.Load() || elapsed(*last, now) > stallThreshold)
}

// elapsed returns the time between two moments by the monotonic clock or the wall clock, whichever is longer. The monotonic clock may
// stop while a machine is paused.
func elapsed(last, now time.Time) time.Duration {
	return max(now.Sub(last), now.Round(0).Sub(last.Round(0)))
}
