package homecheck

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/topology"
	"holon/modules/runtime/db/moduledb"
)

// StoreHost gives StoreClaimer access to the modules' databases. *kernel.Host implements it.
type StoreHost interface {
	Stores() []*moduledb.DB
	ClaimHomes(ctx context.Context, agree func(context.Context, *moduledb.DB) error) error
}

// StoreClaimer gets the cluster's permission for this node to run its modules on SQLite. Only one node may run such a module. That node is
// called the module's home.
type StoreClaimer struct {
	// Node is the node's name.
	Node string
	// Placed lists the modules that the node is configured to run.
	Placed  []string
	Cluster *cluster.Cluster
	Host    StoreHost
	Peers   admin.PeerClient
	Log     *slog.Logger
	// Restored describes the stores that were restored from a backup and have not been used since.
	Restored *RestoredStores
	// OnClaimed is called for each SQLite database that the cluster allows this node to use, before the database's module starts. It
	// may be nil.
	OnClaimed func(context.Context, *moduledb.DB)

	refused refusedStores
}

// RefusedModules returns the modules that may not start here, because another node runs them or the cluster has different data for
// them.
func (c *StoreClaimer) RefusedModules() []string { return c.refused.modules() }

// ModulesOnOtherNodes returns the modules that may not start here because another node runs them. Each value is that node's name. Call it
// only after ClaimDatabaseOwnership has returned.
func (c *StoreClaimer) ModulesOnOtherNodes() map[string]string { return c.refused.onOtherNodes }

// ClaimDatabaseOwnership gets the cluster's permission to use each module's database on this node. It checks that no peer has different data for
// the module. For SQLite, it also registers this node as the only one that runs the module.
//
// If the cluster refuses several modules, one error covers all of them.
func (c *StoreClaimer) ClaimDatabaseOwnership(ctx context.Context) error {
	c.Restored.dropOutdatedRestoreRecords(c.Host.Stores())
	if err := c.Restored.awaitPeers(ctx, c.Cluster); err != nil {
		return err
	}
	return c.refused.explainRefusals(c.Host.ClaimHomes(ctx, func(ctx context.Context, d *moduledb.DB) error {
		if err := c.checkSameDatabase(ctx, d); err != nil || d.Shared() {
			return err
		}
		tenure := d.Tenure()
		_, err := c.Cluster.ClaimHome(ctx, cluster.Claim{
			Module: d.Module(), StoreID: d.StoreID(), Settled: tenure.Since, Marks: tenure.Marks, NewStore: d.Placed(),
			Replaces: c.Restored.newDataOverwriteCheck(d),
			Keep:     func(ctx context.Context, h cluster.Home) error { return d.RecordHome(ctx, h.Settled, h.Mark) },
		})
		if err == nil {
			topology.RemoveOrigin(c.Restored.DataDir, d.Module())
			d.SetOwnershipCheck(func(context.Context) error { return c.Cluster.CheckHome(d.Module()) })
			if c.OnClaimed != nil {
				c.OnClaimed(ctx, d)
			}
		}
		return c.refused.recordIfRefused(d.Module(), err)
	}), c.Placed)
}

// MarkDatabasesClosed marks each SQLite database as cleanly closed when the node stops, by writing a new version ID into it. A copy that was
// made while the node ran lacks this ID, so the cluster can reject the copy as outdated. A failure is only logged.
func (c *StoreClaimer) MarkDatabasesClosed(ctx context.Context) error {
	stores := c.Host.Stores()
	err := c.Cluster.Close(ctx, func(ctx context.Context, h cluster.Home) error {
		at := slices.IndexFunc(stores, func(d *moduledb.DB) bool { return d.Module() == h.Module })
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
