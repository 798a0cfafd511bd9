package homecheck

import (
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"slices"
	"time"

	"holon/cluster"
	"holon/cmd/internal/backup/topology"
	"holon/cmd/internal/datadir/moves"
	"holon/modules/storage"
)

// rejoinTimeout is how long running nodes may take to find a node that has come back. They try to reach a lost peer every 8 to 12
// seconds.
const rejoinTimeout = 15 * time.Second

// Restored keeps stores that were restored from a backup from replacing newer data. A module may have moved to another node after the
// backup, and only the other nodes have a record of that.
type Restored struct {
	DataDir string
	// Origins describes the backup that each restored store comes from, by module.
	Origins map[string]topology.Origin
	// PeersMayRejoin is true if the node has no seeds but belongs to a cluster, whose running nodes may be trying to reach it.
	PeersMayRejoin bool
	Log            *slog.Logger
}

// Peers returns the gossip addresses of the other nodes, as the backups recorded them.
func (r *Restored) Peers() (addrs []string) {
	for _, o := range r.Origins {
		addrs = append(addrs, o.Peers...)
	}
	return addrs
}

// awaitPeers waits up to rejoinTimeout for a running node to reach this one. It waits only if the node has restored stores, no seeds,
// and no record of the cluster's homes. The addresses in the backup are not enough, because nodes may have joined since.
func (r *Restored) awaitPeers(ctx context.Context, members *cluster.Cluster) error {
	if len(r.Origins) == 0 || !r.PeersMayRejoin || len(members.Homes()) > 0 {
		return nil
	}
	r.Log.Info("waiting for other nodes before serving restored data, because they may have newer data", "at_most", rejoinTimeout.String(),
		"hint", "--join names a running node; if none runs, --start-alone skips the wait")
	views, stop := members.Watch()
	defer stop()
	for timeout := time.After(rejoinTimeout); !members.Joined(); {
		select {
		case <-views:
		case <-timeout:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// dropOutdatedOrigins removes the origins that no longer apply. That is the case if the store has been used or replaced since its
// restore, or was copied to PostgreSQL.
func (r *Restored) dropOutdatedOrigins(stores []*storage.DB) {
	for _, d := range stores {
		if o, ok := r.Origins[d.Module()]; ok && (d.Shared() || !d.Placed() || o.StoreID != d.StoreID()) {
			delete(r.Origins, d.Module())
			topology.RemoveOrigin(r.DataDir, d.Module())
		}
	}
}

// replacesFunc returns the function for cluster.Claim.Replaces, which limits whose data a restored store may replace.
//
// It returns nil, which means no limit, if the store was not restored or the operator named its module with --only. It compares the
// store's ID, because a move can give the module another store while the node runs.
func (r *Restored) replacesFunc(d *storage.DB) func(cluster.Home) bool {
	o, ok := r.Origins[d.Module()]
	if !ok || o.NamedByOperator || o.StoreID != d.StoreID() {
		return nil
	}
	return func(h cluster.Home) bool { return o.Replaces(h.Node) }
}

// RecordMoves records the moves that happened after the backups, as if this node had just handed the modules over. taken maps each
// refused module to the node that runs it.
//
// found is true if there was such a move. The node can then start without these modules. The stores must be closed.
func (r *Restored) RecordMoves(journal *moves.Journal, self string, taken map[string]string) (found bool, err error) {
	for _, module := range slices.Sorted(maps.Keys(r.Origins)) {
		o, to := r.Origins[module], taken[module]
		if to == "" || o.NamedByOperator || o.Replaces(to) {
			continue
		}
		found = true
		move := moves.Record{ID: rand.Text(), Module: module, From: self, To: to, StoreID: o.StoreID, Kind: moves.KindCopy, Confirmed: true}
		if err := journal.HandOverRestored(move, o.TakenAt); err != nil {
			return false, err
		}
		topology.RemoveOrigin(r.DataDir, module)
		r.Log.Warn("another node runs a restored module, so the restored data is set aside and not used", "module", module, "node", to,
			"backup_of", o.TakenAt, "hint", "to use the backup instead, and lose what node "+to+" has: stop that node, and restore with --only "+module)
	}
	return found, nil
}
