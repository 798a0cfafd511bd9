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

// rejoinTimeout is how long a running node may take to find a node that is back. It tries every 8 to 12 seconds.
const rejoinTimeout = 15 * time.Second

// Restored keeps the stores that come from a backup from replacing newer data. The backup may be from before a module moved away, and only
// the other nodes can know that.
type Restored struct {
	DataDir string
	// Origins are those of the restored stores, by module.
	Origins map[string]topology.Origin
	// PeersMayRejoin says that the node has no seeds, but that nodes of its cluster may be running and looking for it.
	PeersMayRejoin bool
	Log            *slog.Logger
}

// Peers returns the gossip addresses of the nodes that the backups name.
func (r *Restored) Peers() (addrs []string) {
	for _, o := range r.Origins {
		addrs = append(addrs, o.Peers...)
	}
	return addrs
}

// awaitPeers gives running nodes the time to find this one, if it remembers nothing of the cluster. They may have joined after the backup.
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

// dropOutdatedOrigins removes the origins of stores that have been used or exchanged since their restore, or were copied to a database server.
func (r *Restored) dropOutdatedOrigins(stores []*storage.DB) {
	for _, d := range stores {
		if o, ok := r.Origins[d.Module()]; ok && (d.Shared() || !d.Placed() || o.StoreID != d.StoreID()) {
			delete(r.Origins, d.Module())
			topology.RemoveOrigin(r.DataDir, d.Module())
		}
	}
}

// replacesFunc returns the Replaces of a store's claim. It is nil unless that store was restored without being named. The module may get
// another store while the node runs, by a move.
func (r *Restored) replacesFunc(d *storage.DB) func(cluster.Home) bool {
	o, ok := r.Origins[d.Module()]
	if !ok || o.NamedByOperator || o.StoreID != d.StoreID() {
		return nil
	}
	return func(h cluster.Home) bool { return o.Replaces(h.Node) }
}

// RecordMoves records the moves that the backups did not know of, as if this node had given the modules away just now. Taken has the node
// that runs each refused module. It reports whether there were any moves: the node can then start without them. The stores must be closed.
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
