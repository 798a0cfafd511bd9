package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"holon/transport/runtime/wake"
)

const (
	// rejoinInterval is how often the node repeats its attempts to join other nodes, with 20 % jitter. The attempts never stop,
	// because they heal network partitions.
	rejoinInterval = 10 * time.Second
	// For the first searchDuration after its start, a node checks its seed names for new addresses every searchInterval. Replicas that
	// start together appear in DNS one by one.
	searchInterval, searchDuration = time.Second, time.Minute
)

// firstRetryDelays are the pauses between a node's first attempts to join the cluster, while no peer has responded.
var firstRetryDelays = [...]time.Duration{200 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second}

const (
	// These constants limit how many vanished peers the node dials each time it searches for peers. The first search dials all of
	// them. Later searches dial three until a peer has responded, and one after that.
	lostInFirstRound, lostBeforeJoin, lostAfterJoin = maxLostPeers, 3, 1
	// maxNewAddrsPerSeed limits how many non-member addresses of one seed name the node dials each time it searches for peers.
	// maxMembersPerRound limits how many existing members it dials again.
	maxNewAddrsPerSeed, maxMembersPerRound = 32, 2
)

// seedJoinOutcome says whether the configured seed addresses lead to other nodes, according to the latest join attempts. If the seeds have
// different outcomes, the lowest value applies.
type seedJoinOutcome int

const (
	seedsUntried    seedJoinOutcome = iota
	seedsHavePeers                  // a seed has an address that is not this node's
	seedsUnresolved                 // a seed's name did not resolve
	seedsOnlySelf                   // all addresses are this node's own, or there are no seeds
)

// joiner searches for peers for as long as the node runs. It dials the configured seed addresses, and the peers that have vanished.
type joiner struct {
	*nodeEnv
	gossip    *gossip
	contact   *peerContact
	admission *clusterAdmission
	lost      *lostPeers
	seeds     []seed

	mu          sync.Mutex
	lastOutcome seedJoinOutcome
	// inProgress holds the addresses that are being joined, and joined holds the addresses that have responded. joined is cleared
	// about once per rejoinInterval, so that its addresses are dialed again.
	inProgress, joined map[string]bool
}

// run periodically starts a search for peers, until ctx ends. Searches may overlap, so a search that waits for DNS or for a dead
// address does not delay the next.
func (j *joiner) run(ctx context.Context) {
	for _, s := range j.seeds {
		j.life.group.Go(func() { watchSeed(ctx, j, s) })
	}
	var nextFull time.Time
	for n := 0; ; n++ {
		rejoin := j.rejoinNow.Next()
		r := &joinRound{joiner: j, isFirst: n == 0, isFull: !time.Now().Before(nextFull) || !j.contact.joined() || j.roster.ownMember().clusterID == "", outcome: seedsOnlySelf}
		if r.isFull {
			nextFull = time.Now().Add(rejoinInterval * 8 / 10)
		}
		j.life.group.Go(func() { r.run(ctx) })
		select {
		case <-time.After(j.delayAfterRound(n)):
		case <-rejoin:
			nextFull = time.Time{}
		case <-ctx.Done():
			return
		}
		j.admission.createIDIfNeeded()
	}
}

// delayAfterRound returns the pause after the given round of join attempts, counted from 0.
func (j *joiner) delayAfterRound(round int) time.Duration {
	delay := rejoinInterval
	switch {
	case j.contact.joined() && j.roster.ownMember().clusterID == "":
		delay = createIDAfter / 4 // no node has a cluster id yet
	case round < len(firstRetryDelays) && !j.contact.joined():
		delay = firstRetryDelays[round]
	}
	if j.params.hasSeeds() && time.Since(j.gossip.startedAt) < searchDuration {
		delay = min(delay, searchInterval)
	}
	return wake.Jitter(delay)
}

var errJoinInProgress = errors.New("a join of this address is already in progress")

// joinUnlessRecentlyJoined joins the node at an address, unless a join of that address is in progress or has recently succeeded.
func (j *joiner) joinUnlessRecentlyJoined(addr string) error {
	j.mu.Lock()
	busy, done := j.inProgress[addr], j.joined[addr]
	if !busy && !done {
		j.inProgress[addr] = true
	}
	j.mu.Unlock()
	switch {
	case done:
		return nil
	case busy:
		return errJoinInProgress
	}
	err := j.gossip.join(addr)
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.inProgress, addr)
	if err == nil {
		j.joined[addr] = true
	}
	return err
}

// resolveSeed returns the ip:port addresses of a seed.
func (j *joiner) resolveSeed(ctx context.Context, s seed) ([]string, error) {
	if ip := net.ParseIP(s.host); ip != nil {
		return []string{net.JoinHostPort(ip.String(), s.port)}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, err := j.gossip.lookupHost(ctx, s.host)
	if err != nil {
		return nil, fmt.Errorf("look up seed %s: %w", s, err)
	}
	addrs := make([]string, len(ips))
	for i, ip := range ips {
		addrs[i] = net.JoinHostPort(ip, s.port)
	}
	return addrs, nil
}

func (j *joiner) lastSeedOutcome() seedJoinOutcome {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.lastOutcome
}

// hasTriedSeeds reports whether the node's first attempt to join its seed addresses has finished.
func (j *joiner) hasTriedSeeds() bool { return j.lastSeedOutcome() != seedsUntried }

// mayProceedWithoutPeers reports whether this node may stop waiting for a peer's response and continue alone. start is when it began to
// wait.
func (j *joiner) mayProceedWithoutPeers(start time.Time) bool {
	return j.hasTriedSeeds() && (!j.params.hasSeeds() || j.params.StartAlone || time.Since(start) >= claimTimeout)
}

// joinRound is one search for peers. It resolves all seed names and dials their addresses in parallel, so that an unresponsive address
// delays no other.
type joinRound struct {
	joiner *joiner
	// isFirst is true for the node's first search for peers. isFull is true if this search dials not only new addresses, but also some
	// existing members and vanished peers.
	isFirst, isFull bool
	group           sync.WaitGroup

	mu          sync.Mutex
	membersSeen int
	outcome     seedJoinOutcome
	// seedErr is why joining a seed failed, and lostErr is why joining a lost peer failed.
	seedErr, lostErr error
}

func (r *joinRound) run(ctx context.Context) {
	j := r.joiner
	if r.isFull {
		j.mu.Lock()
		clear(j.joined)
		j.mu.Unlock()
		r.joinLostPeers()
	}
	for _, i := range rand.Perm(len(j.seeds)) {
		r.group.Go(func() { r.joinSeed(ctx, j.seeds[i]) })
	}
	r.group.Wait()
	if ctx.Err() != nil {
		return
	}
	r.reportFailure()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.lastOutcome != r.outcome && (r.isFirst || j.lastOutcome != seedsUntried) {
		j.lastOutcome = r.outcome
		j.stateChanged.Send()
	}
}

func (r *joinRound) joinLostPeers() {
	count := lostBeforeJoin
	switch {
	case r.isFirst:
		count = lostInFirstRound
	case r.joiner.contact.joined():
		count = lostAfterJoin
	}
	for _, addr := range r.joiner.lost.pickRandom(count, time.Now()) {
		r.group.Go(func() {
			if err := r.joiner.joinUnlessRecentlyJoined(addr); err != nil && !errors.Is(err, errJoinInProgress) {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.lostErr = err
			}
		})
	}
}

func (r *joinRound) joinSeed(ctx context.Context, s seed) {
	addrs, err := r.joiner.resolveSeed(ctx, s)
	if err != nil {
		r.recordOutcome(seedsUnresolved, err)
		return
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	members, unknown := r.joiner.roster.peerAddrs(), 0
	for _, addr := range addrs {
		switch {
		case addr == r.joiner.gossip.addr:
			r.recordOutcome(seedsOnlySelf, ErrOnlySelf)
			continue
		case slices.Contains(members, addr) && r.joiner.contact.joined():
			if r.recordOutcome(seedsHavePeers, nil); !r.mayRedialMember() {
				continue
			}
		default:
			if unknown++; unknown > maxNewAddrsPerSeed {
				continue
			}
		}
		r.group.Go(func() {
			err := r.joiner.joinUnlessRecentlyJoined(addr)
			if errors.Is(err, ErrOnlySelf) || err != nil && slices.Contains(addrs, r.joiner.gossip.addr) && r.joiner.gossip.isOwnAddrInOtherIPVersion(addr) {
				r.recordOutcome(seedsOnlySelf, ErrOnlySelf)
				return
			}
			r.recordOutcome(seedsHavePeers, err)
		})
	}
}

// mayRedialMember reports whether this search for peers may dial one more node that is already a member. Each call counts towards the
// limit maxMembersPerRound.
func (r *joinRound) mayRedialMember() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.membersSeen++
	return r.isFull && r.membersSeen <= maxMembersPerRound
}

// recordOutcome records the result of joining one seed address. It keeps only the most informative result (the lowest value) and its
// error.
func (r *joinRound) recordOutcome(o seedJoinOutcome, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(err, errJoinInProgress) {
		err = nil // the round that started the join reports its result
	}
	if o < r.outcome || o == r.outcome && err != nil {
		r.outcome, r.seedErr = o, err
	}
}

// reportFailure saves the error of these join attempts for Cluster.JoinError, and logs it if the node has not joined.
func (r *joinRound) reportFailure() {
	j, err := r.joiner, r.seedErr
	if !j.params.hasSeeds() {
		err = r.lostErr
	}
	if err == nil {
		return
	}
	j.contact.setJoinError(err)
	switch {
	case j.contact.joined():
	case errors.Is(err, ErrOnlySelf) && j.params.hasSeeds():
		j.log.Info("alone", "the seeds lead to this node only, still looking for others")
	case j.params.hasSeeds() || errors.Is(err, errPeerOnOtherMachine):
		j.log.Warn("join", "no peer answers yet, still trying", "err", err.Error())
	default: // the node had peers in its last run, but may now be meant to run alone
		j.log.Debug("join", "no peer of the last run answers, still trying for an hour", "err", err.Error())
	}
}
