package cluster

import (
	"context"
	"time"
)

// Claim is a request to make this node the home of a module.
type Claim struct {
	Module string
	// StoreID is the id that is saved in the store.
	StoreID string
	// Settled is when the store first became a home, as saved in the store. It is zero if the store has never been a home.
	Settled time.Time
	// Marks are the values of Home.Mark that the store has saved so far. If there are none, the store is not checked for being an old
	// copy.
	Marks []string
	// NewStore makes this store replace the one that the cluster remembers. The data of the old store is no longer served.
	NewStore bool
	// Replaces limits NewStore to the homes for which it returns true. Against any other home, the claim is treated as if NewStore
	// were false. If Replaces is set and no peer has responded, the new home is provisional: it later yields to a node that was
	// already serving another store. If Replaces is nil, NewStore applies to every home.
	Replaces func(Home) bool
	// Keep saves the home's Settled and Mark in the store. It is called before any peer learns that the claim has succeeded, so that
	// no earlier copy of the store can pass for this one. If Keep fails, ClaimHome returns its error. Keep may be nil.
	Keep func(context.Context, Home) error
}

// ClaimHome makes this node the home of a module, and returns that home.
//
// A node with seeds first waits for the response of a peer, until ctx ends. If the store has been a home before or replaces another,
// the node waits for 15 s at most, and not at all if the seeds lead only to itself. With Params.StartAlone it waits only until it has
// tried each seed once. If another node is the home, ClaimHome waits up to 15 s for that node to stop.
//
// ClaimHome returns
//   - *TakenError if another live node is the home,
//   - *OtherStoreError if the cluster remembers a different store for the module,
//   - *OldStoreError if the store is an old copy of the one that the cluster remembers.
//
// A failed claim may be repeated. If the home is lost later, Fault reports that.
//
// A node remains the home while it closes and reopens a store, so a second claim for that store returns at once. So does a claim for a
// store that its previous home has released (see Release).
func (c *Cluster) ClaimHome(ctx context.Context, claim Claim) (Home, error) {
	return c.claimer.claimHome(ctx, claim)
}

// CheckHome returns a *TakenError if this node has lost the home of a module to another node, and otherwise nil. Call it before each
// response that depends on the module's data. It normally only reads the clock. If the process has stalled, CheckHome first exchanges
// state with the peers.
func (c *Cluster) CheckHome(module string) error {
	if err := c.ownHomes.lostError(module); err != nil {
		return err
	}
	if !c.homeGuard.stalls.hasStalled(time.Now()) {
		return nil
	}
	c.homeGuard.catchUp()
	return c.ownHomes.lostError(module)
}

// Homes returns all known homes, sorted by module. This includes homes whose node is gone.
func (c *Cluster) Homes() []Home { return c.homes.list() }

// Lost returns one error for each home that this node has lost to another node, sorted by module.
func (c *Cluster) Lost() []*TakenError { return c.ownHomes.allLost() }

// MarkGiven prepares the hand-over of a module's store. It calls keep to save a new mark in the store, and Release later declares that
// mark, so that no earlier copy can pass for the store that is handed over. MarkGiven notifies no peer, and is harmless if the module
// stays. Each call creates a new mark. It does nothing if this node is not the module's home.
func (c *Cluster) MarkGiven(ctx context.Context, module string, keep func(context.Context, Home) error) error {
	return c.ownHomes.saveReleaseMark(ctx, module, keep)
}

// Release ends this node's tenure as the home of a module, while the node keeps running. The module's store must be closed. Release
// directly notifies the module's next node, whose name is in the parameter to, and waits up to 100 ms for its response.
//
// A node that then claims the store with the mark from MarkGiven becomes the home at once. If MarkGiven was not called, for example
// because the store could not be opened, any copy from this tenure is accepted. Release does nothing if this node is not the module's
// home.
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

// Close ends this node's tenure as the home of all its modules. Call it after the last write, while the stores are still open. It
// calls keep to save a final mark in each store, which copies made while the node ran will lack. If keep fails for a store, that home
// keeps its previous mark, and the returned error names the module.
func (c *Cluster) Close(ctx context.Context, keep func(context.Context, Home) error) error {
	return c.ownHomes.closeAll(ctx, keep)
}
