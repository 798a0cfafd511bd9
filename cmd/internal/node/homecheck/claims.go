package homecheck

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/topology"
	"holon/modules/storage"
)

// Stores is the part of *modules.Host that Claims uses.
type Stores interface {
	Stores() []*storage.DB
	ClaimHomes(ctx context.Context, agree func(context.Context, *storage.DB) error) error
}

// Claims makes this node the home of its modules on SQLite, if the cluster agrees. A module's home is the only node that may run it.
type Claims struct {
	// Node is the node's name.
	Node string
	// Placed are the modules that the node is configured to run.
	Placed  []string
	Cluster *cluster.Cluster
	Host    Stores
	Peers   admin.PeerClient
	Log     *slog.Logger
	// Restored describes the stores that were restored from a backup and have not been used since.
	Restored *Restored
	// OnClaimed is called with each SQLite store whose home this node has become, before the store's module starts. It may be nil.
	OnClaimed func(context.Context, *storage.DB)

	refused refusedStores
}

// RefusedModules returns the modules that may not start here, because another node runs them or the cluster has different data for
// them.
func (c *Claims) RefusedModules() []string { return c.refused.modules() }

// HomesElsewhere maps each refused module that runs on another node to that node. Call it only after ClaimHomes has returned.
func (c *Claims) HomesElsewhere() map[string]string { return c.refused.homesElsewhere }

// ClaimHomes checks each store against the peers' data, and makes this node the home of each SQLite store. If the cluster refuses
// modules, the error has advice that covers all of them.
func (c *Claims) ClaimHomes(ctx context.Context) error {
	c.Restored.dropOutdatedOrigins(c.Host.Stores())
	if err := c.Restored.awaitPeers(ctx, c.Cluster); err != nil {
		return err
	}
	return c.refused.addAdvice(c.Host.ClaimHomes(ctx, func(ctx context.Context, d *storage.DB) error {
		if err := c.checkSameDatabase(ctx, d); err != nil || d.Shared() {
			return err
		}
		tenure := d.Tenure()
		_, err := c.Cluster.ClaimHome(ctx, cluster.Claim{
			Module: d.Module(), StoreID: d.StoreID(), Settled: tenure.Since, Marks: tenure.Marks, NewStore: d.Placed(),
			Replaces: c.Restored.replacesFunc(d),
			Keep:     func(ctx context.Context, h cluster.Home) error { return d.RecordHome(ctx, h.Settled, h.Mark) },
		})
		if err == nil {
			topology.RemoveOrigin(c.Restored.DataDir, d.Module())
			d.SetOwnershipCheck(func(context.Context) error { return c.Cluster.CheckHome(d.Module()) })
			if c.OnClaimed != nil {
				c.OnClaimed(ctx, d)
			}
		}
		return c.refused.record(d.Module(), err)
	}), c.Placed)
}

// ReleaseHomes writes a new version ID into each SQLite store at an orderly stop. A copy that was made while the node ran lacks this
// ID, so the cluster recognizes it as outdated. A failure is only logged.
func (c *Claims) ReleaseHomes(ctx context.Context) error {
	stores := c.Host.Stores()
	err := c.Cluster.Close(ctx, func(ctx context.Context, h cluster.Home) error {
		at := slices.IndexFunc(stores, func(d *storage.DB) bool { return d.Module() == h.Module })
		if at < 0 {
			return errors.New("the node no longer has that store") // the error keeps the cluster from recording a version ID that no store has
		}
		return stores[at].RecordHome(ctx, h.Settled, h.Mark)
	})
	if err != nil {
		c.Log.Info("could not mark the data as closed: a copy of it may be taken for the original", "err", err)
	}
	return nil
}
