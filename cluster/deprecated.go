package cluster

import "context"

// Deprecated: Use [Cluster.AwaitMembers].
//
//go:fix inline
func (c *Cluster) Meet(ctx context.Context) error { return c.AwaitMembers(ctx) }

// Deprecated: Use [Cluster.JoinAttempted].
//
//go:fix inline
func (c *Cluster) Tried() bool { return c.JoinAttempted() }

// Deprecated: Use [Cluster.UncertifiedNodes].
//
//go:fix inline
func (c *Cluster) Unproved() []string { return c.UncertifiedNodes() }

// Deprecated: Use [Cluster.PushState].
//
//go:fix inline
func (c *Cluster) Spread(ctx context.Context) { c.PushState(ctx) }

// Deprecated: Use [Cluster.ClaimHome].
//
//go:fix inline
func (c *Cluster) Settle(ctx context.Context, claim Claim) (Home, error) {
	return c.ClaimHome(ctx, claim)
}

// Deprecated: Use [Cluster.CheckHome].
//
//go:fix inline
func (c *Cluster) Holds(module string) error { return c.CheckHome(module) }

// Deprecated: Use [Cluster.HasSeeds].
//
//go:fix inline
func (c *Cluster) Seeded() bool { return c.HasSeeds() }

// Deprecated: Use [Cluster.LostPeerAddrs].
//
//go:fix inline
func (c *Cluster) Missing() []string { return c.LostPeerAddrs() }

// Deprecated: Use [Cluster.LostHomes].
//
//go:fix inline
func (c *Cluster) Lost() []*TakenError { return c.LostHomes() }

// Deprecated: Use [Cluster.PrepareHandOver].
//
//go:fix inline
func (c *Cluster) MarkGiven(ctx context.Context, module string, saveInStore func(context.Context, Home) error) error {
	return c.PrepareHandOver(ctx, module, saveInStore)
}

// Deprecated: Use [DuplicateNodeError].
//
//go:fix inline
type DoubleError = DuplicateNodeError

// Deprecated: Use [ClusterIDConflictError].
//
//go:fix inline
type ForeignError = ClusterIDConflictError
