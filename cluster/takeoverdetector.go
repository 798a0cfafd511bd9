package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/runtime/wake"
)

// reassertInterval limits how often this node repeats that it serves a module, when gossip wrongly says that another process does.
const reassertInterval = time.Second

// takeoverCheckInterval is the longest time between two checks of whether another node has taken over one of this node's modules. Each check
// also announces changed encryption keys.
const takeoverCheckInterval = time.Second

const (
	// stallThreshold is the longest pause of this process during which no other node can have replaced it. Other nodes need longer
	// than this, because they first detect its absence and probe it twice. A process pauses when it is suspended or starved of CPU, or
	// when its machine is paused.
	stallThreshold    = 3 * time.Second / 2
	heartbeatInterval = stallThreshold / 3
	// exchangeTimeout is how long this node waits for its peers when it exchanges the full cluster state with them. If none responds
	// after this process was suspended, the node keeps serving, because it may be the last node.
	exchangeTimeout = time.Second
	// rivalTimeout is how long this node, after being suspended, waits for the outcome of another node's attempt to replace it. The
	// other node either finishes the takeover or notices that this node is back. The time covers claimDelay or two probes that time
	// out, plus the time for the result to arrive.
	rivalTimeout = 3 * time.Second
)

// takeoverDetector detects when another node has taken over a module that this node serves from its own disk. If this node has precedence,
// takeoverDetector announces again that this node serves the module, so that the other node yields.
type takeoverDetector struct {
	*nodeEnv
	gossip    *gossip
	announcer *metadataAnnouncer
	homes     *moduleLocationTable
	served    *servedModules
	stalls    stallDetector
	// catchUpMu lets one caller of syncAfterStall do the work while concurrent callers wait for it.
	catchUpMu sync.Mutex
}

// run watches for other nodes that take over this node's modules, until ctx ends. It checks after each change in the cluster. It also
// discards obsolete requests to serve a module, and announces changed encryption keys.
func (g *takeoverDetector) run(ctx context.Context) {
	reassertedAt := make(map[string]time.Time)
	for {
		changed := g.stateChanged.Next()
		g.homes.expireClaims(time.Now(), g.roster.isAlive)
		g.announcer.announceChangedKeys()
		for _, mine := range g.served.list() {
			g.resolveModuleConflict(mine, reassertedAt)
		}
		if g.life.wait(ctx, changed, takeoverCheckInterval) != nil {
			return
		}
	}
}

// resolveModuleConflict acts if gossip says that another process has a module that this node serves. This node then either gives up the
// module, or announces again that it serves the module. reassertedAt holds the time of the last such announcement for each module.
func (g *takeoverDetector) resolveModuleConflict(mine Home, reassertedAt map[string]time.Time) {
	known, hasKnown, _, _ := g.homes.lookup(mine.Module)
	if hasKnown && known.isSameProcess(mine) {
		return
	}
	winner, lost := g.checkModuleTakenOver(mine)
	switch {
	case lost:
		g.served.recordModuleTakenOver(mine, winner)
	case time.Since(reassertedAt[mine.Module]) >= reassertInterval:
		// The other process is gone, or it must give up the module and has not found that out yet.
		reassertedAt[mine.Module] = time.Now()
		if hasKnown && known.StoreID == mine.StoreID {
			mine.makeSuccessorOf(known)
		} else if g.hasNewerDataThanRestoredBackup(mine, known) {
			mine.Epoch = max(mine.Epoch, known.Epoch+1)
		}
		g.served.announceAgain(mine)
	}
}

// checkModuleTakenOver reports whether this node must give up a module to another process. If so, winner describes that process and its
// database.
func (g *takeoverDetector) checkModuleTakenOver(mine Home) (winner Home, lost bool) {
	known, hasKnown, _, _ := g.homes.lookup(mine.Module)
	switch {
	case !hasKnown || known.isSameProcess(mine):
		return Home{}, false
	case known.Node == mine.Node && known.Boot > mine.Boot:
		// A newer process with this node's name serves a copy of the data. This process must yield if the newer process is alive.
		// Gossip may not list it as a member yet, so probe it in that case.
		return known, g.roster.hasPeer(known.Node, known.Boot) || g.probe(context.Background(), known.asMember()) == probeAlive
	case known.StoreID != mine.StoreID:
		// The two nodes serve different databases, and the database with precedence wins. Right after a network partition it is
		// unknown whether the other node is alive, so that is not checked. If it is dead, the next attempt to serve the module finds
		// that out.
		return known, known.compareDatabasePrecedence(mine) < 0 && !g.hasNewerDataThanRestoredBackup(mine, known)
	default:
		// The two processes serve copies of the same database. This process yields only to an older process that is alive and has not
		// handed the database over.
		return known, !known.isDatabaseHandedOver() && known.Boot < mine.Boot && g.roster.isAlive(known.Node, known.Boot)
	}
}

// hasNewerDataThanRestoredBackup reports whether this node keeps a module although another node has begun to serve it from a restored
// backup. This node wins if it was already serving the module, unknown to the other node, because it then has the newer data.
//
// Both nodes may have restored a backup. The time of first use (Home.Settled) therefore decides, and not the priority (Home.Epoch).
// The winner raises its priority, so the two nodes would otherwise outbid each other forever.
func (g *takeoverDetector) hasNewerDataThanRestoredBackup(mine, other Home) bool {
	servedBefore := g.gossip.startedAt.Before(other.Settled) && mine.Settled.Before(other.Settled)
	return other.isUnconfirmedBackupRestore() && other.Node != mine.Node && servedBefore && !g.stalls.hasStalled(time.Now())
}

// syncAfterStall fetches the cluster's state from the peers after this process was suspended or starved of CPU. It gives up the
// modules that other nodes have taken over in the meantime. Concurrent callers share one run, so it takes no caller's context.
func (g *takeoverDetector) syncAfterStall() {
	g.catchUpMu.Lock()
	defer g.catchUpMu.Unlock()
	if !g.stalls.hasStalled(time.Now()) {
		return // a concurrent caller has already caught up
	}
	peers := g.gossip.exchangeState(g.gossip.currentAndLostPeerAddrs())
	peers = g.gossip.exchangeState(peers) // peers that declared this node dead accept its refutation only in a second exchange
	if g.awaitPendingTakeovers() {
		g.gossip.exchangeState(peers)
	}
	if newer := g.checkNodeNameTakenOver(); newer != nil { // peers may know the newer run before they know its homes
		g.served.yieldToNewerProcess(newer)
	}
	for _, mine := range g.served.list() {
		if winner, lost := g.checkModuleTakenOver(mine); lost {
			g.served.recordModuleTakenOver(mine, winner)
		}
	}
	now := time.Now()
	g.stalls.lastHeartbeat.Store(&now)
	g.stalls.stalled.Store(false)
}

// awaitPendingTakeovers waits while other processes are trying to take over this node's name or modules, for rivalTimeout at most. By
// then each such process has either succeeded or noticed that this node is back. The result is true if there was any such process.
func (g *takeoverDetector) awaitPendingTakeovers() (foundRivals bool) {
	deadline := time.Now().Add(rivalTimeout)
	for {
		changed := g.stateChanged.Next()
		wait := time.Until(deadline)
		if !g.isTakeoverPending() || wait <= 0 {
			return foundRivals
		}
		foundRivals = true
		// Poll as well, because a change of the member list does not signal stateChanged directly.
		if g.life.wait(context.Background(), changed, min(wait, rivalTimeout/20)) != nil {
			return foundRivals
		}
	}
}

// isTakeoverPending reports whether another process is trying to take over this node's name, or a module that this node serves from
// its own disk.
func (g *takeoverDetector) isTakeoverPending() bool {
	for _, e := range g.roster.newerProcessesWithOwnName() {
		if !e.nameClaimed && g.probe(context.Background(), e) == probeAlive {
			return true
		}
	}
	return slices.ContainsFunc(g.served.list(), func(mine Home) bool {
		_, _, claim, hasClaim := g.homes.lookup(mine.Module)
		return hasClaim && claim.Node != mine.Node && g.roster.isAlive(claim.Node, claim.Boot)
	})
}

// checkNodeNameTakenOver returns a *SupersededError if a newer process has taken over this node's name, and otherwise nil.
func (g *takeoverDetector) checkNodeNameTakenOver() *SupersededError {
	for _, e := range g.roster.newerProcessesWithOwnName() {
		if e.nameClaimed && g.probe(context.Background(), e) == probeAlive {
			return &SupersededError{Node: e.node, Boot: e.boot, Addr: e.addr}
		}
	}
	return nil
}

// stallDetector notices when this process has not run for a while, for example because it was suspended.
type stallDetector struct {
	// lastHeartbeat is when this process last recorded that it is running. stalled is set if that happens late, and is cleared once
	// the node has caught up with its peers.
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
	if last := s.lastHeartbeat.Load(); last != nil && elapsedIncludingSuspend(*last, now) > stallThreshold {
		s.stalled.Store(true)
	}
	s.lastHeartbeat.Store(&now)
}

// hasStalled reports whether this process was suspended or starved for longer than stallThreshold, and has not checked with its peers
// since.
func (s *stallDetector) hasStalled(now time.Time) bool {
	last := s.lastHeartbeat.Load()
	return last != nil && (s.stalled.Load() || elapsedIncludingSuspend(*last, now) > stallThreshold)
}

// elapsedIncludingSuspend returns the time between two moments by the monotonic clock or the wall clock, whichever is longer. The monotonic clock may
// stop while a machine is paused.
func elapsedIncludingSuspend(last, now time.Time) time.Duration {
	return max(now.Sub(last), now.Round(0).Sub(last.Round(0)))
}
