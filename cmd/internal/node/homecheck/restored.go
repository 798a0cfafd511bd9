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
	"holon/modules/runtime/db/moduledb"
)

// rejoinTimeout is how long running nodes may take to find a node that has come back. They try to reach a lost peer every 8 to 12
// seconds.
const rejoinTimeout = 15 * time.Second

// RestoredStores prevents a database that was restored from a backup from replacing newer data in the cluster. The module may have moved to
// another node after the backup, and only the other nodes have a record of that move.
type RestoredStores struct {
	DataDir string
	// Origins describes the backup that each restored store comes from, by module.
	Origins map[string]topology.RestoreOrigin
	// PeersMayRejoin is true if other nodes may be trying to reconnect to this node. That is the case if it belongs to a cluster, but
	// was started without --join and without --start-alone.
	PeersMayRejoin bool
	Log            *slog.Logger
}

// PeerAddrsFromBackups returns the gossip addresses of the other nodes, as the backups recorded them.
func (r *RestoredStores) PeerAddrsFromBackups() (addrs []string) {
	for _, o := range r.Origins {
		addrs = append(addrs, o.Peers...)
	}
	return addrs
}

// awaitPeers waits up to rejoinTimeout for other nodes to connect, before this node serves data that was restored from a backup. Those
// nodes may have newer data. Trying the addresses in the backup is not enough, because nodes may have joined since.
//
// There is no wait in these cases:
//   - No database was restored.
//   - No peer is expected to reconnect (PeersMayRejoin is false).
//   - The node already has a record of which nodes own the SQLite databases.
func (r *RestoredStores) awaitPeers(ctx context.Context, members *cluster.Cluster) error {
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

// dropOutdatedRestoreRecords deletes the records that wrongly mark a database as just restored from a backup. A record is outdated
// once its database has been used, replaced or copied to PostgreSQL.
func (r *RestoredStores) dropOutdatedRestoreRecords(stores []*moduledb.DB) {
	for _, d := range stores {
		if o, ok := r.Origins[d.Module()]; ok && (d.Shared() || !d.Placed() || o.StoreID != d.StoreID()) {
			delete(r.Origins, d.Module())
			topology.RemoveOrigin(r.DataDir, d.Module())
		}
	}
}

// newDataOverwriteCheck returns the check that decides whether a database restored from a backup may replace another node's data. The result
// is for cluster.Claim.Replaces, where nil allows any replacement.
//
// The result is nil if the operator named the module in `holon restore --only`. It is also nil if d is not the restored database. The
// databases' IDs are compared, because a move can give the module a different database while the node runs.
func (r *RestoredStores) newDataOverwriteCheck(d *moduledb.DB) func(cluster.Home) bool {
	o, ok := r.Origins[d.Module()]
	if !ok || o.NamedByOperator || o.StoreID != d.StoreID() {
		return nil
	}
	return func(h cluster.Home) bool { return o.ShouldReplaceDataOnNode(h.Node) }
}

// RecordMovesSinceBackup keeps the node's next start from running a restored module that has moved to another node since the backup.
// It adds the missing move to the on-disk journal of moves. found is true if there was such a module.
//
// nodeByModule maps each module that may not start here to the node that runs it. The node's databases must be closed.
func (r *RestoredStores) RecordMovesSinceBackup(journal *moves.Journal, self string, nodeByModule map[string]string) (found bool, err error) {
	for _, module := range slices.Sorted(maps.Keys(r.Origins)) {
		o, to := r.Origins[module], nodeByModule[module]
		if to == "" || o.NamedByOperator || o.ShouldReplaceDataOnNode(to) {
			continue
		}
		found = true
		move := moves.Record{ID: rand.Text(), Module: module, From: self, To: to, StoreID: o.StoreID, Kind: moves.KindCopy, Confirmed: true}
		if err := journal.HandOverRestoredStore(move, o.TakenAt); err != nil {
			return false, err
		}
		topology.RemoveOrigin(r.DataDir, module)
		r.Log.Warn("another node runs a restored module, so the restored data is set aside and not used", "module", module, "node", to,
			"backup_of", o.TakenAt, "hint", "to use the backup instead, and lose what node "+to+" has: stop that node, and restore with --only "+module)
	}
	return found, nil
}
