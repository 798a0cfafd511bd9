package cluster

import (
	"context"
	"slices"
	"time"
)

// Claim is a request to make this node the only node that serves a module, from a database on its own disk.
type Claim struct {
	Module string
	// StoreID identifies the module's database on this node. The id is saved in the database, so every copy has the same id.
	StoreID string
	// Settled is when any node first served the module from this database, as saved in the database. It is zero for a database that
	// was never used.
	Settled time.Time
	// Marks are the unique version IDs that nodes have written into this database so far. The database is an outdated copy if it lacks
	// the latest ID that the cluster remembers. If Marks is empty, that check is skipped.
	Marks []string
	// NewStore makes this node's database replace the database that the cluster last used for the module. The old data is no longer
	// served.
	NewStore bool
	// Replaces limits which database this node's new database may replace. It receives the cluster's record of the module's current
	// database. If it returns false, NewStore is ignored. A nil function allows any replacement.
	//
	// If Replaces is set and no peer has responded, the replacement is provisional. This node then yields if it later finds a node
	// that was already serving another database.
	Replaces func(Home) bool
	// Keep must write the new version ID (Home.Mark) and the time of first use (Home.Settled) into the module's database. They let the
	// cluster recognize outdated copies later. Keep is called before any peer learns that this node serves the module. If Keep fails,
	// ClaimHome returns its error. Keep may be nil.
	Keep func(context.Context, Home) error
}

// ClaimHome makes this node the only node that serves a module, from a database on its own disk. It returns the record that announces
// this to the cluster.
//
// A node with seeds first waits for the response of a peer, until ctx ends. If the database has been served before or replaces
// another, the node waits for 15 s at most, and not at all if the seeds lead only to itself. With Params.StartAlone it waits only
// until it has tried each seed once. If another node serves the module, ClaimHome waits up to 15 s for that node to stop.
//
// ClaimHome returns
//   - *TakenError if another live node serves the module,
//   - *OtherStoreError if the cluster remembers a different database for the module,
//   - *OldStoreError if this node has an outdated copy of the database.
//
// A failed call may be repeated. If another node takes the module over later, Fault reports that.
//
// A node keeps the module while it closes and reopens the database, so a second call for that database returns at once. So does a call
// for a database that its previous node has handed over (see Release).
func (c *Cluster) ClaimHome(ctx context.Context, claim Claim) (Home, error) {
	return c.claimer.claimHome(ctx, claim)
}

// CheckHome returns a *TakenError if another node has taken over a module that this node served from its own disk, and otherwise nil.
// Call it before each response that depends on the module's data. It normally only reads the clock. If the process was suspended or
// starved, CheckHome first exchanges state with the peers.
func (c *Cluster) CheckHome(module string) error {
	if err := c.served.takeoverError(module); err != nil {
		return err
	}
	if !c.takeovers.stalls.hasStalled(time.Now()) {
		return nil
	}
	c.takeovers.syncAfterStall()
	return c.served.takeoverError(module)
}

// Homes returns, for each module with data on a node's disk, which node has that data. The list is sorted by module, and includes
// nodes that are gone. It omits a module that now runs on PostgreSQL, because the module's data was copied there from its former home.
func (c *Cluster) Homes() []Home {
	view := c.View()
	return slices.DeleteFunc(c.homes.list(), func(h Home) bool { return view.runsOnPostgres(h.Module) })
}

// LostHomes returns one error for each module that another node has taken over from this node, sorted by module.
func (c *Cluster) LostHomes() []*TakenError { return c.served.takeoverErrors() }

// PrepareHandOver prepares a module's database for a move to another node. It calls saveInStore to write a new, unique version ID into
// the database. Release later gossips the ID, so that the cluster refuses earlier copies, which lack it.
//
// PrepareHandOver notifies no peer, and is harmless if the module stays. Each call creates a new ID. It does nothing if this node does
// not serve the module from its own disk.
func (c *Cluster) PrepareHandOver(ctx context.Context, module string, saveInStore func(context.Context, Home) error) error {
	return c.served.prepareHandOver(ctx, module, saveInStore)
}

// Release gives up a module so that another node can take over its database, while this node keeps running. The database must be
// closed. Release directly notifies the node named nextNode, and waits up to 100 ms for its response.
//
// A node that has the database as PrepareHandOver left it can then serve the module at once. PrepareHandOver may not have been called,
// for example because the database could not be opened. In that case the cluster accepts any copy made since this node began to serve
// the module. Release does nothing if this node does not serve the module from its own disk.
func (c *Cluster) Release(ctx context.Context, module, nextNode string) {
	if !c.served.releaseModule(module) {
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

// Close gives up all modules that this node serves from its own disk. Call it after the last write, while their databases are still
// open.
//
// Close calls saveInStore to write a new version ID into each database. Copies made while the node ran lack that ID, and so count as
// outdated. If saveInStore fails, the database's previous ID stays valid, and the returned error names the module.
func (c *Cluster) Close(ctx context.Context, saveInStore func(context.Context, Home) error) error {
	return c.served.closeAllModules(ctx, saveInStore)
}
