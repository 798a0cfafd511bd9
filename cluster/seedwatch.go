package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"holon/transport/runtime/wake"
)

const (
	// A seed is checked every seedCheckInterval, and every rejoinInterval once it has been silent for maxSeedSilence.
	seedCheckInterval = 500 * time.Millisecond
	maxSeedSilence    = 5 * time.Minute
	// checkersPerSeed is how many nodes check a seed in each interval on average, so that its load does not grow with the cluster.
	checkersPerSeed = 4
)

// watchSeed pings one process at a seed, and joins the seed again when that process does not respond. A first node that restarts with
// an empty data dir knows no peer, and gossip takes seconds to notice that its old process is gone.
func watchSeed(ctx context.Context, j *joiner, s seed) {
	watched := member{}
	respondedAt := time.Now()
	wake.Every(ctx, seedCheckInterval, func(ctx context.Context) {
		if rand.IntN(max(j.roster.peerCount(), 1)) >= checkersPerSeed {
			return
		}
		if !j.contact.joined() || j.gossip.ping(watched) {
			respondedAt = time.Now()
			return
		}
		addrs, _ := j.resolveSeed(ctx, s) // a container's name may not resolve until the container is back
		if slices.Contains(addrs, j.gossip.addr) {
			<-ctx.Done() // the seed names this node or its replicas, which have seeds to dial after a restart
			return
		}
		rand.Shuffle(len(addrs), func(a, b int) { addrs[a], addrs[b] = addrs[b], addrs[a] })
		tried := addrs[:min(len(addrs), maxMembersPerRound)]
		joined := len(j.gossip.exchangeStateWithin(ctx, seedCheckInterval, tried)) > 0
		watched = member{}
		for _, e := range j.roster.listPeers() {
			if slices.Contains(addrs, e.gossipAddr) && e.boot > watched.boot {
				watched = e
			}
		}
		// A seed behind a load balancer can be joined but not pinged. Without the pause, each check would exchange the full state.
		ignoresPings := joined && !j.gossip.ping(watched)
		isLongSilent := !joined && time.Since(respondedAt) > maxSeedSilence
		if ignoresPings || isLongSilent {
			_ = wake.Sleep(ctx, rejoinInterval)
		}
	})
}
