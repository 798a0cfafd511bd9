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

// Stores is what claims need of the modules.
type Stores interface {
	Stores() []*storage.DB
	ClaimHomes(ctx context.Context, agree func(context.Context, *storage.DB) error) error
}

// Claims makes a node the home of its modules' data, if the cluster agrees.
type Claims struct {
	// Node is the node's name.
	Node string
	// Placed are the modules that the node is to run.
	Placed  []string
	Cluster *cluster.Cluster
	Host    Stores
	Peers   admin.Peers
	Log     *slog.Logger
	// Restored are the stores that come from a backup and have not been used since.
	Restored *Restored
	// OnClaimed gets each store in a file that this node has become the home of, before its module starts. It may be nil.
	OnClaimed func(context.Context, *storage.DB)

	refused refusedStores
}

// RefusedModules are the modules that another node or other data of the cluster kept from starting here.
func (c *Claims) RefusedModules() []string { return c.refused.modules() }

// HomesElsewhere returns the node that runs each of the refused modules, if one does. Call it after Settle.
func (c *Claims) HomesElsewhere() map[string]string { return c.refused.homesElsewhere }

// ClaimHomes makes this node the home of its modules.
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

// ReleaseHomes marks the stores as closed in order, so that no copy that was made while this node ran is taken for them.
func (c *Claims) ReleaseHomes(ctx context.Context) error {
	stores := c.Host.Stores()
	err := c.Cluster.Close(ctx, func(ctx context.Context, h cluster.Home) error {
		at := slices.IndexFunc(stores, func(d *storage.DB) bool { return d.Module() == h.Module })
		if at < 0 {
			return errors.New("the node no longer has that store") // the cluster must not hear of a mark that nobody has kept
		}
		return stores[at].RecordHome(ctx, h.Settled, h.Mark)
	})
	if err != nil {
		c.Log.Info("could not mark the data as closed: a copy of it may be taken for the original", "err", err)
	}
	return nil
}
