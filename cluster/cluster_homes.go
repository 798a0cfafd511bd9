package cluster

import (
	"context"
	"time"
)

// Claim asks for this node to be the home of a module.
type Claim struct {
	Module string
	// StoreID is the id that the store carries.
	StoreID string
	// Settled is when the store first became a home, as it has kept it; zero if it never was one.
	Settled time.Time
	// Marks are those that the store has kept of the homes that it was; none if nobody kept any.
	Marks []string
	// NewStore replaces the store that the cluster remembers, whose data nobody sees any more.
	NewStore bool
	// Replaces limits NewStore to the homes for which it returns true; against any other the claim is an ordinary one. If no peer has
	// answered, the new home also yields later to a node that has been serving another store since before. Nil means no limit.
	Replaces func(Home) bool
	// Keep has the store keep the home's Settled and Mark. It is called before anybody is told that the home counts, so
	// that no copy of the store that was made before passes for this one. An error is Settle's. It may be nil.
	Keep func(context.Context, Home) error
}

// ClaimHome makes this node the home of a module and returns the home. It waits until ctx ends where it must: with seeds for
// a peer's answer (a store that was a home before, or is put in its place: 15 s, and not at all where the seeds lead only
// to this node; with Params.StartAlone only until all were asked once), and up to 15 s for a home on another node
// to go. It returns *TakenError when another node that is alive has the home, *OtherStoreError when the cluster remembers
// another store, and *OldStoreError when it remembers a run of this store that the one that was brought knows nothing of. A
// home that is lost later is reported by Fault.
//
// Once a claim was refused, or after an error, it may be made again. A node stays the home while it closes and reopens a store, so a
// claim for that store returns at once. So does one for a store that its home has released (Release).
func (c *Cluster) ClaimHome(ctx context.Context, claim Claim) (Home, error) {
	return c.claimer.claim(ctx, claim)
}

// CheckHome returns nil while this node is the home of a module, and a *TakenError once it knows that another one is. Whoever answers for
// the module asks before each answer. It is a look at the clock, unless this node has stood still: then it asks its peers first.
func (c *Cluster) CheckHome(module string) error {
	if c.ownHomes.anyLost.Load() {
		if err := c.ownHomes.lostError(module); err != nil {
			return err
		}
	}
	if !c.homeGuard.stalls.hasStalled(time.Now()) {
		return nil
	}
	c.homeGuard.catchUp()
	return c.ownHomes.lostError(module)
}

// Homes returns the homes that are known, by module, also those whose node is gone.
func (c *Cluster) Homes() []Home { return c.homes.list() }

// Lost returns the homes that this node was and is not any more, by module.
func (c *Cluster) Lost() []*TakenError { return c.ownHomes.allLost() }

// MarkGiven has the store of a module keep the mark with which Release will end this node's tenure, so that no earlier copy passes for
// the one that is handed over. It tells nobody, and does no harm if the module stays. Each call makes a new mark. It does nothing where
// this node is not the module's home.
func (c *Cluster) MarkGiven(ctx context.Context, module string, keep func(context.Context, Home) error) error {
	return c.ownHomes.markReleased(ctx, module, keep)
}

// Release ends this node's tenure as the home of a module whose store is closed, while the node goes on. It tells the node named to
// directly, and waits 100 ms at most for that. Whoever brings the store with the mark of MarkGiven then becomes the home at once. Without
// MarkGiven, as for a store that could not be opened, any copy from this tenure will do. Release does nothing where this node is not the
// module's home.
func (c *Cluster) Release(ctx context.Context, module, to string) {
	if !c.ownHomes.release(module) {
		return
	}
	var addrs []string
	for _, e := range c.roster.listPeers() {
		if e.node == to {
			addrs = append(addrs, e.gossipAddr)
		}
	}
	c.announcer.pushState(ctx, addrs)
}

// Close ends this node's part as the home of its modules, when nothing will be written any more and the stores are still
// open. Each store keeps a last mark, which a copy that was made while the node ran has not. A store that cannot keep it
// stays as it is, and is told in the error.
func (c *Cluster) Close(ctx context.Context, keep func(context.Context, Home) error) error {
	return c.ownHomes.closeAll(ctx, keep)
}
