package cluster

import (
	"context"
	"slices"
	"time"
)

const (
	// claimTimeout is how long a claim waits for the response of a peer, and how long it waits for the previous home to stop.
	claimTimeout = 15 * time.Second
	// claimDelay is how long a claim must be gossiped without meeting a better claim before it succeeds.
	claimDelay = time.Second
)

// claimer runs the protocol by which this node becomes the home of a module.
type claimer struct {
	*nodeEnv
	gossip     *gossip
	contact    *peerContact
	joiner     *joiner
	homeGossip *homeGossip
	homes      *homeTable
	ownHomes   *ownHomes
	files      *stateFiles
}

// claimHome implements Cluster.ClaimHome.
func (c *claimer) claimHome(ctx context.Context, claim Claim) (Home, error) {
	held, isHeld := c.ownHomes.get(claim.Module)
	if isHeld && !claim.NewStore && held.StoreID == claim.StoreID && slices.Contains(claim.Marks, held.Mark) {
		if claim.Keep != nil {
			if err := claim.Keep(ctx, held); err != nil {
				return Home{}, err
			}
		}
		return held, nil
	}
	own := c.roster.copySelf()
	newHome := Home{Module: claim.Module, StoreID: claim.StoreID, Mark: c.ownHomes.markGen.forClaim(claim.Module, own.boot), Node: own.node, Boot: own.boot, Addr: own.addr}
	if err := newHome.validate(); err != nil {
		return Home{}, err
	}
	if !claim.Settled.IsZero() {
		newHome.Settled = claim.Settled.UTC().Truncate(time.Microsecond)
	}
	if err := c.awaitPeers(ctx, claim); err != nil {
		return Home{}, err
	}
	known, _, _, _ := c.homes.lookup(claim.Module)
	if claim.NewStore && claim.Replaces != nil && !c.contact.receivedHomes() || known.StoreID == claim.StoreID && known.isProvisional() {
		newHome.Mark += provisionalTag
	}
	pending := pendingClaim{claimer: c, claim: claim, home: newHome}
	home, err := pending.run(ctx)
	if err == nil && claim.Keep != nil {
		err = claim.Keep(ctx, home)
	}
	if err != nil {
		c.homes.withdrawClaim(newHome)
		return Home{}, err
	}
	c.ownHomes.add(home)
	c.stateChanged.Send()
	if claim.NewStore { // save now: after a crash, the next start must know that this store replaced the old one
		err = c.files.saveHomes()
	}
	return home, err
}

// awaitPeers waits until this node has received the homes that its peers remember, and has claimed its own name. A node with seeds
// waits for a peer to respond. A node without seeds waits only until it has tried the peers of its last run. Cluster.ClaimHome lists
// the cases in which a node proceeds without any response.
func (c *claimer) awaitPeers(ctx context.Context, claim Claim) error {
	known, hasKnown, _, _ := c.homes.lookup(claim.Module)
	mayClaimAlone := !claim.Settled.IsZero() || claim.NewStore || hasKnown && known.StoreID == claim.StoreID
	start := time.Now()
	return c.waitUntil(ctx, func() bool {
		switch {
		case c.contact.joined():
			return c.contact.receivedHomes() && c.roster.copySelf().nameClaimed
		case !c.joiner.attempted():
			return false
		case mayClaimAlone:
			return c.joiner.outcome() == seedsOnlySelf || c.joiner.waitedLongEnough(start)
		case !c.params.hasSeeds() || c.params.StartAlone:
			return true
		}
		c.log.Warn("new store", "a module's store is new, waiting for a peer to report whether the cluster already has data for the module",
			"module", claim.Module, "hint", "check --join; if this is the first node, start it with --start-alone")
		return false
	})
}

// pendingClaim is the state of one claim while it competes with the homes and claims of other nodes.
type pendingClaim struct {
	claimer *claimer
	claim   Claim
	home    Home
	// leadingSince is when this claim became the best one for its module. It is zero while a rival is ahead.
	leadingSince time.Time
	// peersChecked is true if this node has exchanged state with its peers since leadingSince, to find out whether the previous home
	// is back.
	peersChecked bool
}

// run gossips the claim until it succeeds or fails, and returns the new home. It checks the table of homes again after each change.
func (p *pendingClaim) run(ctx context.Context) (Home, error) {
	deadline := time.Now().Add(claimTimeout)
	for {
		changed := p.claimer.stateChanged.Next()
		known, hasKnown, firstClaim, hasClaim := p.claimer.homes.lookup(p.claim.Module)
		if err := p.checkStore(known, hasKnown); err != nil {
			return Home{}, err
		}
		p.updateHome(known, hasKnown)
		var wait time.Duration
		switch {
		case hasKnown && p.inheritsReleasedStore(known) && (!hasClaim || !p.isRival(firstClaim) || firstClaim.compareStores(known) >= 0):
			return p.home, nil
		case hasKnown && p.isRival(known):
			p.leadingSince, p.peersChecked = time.Time{}, false
			if wait = time.Until(deadline); wait <= 0 {
				return Home{}, &TakenError{Module: p.claim.Module, Winner: known}
			}
			p.claimer.log.Info("home", "another node runs this module, waiting for it to stop", "module", known.Module, "node", known.Node, "addr", known.Addr)
		case hasClaim && p.isRival(firstClaim) && firstClaim.compare(p.home) < 0:
			p.leadingSince, p.peersChecked = time.Time{}, false
			if wait = time.Until(deadline); wait <= 0 {
				return Home{}, &TakenError{Module: p.claim.Module, Winner: firstClaim}
			}
		default:
			if p.leadingSince.IsZero() {
				p.leadingSince = time.Now()
			}
			// Declare the claim on every pass. The table may lack it, for example because the claim of a node that has since died was
			// ahead.
			p.claimer.homeGossip.declare(homeUpdate{Home: p.home, isClaim: true})
			if wait = time.Until(p.leadingSince.Add(p.requiredDelay(known, hasKnown))); wait <= 0 {
				if p.peersChecked || !p.previousMayResume(known, hasKnown) {
					return p.home, nil
				}
				p.claimer.gossip.exchange(p.claimer.gossip.presentAndLostAddrs())
				p.peersChecked = true
				continue
			}
		}
		if err := p.claimer.life.wait(ctx, changed, wait); err != nil {
			return Home{}, err
		}
	}
}

// previousMayResume reports whether the previous home is on another node that may only be suspended. When that node resumes, it learns
// of this claim from its peers and waits for the result. This node must therefore exchange state with the peers too before the claim
// succeeds.
func (p *pendingClaim) previousMayResume(known Home, hasKnown bool) bool {
	return hasKnown && known.Node != p.home.Node && !known.isClosed()
}

// inheritsReleasedStore reports whether the claim is for exactly the store that the previous home has released. The previous home has
// ensured that only one node gets that store, so the claim need not wait for claimDelay.
func (p *pendingClaim) inheritsReleasedStore(known Home) bool {
	return known.isReleased() && !p.claim.NewStore && known.StoreID == p.claim.StoreID && known.isCoveredBy(p.claim.Marks)
}

// isRival reports whether a home or claim belongs to another live node that has not released it.
func (p *pendingClaim) isRival(h Home) bool {
	return h.Node != p.home.Node && !h.isReleased() && p.claimer.roster.isAlive(h.Node, h.Boot)
}

// checkStore returns an error if the claimed store is not the one that the cluster remembers, or is an old copy of it.
func (p *pendingClaim) checkStore(known Home, hasKnown bool) error {
	switch {
	case !hasKnown || p.claim.NewStore && (p.claim.Replaces == nil || p.claim.Replaces(known)):
		return nil
	case known.StoreID == p.claim.StoreID:
		if p.isOldCopy(known) && !p.isRival(known) {
			return &OldStoreError{Module: p.claim.Module, Known: known, StoreID: p.claim.StoreID}
		}
		return nil
	case p.isRival(known):
		return &TakenError{Module: p.claim.Module, Winner: known}
	default:
		return &OtherStoreError{Module: p.claim.Module, Known: known, StoreID: p.claim.StoreID}
	}
}

// isOldCopy reports whether the claimed store lacks the last mark that the cluster remembers, which means that it was copied before
// that mark was written.
func (p *pendingClaim) isOldCopy(known Home) bool {
	return len(p.claim.Marks) > 0 && (known.Boot != p.home.Boot || known.isReleased()) && !known.isCoveredBy(p.claim.Marks)
}

// updateHome derives the epoch, turn and settle time of the claim from the known home, which can change while the claim waits. A store
// that replaces another gets the current time as its epoch. It thus also wins against homes that are remembered only by nodes which
// this node has not met.
func (p *pendingClaim) updateHome(known Home, hasKnown bool) {
	switch {
	case hasKnown && known.StoreID == p.claim.StoreID:
		p.home.succeed(known)
	case p.claim.NewStore:
		p.home.Epoch, p.home.Turn = max(known.Epoch+1, uint32(time.Now().Unix())), 0
	}
	if p.home.Settled.IsZero() {
		p.home.Settled = time.Now().UTC().Truncate(time.Microsecond)
	}
}

// requiredDelay returns how long the claim must lead before it succeeds. No delay is needed if this node has no peers, or was itself
// the last home of this store, because no other node can compete then.
func (p *pendingClaim) requiredDelay(known Home, hasKnown bool) time.Duration {
	if p.claimer.roster.peerCount() == 0 || hasKnown && known.StoreID == p.claim.StoreID && known.Node == p.home.Node {
		return 0
	}
	return claimDelay
}
