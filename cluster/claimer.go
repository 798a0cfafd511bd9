package cluster

import (
	"context"
	"slices"
	"time"
)

const (
	// claimTimeout limits how long a node waits before it can serve a module from its own disk. It applies separately to two waits:
	// for a peer to respond, and for the module's current node to stop.
	claimTimeout = 15 * time.Second
	// claimDelay is how long a node waits for competitors after it has gossiped its request to serve a module. The request succeeds if
	// no request with higher precedence arrives in that time.
	claimDelay = time.Second
)

// moduleClaimer obtains the cluster's agreement that this node, and no other, serves a module from its own disk.
type moduleClaimer struct {
	*nodeEnv
	gossip         *gossip
	contact        *peerContact
	joiner         *joiner
	locationGossip *moduleLocationGossip
	homes          *moduleLocationTable
	served         *servedModules
	files          *stateFiles
}

// claimHome makes this node the only node that serves a module from its own disk. It waits for the peers, competes with other nodes
// for the module, and then announces the result. Cluster.ClaimHome documents the waits and errors.
func (c *moduleClaimer) claimHome(ctx context.Context, claim Claim) (Home, error) {
	held, isHeld := c.served.get(claim.Module)
	if isHeld && !claim.NewStore && held.StoreID == claim.StoreID && slices.Contains(claim.Marks, held.Mark) {
		if claim.Keep != nil {
			if err := claim.Keep(ctx, held); err != nil {
				return Home{}, err
			}
		}
		return held, nil
	}
	own := c.roster.ownMember()
	newHome := Home{Module: claim.Module, StoreID: claim.StoreID, Mark: c.served.versionIDs.newIDForTakeover(claim.Module, own.boot), Node: own.node, Boot: own.boot, Addr: own.addr}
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
	if claim.NewStore && claim.Replaces != nil && !c.contact.hasReceivedModuleLocations() || known.StoreID == claim.StoreID && known.isUnconfirmedBackupRestore() {
		newHome.Mark += provisionalTag
	}
	pending := pendingModuleClaim{claimer: c, claim: claim, home: newHome}
	home, err := pending.run(ctx)
	if err == nil && claim.Keep != nil {
		err = claim.Keep(ctx, home)
	}
	if err != nil {
		c.homes.withdrawClaim(newHome)
		return Home{}, err
	}
	c.served.add(home)
	c.stateChanged.Send()
	if claim.NewStore { // save now: after a crash, the next start must know that this store replaced the old one
		err = c.files.saveModuleLocations()
	}
	return home, err
}

// awaitPeers waits until this node has enough information to request a module. The peers must have reported which nodes have the
// modules' data. This process must also have verified that no other process uses its node name.
//
// A node with seed addresses waits for a peer to respond. A node without them only tries the peers that it knew before its restart.
// Cluster.ClaimHome lists the cases in which a node proceeds without any response.
func (c *moduleClaimer) awaitPeers(ctx context.Context, claim Claim) error {
	known, hasKnown, _, _ := c.homes.lookup(claim.Module)
	mayClaimAlone := !claim.Settled.IsZero() || claim.NewStore || hasKnown && known.StoreID == claim.StoreID
	start := time.Now()
	return c.waitUntil(ctx, func() bool {
		switch {
		case c.contact.joined():
			return c.contact.hasReceivedModuleLocations() && c.roster.ownMember().nameClaimed
		case !c.joiner.hasTriedSeeds():
			return false
		case mayClaimAlone:
			return c.joiner.lastSeedOutcome() == seedsOnlySelf || c.joiner.mayProceedWithoutPeers(start)
		case !c.params.hasSeeds() || c.params.StartAlone:
			return true
		}
		c.log.Warn("new store", "a module's store is new, waiting for a peer to report whether the cluster already has data for the module",
			"module", claim.Module, "hint", "check --join; if this is the first node, start it with --start-alone")
		return false
	})
}

// pendingModuleClaim is this node's undecided request to serve a module from its own disk. Other nodes may be serving or requesting the same
// module.
type pendingModuleClaim struct {
	claimer *moduleClaimer
	claim   Claim
	home    Home
	// leadingSince is when this node became the first in line among the nodes that want to serve the module. It is zero while another
	// node is ahead.
	leadingSince time.Time
	// peersChecked is true once this node has checked with its peers whether the node that last served the module is back. It is reset
	// when another node gets ahead in the competition for the module.
	peersChecked bool
}

// run gossips this node's request to serve the module, and waits until the request succeeds or fails. On success it returns the record
// which says that this node has the module's data.
func (p *pendingModuleClaim) run(ctx context.Context) (Home, error) {
	deadline := time.Now().Add(claimTimeout)
	for {
		changed := p.claimer.stateChanged.Next()
		known, hasKnown, firstClaim, hasClaim := p.claimer.homes.lookup(p.claim.Module)
		if err := p.checkDatabaseIsCurrent(known, hasKnown); err != nil {
			return Home{}, err
		}
		p.updatePrecedence(known, hasKnown)
		var wait time.Duration
		switch {
		case hasKnown && p.hasHandedOverDatabase(known) && (!hasClaim || !p.isLiveCompetitor(firstClaim) || firstClaim.compareDatabasePrecedence(known) >= 0):
			return p.home, nil
		case hasKnown && p.isLiveCompetitor(known):
			p.leadingSince, p.peersChecked = time.Time{}, false
			if wait = time.Until(deadline); wait <= 0 {
				return Home{}, &TakenError{Module: p.claim.Module, Winner: known}
			}
			p.claimer.log.Info("home", "another node runs this module, waiting for it to stop", "module", known.Module, "node", known.Node, "addr", known.Addr)
		case hasClaim && p.isLiveCompetitor(firstClaim) && firstClaim.comparePrecedence(p.home) < 0:
			p.leadingSince, p.peersChecked = time.Time{}, false
			if wait = time.Until(deadline); wait <= 0 {
				return Home{}, &TakenError{Module: p.claim.Module, Winner: firstClaim}
			}
		default:
			if p.leadingSince.IsZero() {
				p.leadingSince = time.Now()
			}
			// Gossip the request on every iteration. The table keeps only one request per module, and may have dropped this request
			// for that of a node which has since died.
			p.claimer.locationGossip.signAndBroadcast(moduleLocationUpdate{Home: p.home, isClaim: true})
			if wait = time.Until(p.leadingSince.Add(p.delayForCompetitors(known, hasKnown))); wait <= 0 {
				if p.peersChecked || !p.previousNodeMayResume(known, hasKnown) {
					return p.home, nil
				}
				p.claimer.gossip.exchangeState(p.claimer.gossip.currentAndLostPeerAddrs())
				p.peersChecked = true
				continue
			}
		}
		if err := p.claimer.life.wait(ctx, changed, wait); err != nil {
			return Home{}, err
		}
	}
}

// previousNodeMayResume reports whether the node that last served the module might be suspended rather than dead. If so, this node
// must check with its peers once more before it takes the module. A node that resumes learns of the takeover attempt from its peers,
// and waits for the result.
func (p *pendingModuleClaim) previousNodeMayResume(known Home, hasKnown bool) bool {
	return hasKnown && known.Node != p.home.Node && !known.isDatabaseClosed()
}

// hasHandedOverDatabase reports whether this node has exactly the database that the module's previous node has handed over. Only one
// node receives that database, so this node need not wait for competitors.
func (p *pendingModuleClaim) hasHandedOverDatabase(known Home) bool {
	return known.isDatabaseHandedOver() && !p.claim.NewStore && known.StoreID == p.claim.StoreID && known.isUpToDateCopy(p.claim.Marks)
}

// isLiveCompetitor reports whether h names another live node that serves the module or wants to. A node that has handed the module's
// database over does not count.
func (p *pendingModuleClaim) isLiveCompetitor(h Home) bool {
	return h.Node != p.home.Node && !h.isDatabaseHandedOver() && p.claimer.roster.isAlive(h.Node, h.Boot)
}

// checkDatabaseIsCurrent returns an error if this node's database for the module is not the database that the cluster last used, or is an outdated
// copy of it.
func (p *pendingModuleClaim) checkDatabaseIsCurrent(known Home, hasKnown bool) error {
	switch {
	case !hasKnown || p.claim.NewStore && (p.claim.Replaces == nil || p.claim.Replaces(known)):
		return nil
	case known.StoreID == p.claim.StoreID:
		if p.hasOutdatedDatabase(known) && !p.isLiveCompetitor(known) {
			return &OldStoreError{Module: p.claim.Module, Known: known, StoreID: p.claim.StoreID}
		}
		return nil
	case p.isLiveCompetitor(known):
		return &TakenError{Module: p.claim.Module, Winner: known}
	default:
		return &OtherStoreError{Module: p.claim.Module, Known: known, StoreID: p.claim.StoreID}
	}
}

// hasOutdatedDatabase reports whether this node has an outdated copy of the module's database. Nodes write unique version IDs into the
// database and gossip the latest. A copy without that ID is outdated.
func (p *pendingModuleClaim) hasOutdatedDatabase(known Home) bool {
	return len(p.claim.Marks) > 0 && (known.Boot != p.home.Boot || known.isDatabaseHandedOver()) && !known.isUpToDateCopy(p.claim.Marks)
}

// updatePrecedence updates the record that this node will announce for the module, so that it outranks known, the cluster's current record.
// known can change while this node waits.
//
// A database that replaces another gets the current time as its priority (Epoch). It then also wins against databases that only
// unreachable nodes remember.
func (p *pendingModuleClaim) updatePrecedence(known Home, hasKnown bool) {
	switch {
	case hasKnown && known.StoreID == p.claim.StoreID:
		p.home.makeSuccessorOf(known)
	case p.claim.NewStore:
		p.home.Epoch, p.home.Turn = max(known.Epoch+1, uint32(time.Now().Unix())), 0
	}
	if p.home.Settled.IsZero() {
		p.home.Settled = time.Now().UTC().Truncate(time.Microsecond)
	}
}

// delayForCompetitors returns how long this node must wait for competing nodes before it begins to serve the module. The delay is zero if
// this node has no peers, or was itself the last to serve this database.
func (p *pendingModuleClaim) delayForCompetitors(known Home, hasKnown bool) time.Duration {
	if p.claimer.roster.peerCount() == 0 || hasKnown && known.StoreID == p.claim.StoreID && known.Node == p.home.Node {
		return 0
	}
	return claimDelay
}
