package cluster

import (
	"context"
	"time"
)

// Claim is a request to make this node the home of a module: the only node that serves the module, from a store on its own disk.
type Claim struct {
	Module string
	// StoreID identifies the module's database on this node. The id is saved in the database, so every copy has the same id.
	StoreID string
	// Settled is when any node first served the module from this store, as saved in the store. It is zero for a store that was never
	// served.
	Settled time.Time
	// Marks are the unique strings (Home.Mark) that nodes have written to this store so far. They show whether the store is an
	// outdated copy. If there are none, that check is skipped.
	Marks []string
	// NewStore makes this store replace the one that the cluster remembers. The data of the old store is no longer served.
	NewStore bool
	// Replaces selects which existing stores NewStore may replace. If it returns false for the cluster's current Home, NewStore is
	// ignored. If Replaces is nil, any store may be replaced.
	//
	// If Replaces is set and no peer has responded, the replacement is provisional: this node later yields to a node that was already
	// serving another store.
	Replaces func(Home) bool
	// Keep writes Home.Settled and Home.Mark to the module's store, so that earlier copies of the store can be recognized as outdated.
	// It is called before any peer learns that this node has taken the module. If Keep fails, ClaimHome returns its error. Keep may be
	// nil.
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

// CheckHome returns a *TakenError if another node has taken over a module that this node served from its own disk, and otherwise nil.
// Call it before each response that depends on the module's data. It normally only reads the clock. If the process was suspended or
// starved, CheckHome first exchanges state with the peers.
func (c *Cluster) CheckHome(module string) error {
	if err := c.ownHomes.takeoverError(module); err != nil {
		return err
	}
	if !c.homeGuard.stalls.hasStalled(time.Now()) {
		return nil
	}
	c.homeGuard.syncAfterStall()
	return c.ownHomes.takeoverError(module)
}

// Homes returns, for each module with data on a node's disk, which node has that data. The list is sorted by module, and includes
// nodes that are gone.
func (c *Cluster) Homes() []Home { return c.homes.list() }

// LostHomes returns one error for each module that another node has taken over from this node, sorted by module.
func (c *Cluster) LostHomes() []*TakenError { return c.ownHomes.takeoverErrors() }

// PrepareHandOver prepares a module's store for a hand-over to another node. It calls saveInStore to write a new unique string
// (Home.Mark) to the store. Release later gossips that string, so that earlier copies of the store are refused.
//
// PrepareHandOver notifies no peer, and is harmless if the module stays. Each call creates a new string. It does nothing if this node
// is not the module's home.
func (c *Cluster) PrepareHandOver(ctx context.Context, module string, saveInStore func(context.Context, Home) error) error {
	return c.ownHomes.prepareHandOver(ctx, module, saveInStore)
}

// Release gives up a module so that another node can take over its store, while this node keeps running. The store must be closed.
// Release directly notifies the node named nextNode, and waits up to 100 ms for its response.
//
// A node that then claims the store as PrepareHandOver left it becomes the module's home at once. If PrepareHandOver was not called,
// for example because the store could not be opened, any copy made since this node took the store is accepted. Release does nothing if
// this node is not the module's home.
func (c *Cluster) Release(ctx context.Context, module, nextNode string) {
	if !c.ownHomes.release(module) {
		return
	}
	var addrs []string
	for _, e := range c.roster.listPeers() {
		if e.node == nextNode {
			addrs = append(addrs, e.gossipAddr)
		}
	}
	c.announcer.pushState(ctx, addrs)
}

// Close gives up all modules that this node serves from its own disk. Call it after the last write, while the stores are still open.
// It calls saveInStore to write a final Home.Mark to each store, so that copies made while the node ran count as outdated. If
// saveInStore fails for a store, the previous value stays valid, and the returned error names the module.
func (c *Cluster) Close(ctx context.Context, saveInStore func(context.Context, Home) error) error {
	return c.ownHomes.closeAll(ctx, saveInStore)
}
