package cluster

import (
	"context"
	"slices"
	"time"
)

const (
	// claimTimeout is how long a home waits for a peer's answer, or for the one before it to go.
	claimTimeout = 15 * time.Second
	// claimDelay is how long a claim must have been known to others without a better one before it counts.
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

func (c *claimer) claim(ctx context.Context, claim Claim) (Home, error) {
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
	if claim.NewStore { // the next start must know it as the one that counts
		err = c.files.saveHomes()
	}
	return home, err
}

// awaitPeers waits for what must be known before a claim: what others remember, and that this node's name is its own. With
// seeds it waits for one of them, without for the answers of those that were there before.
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

// pendingClaim is one claim on its way.
type pendingClaim struct {
	claimer *claimer
	claim   Claim
	home    Home
	// leadingSince is when this claim came to stand first, zero while it does not.
	leadingSince time.Time
	// peersChecked says that the others were asked since then whether the home before is back.
	peersChecked bool
}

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
			// A claim that is not known as the first one was lost on the way or took the place of a dead one: say it.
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

// previousMayResume reports whether the home before may be suspended on another node. When that wakes it asks the others, who know of this claim
// by then, and waits for what comes of it; so this node has to ask them too before the claim counts.
func (p *pendingClaim) previousMayResume(known Home, hasKnown bool) bool {
	return hasKnown && known.Node != p.home.Node && !known.isClosed()
}

// inheritsReleasedStore reports whether the claim brings the very store that the home before has released. That node has made sure that only one gets
// it, so the claim need not stand.
func (p *pendingClaim) inheritsReleasedStore(known Home) bool {
	return known.isReleased() && !p.claim.NewStore && known.StoreID == p.claim.StoreID && known.isCoveredBy(p.claim.Marks)
}

// isRival reports whether a home belongs to another node that is in the cluster and has not released it.
func (p *pendingClaim) isRival(h Home) bool {
	return h.Node != p.home.Node && !h.isReleased() && p.claimer.roster.isAlive(h.Node, h.Boot)
}

// checkStore compares the store with the one that is remembered.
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

// isOldCopy reports whether the store got a mark that the one that was brought has not: it is a copy from before.
func (p *pendingClaim) isOldCopy(known Home) bool {
	return len(p.claim.Marks) > 0 && (known.Boot != p.home.Boot || known.isReleased()) && !known.isCoveredBy(p.claim.Marks)
}

// updateHome fills in what follows from what is remembered, which may grow while the claim waits. A store that is put in the place
// of another gets the time for an epoch, so that it wins against what others remember of whom this node knows nothing.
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

// requiredDelay is how long the claim must stand. Nobody else can claim where nobody is, nor the store that this node had before.
func (p *pendingClaim) requiredDelay(known Home, hasKnown bool) time.Duration {
	if p.claimer.roster.peerCount() == 0 || hasKnown && known.StoreID == p.claim.StoreID && known.Node == p.home.Node {
		return 0
	}
	return claimDelay
}
