package cluster

import (
	"context"
	"slices"
	"time"
)

const (
	// patience is how long a home waits for a peer's answer, or for the one before it to go.
	patience = 15 * time.Second
	// echo is how long a claim must have been known to others without a better one before it counts.
	echo = time.Second
)

// claimer runs the protocol by which this node becomes the home of a module.
type claimer struct {
	*nodeEnv
	gossip     *gossip
	contact    *peerContact
	joiner     *joiner
	homeGossip *homeGossip
	homes      *homes
	ownHomes   *ownHomes
	files      *stateFiles
}

func (c *claimer) claim(ctx context.Context, claim Claim) (Home, error) {
	held, has := c.ownHomes.held(claim.Module)
	if has && !claim.NewStore && held.StoreID == claim.StoreID && slices.Contains(claim.Marks, held.Mark) {
		if claim.Keep != nil {
			if err := claim.Keep(ctx, held); err != nil {
				return Home{}, err
			}
		}
		return held, nil
	}
	own := c.roster.own()
	mine := Home{Module: claim.Module, StoreID: claim.StoreID, Mark: c.ownHomes.marks.tenure(claim.Module, own.boot), Node: own.node, Boot: own.boot, Addr: own.addr}
	if err := mine.check(); err != nil {
		return Home{}, err
	}
	if !claim.Settled.IsZero() {
		mine.Settled = claim.Settled.UTC().Truncate(time.Microsecond)
	}
	if err := c.awaitPeers(ctx, claim); err != nil {
		return Home{}, err
	}
	known, _, _, _ := c.homes.look(claim.Module)
	if claim.NewStore && claim.Replaces != nil && !c.contact.answered() || known.StoreID == claim.StoreID && known.isProvisional() {
		mine.Mark += provisional
	}
	s := settling{c: c, claim: claim, mine: mine}
	home, err := s.run(ctx)
	if err == nil && claim.Keep != nil {
		err = claim.Keep(ctx, home)
	}
	if err != nil {
		c.homes.withdraw(mine)
		return Home{}, err
	}
	c.ownHomes.add(home)
	c.changed.Send()
	if claim.NewStore { // the next start must know it as the one that counts
		err = c.files.writeHomes()
	}
	return home, err
}

// awaitPeers waits for what must be known before a claim: what others remember, and that this node's name is its own. With
// seeds it waits for one of them, without for the answers of those that were there before.
func (c *claimer) awaitPeers(ctx context.Context, claim Claim) error {
	known, has, _, _ := c.homes.look(claim.Module)
	proven := !claim.Settled.IsZero() || claim.NewStore || has && known.StoreID == claim.StoreID
	since := time.Now()
	return c.await(ctx, func() bool {
		switch {
		case c.contact.joined():
			return c.contact.answered() && c.roster.own().claimed
		case !c.joiner.tried():
			return false
		case proven:
			return c.joiner.outcome() == onlySelf || c.joiner.givenUp(since)
		case !c.p.seeded() || c.p.StartAlone:
			return true
		}
		c.lines.Warn("new store", "a module's data here is new, so the node waits for another node to say whether the cluster has data for it already",
			"module", claim.Module, "hint", "check --join; if this is the first node, start it with --start-alone")
		return false
	})
}

// settling is one claim on its way.
type settling struct {
	c     *claimer
	claim Claim
	mine  Home
	// since is when this claim came to stand first, zero while it does not.
	since time.Time
	// asked says that the others were asked since then whether the home before is back.
	asked bool
}

func (s *settling) run(ctx context.Context) (Home, error) {
	over := time.Now().Add(patience)
	for {
		changed := s.c.changed.Next()
		known, has, claim, claims := s.c.homes.look(s.claim.Module)
		if err := s.refused(known, has); err != nil {
			return Home{}, err
		}
		s.draw(known, has)
		var wait time.Duration
		switch {
		case has && s.inherits(known) && (!claims || !s.rival(claim) || claim.older(known) >= 0):
			return s.mine, nil
		case has && s.rival(known):
			s.since, s.asked = time.Time{}, false
			if wait = time.Until(over); wait <= 0 {
				return Home{}, &TakenError{Module: s.claim.Module, Winner: known}
			}
			s.c.lines.Info("home", "another node runs this module, waiting for it to stop", "module", known.Module, "node", known.Node, "addr", known.Addr)
		case claims && s.rival(claim) && claim.compare(s.mine) < 0:
			s.since, s.asked = time.Time{}, false
			if wait = time.Until(over); wait <= 0 {
				return Home{}, &TakenError{Module: s.claim.Module, Winner: claim}
			}
		default:
			if s.since.IsZero() {
				s.since = time.Now()
			}
			// A claim that is not known as the first one was lost on the way or took the place of a dead one: say it.
			s.c.homeGossip.declare(claimed{Home: s.mine, pending: true})
			if wait = time.Until(s.since.Add(s.delay(known, has))); wait <= 0 {
				if s.asked || !s.mayWake(known, has) {
					return s.mine, nil
				}
				s.c.gossip.exchange(s.c.gossip.others())
				s.asked = true
				continue
			}
		}
		if err := s.c.life.pause(ctx, changed, wait); err != nil {
			return Home{}, err
		}
	}
}

// mayWake reports whether the home before may be suspended on another node. When that wakes it asks the others, who know of this claim
// by then, and waits for what comes of it; so this node has to ask them too before the claim counts.
func (s *settling) mayWake(known Home, has bool) bool {
	return has && known.Node != s.mine.Node && !known.isClosed()
}

// inherits reports whether the claim brings the very store that the home before has released. That node has made sure that only one gets
// it, so the claim need not stand.
func (s *settling) inherits(known Home) bool {
	return known.isGiven() && !s.claim.NewStore && known.StoreID == s.claim.StoreID && known.markedIn(s.claim.Marks)
}

// rival reports whether a home belongs to another node that is in the cluster and has not released it.
func (s *settling) rival(h Home) bool {
	return h.Node != s.mine.Node && !h.isGiven() && s.c.roster.alive(h.Node, h.Boot)
}

// refused compares the store with the one that is remembered.
func (s *settling) refused(known Home, has bool) error {
	switch {
	case !has || s.claim.NewStore && (s.claim.Replaces == nil || s.claim.Replaces(known)):
		return nil
	case known.StoreID == s.claim.StoreID:
		if s.forked(known) && !s.rival(known) {
			return &OldStoreError{Module: s.claim.Module, Known: known, StoreID: s.claim.StoreID}
		}
		return nil
	case s.rival(known):
		return &TakenError{Module: s.claim.Module, Winner: known}
	default:
		return &OtherStoreError{Module: s.claim.Module, Known: known, StoreID: s.claim.StoreID}
	}
}

// forked reports whether the store got a mark that the one that was brought has not: it is a copy from before.
func (s *settling) forked(known Home) bool {
	return len(s.claim.Marks) > 0 && (known.Boot != s.mine.Boot || known.isGiven()) && !known.markedIn(s.claim.Marks)
}

// draw fills in what follows from what is remembered, which may grow while the claim waits. A store that is put in the place
// of another gets the time for an epoch, so that it wins against what others remember of whom this node knows nothing.
func (s *settling) draw(known Home, has bool) {
	switch {
	case has && known.StoreID == s.claim.StoreID:
		s.mine.succeed(known)
	case s.claim.NewStore:
		s.mine.Epoch, s.mine.Turn = max(known.Epoch+1, uint32(time.Now().Unix())), 0
	}
	if s.mine.Settled.IsZero() {
		s.mine.Settled = time.Now().UTC().Truncate(time.Microsecond)
	}
}

// delay is how long the claim must stand. Nobody else can claim where nobody is, nor the store that this node had before.
func (s *settling) delay(known Home, has bool) time.Duration {
	if s.c.roster.peers() == 0 || has && known.StoreID == s.claim.StoreID && known.Node == s.mine.Node {
		return 0
	}
	return echo
}
