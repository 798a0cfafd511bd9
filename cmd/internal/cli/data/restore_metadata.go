package data

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/topology"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/datadir/moves"
	"holon/modules/runtime/backup"
	"holon/transport/runtime/peers/trust"
)

// restoreMetadata is the information in a backup besides the databases: the node's cluster, its peers, and where its other modules
// run. A restore saves it on disk, so that it can finish after a crash without reading the backup again.
type restoreMetadata struct {
	topology.Snapshot
	// Follows identifies the generations of a continuous backup that the restored data takes over, so that they expire. It is empty
	// without --original-is-gone.
	Follows []archive.ID `json:"follows"`
	// Named is true if the operator selected the modules with --only.
	Named bool `json:"named,omitempty"`
}

// parseRestoreMetadata reads a backup's information about its node and cluster. The source is the restore point of a continuous
// backup, or the manifest m if point is nil.
func parseRestoreMetadata(point *archive.RestorePoint, m backup.Manifest) (metadata restoreMetadata, err error) {
	if point == nil {
		if metadata.Snapshot, err = topology.Parse(m.Topology); m.Node != "" {
			metadata.Nodes = append(metadata.Nodes, m.Node)
		}
		return metadata, err
	}
	if metadata.Snapshot, err = topology.Parse(point.Topology()); err == nil && len(point.ModuleMovesJSON()) > 0 {
		metadata.Moves = nil
		err = json.Unmarshal(point.ModuleMovesJSON(), &metadata.Moves)
	}
	if err != nil {
		return metadata, err
	}
	node := moves.Node{Name: point.Node()}
	metadata.Cluster = point.Generation.Cluster
	metadata.Nodes = append(metadata.Nodes, node.Name, point.Generation.ID.Node())
	for module, id := range point.StoreIDs() {
		metadata.Stores[module] = cmp.Or(metadata.Stores[module], topology.Store{ID: id})
	}
	// Make sure that each module which moved to another node has a record of that move. The node may have crashed before saving the
	// record. Without it, the node would try to start a module whose data is gone.
	for _, module := range slices.Sorted(maps.Keys(point.Departures)) {
		if last, ok := metadata.Moves.LastOfModule(module); !ok || last.State != moves.StateHandedOver {
			metadata.Moves = append(slices.DeleteFunc(metadata.Moves, func(r moves.Record) bool { return r.Module == module }), moves.Record{
				ID: "restore-" + point.Generation.ID.Name() + "-" + module, Module: module, From: node.Name, To: point.Departures[module].To, RecordedAt: point.Departures[module].At,
				StoreID: point.Generation.Stores[module], Kind: moves.KindCopy, State: moves.StateHandedOver, Confirmed: true, Node: node,
			})
		}
	}
	return metadata, nil
}

// newRestoreMetadataWriter returns the last step of a restore: a function that writes the backup's [restoreMetadata], given as JSON, into the
// data dir. With that information, the node starts the right modules even if its flags are unchanged.
//
// The function also records the generations that the node's continuous backup continues: those of the replaced data, and any that the
// restore takes over.
func newRestoreMetadataWriter(dataDir, release string) func(backup.RestoreResult, json.RawMessage) error {
	return func(done backup.RestoreResult, raw json.RawMessage) error {
		var metadata restoreMetadata
		if len(raw) > 0 {
			if err := json.Unmarshal(raw, &metadata); err != nil {
				return fmt.Errorf("cannot read the plan of the restore: %w", err)
			}
		}
		var restored []string
		for _, s := range done.Stores {
			restored = append(restored, s.Module)
			origin := topology.RestoreOrigin{StoreID: s.StoreID, TakenAt: done.Manifest.TakenAt, Nodes: metadata.Nodes, Peers: metadata.Peers, NamedByOperator: metadata.Named}
			if err := origin.Write(dataDir, s.Module); err != nil {
				return err
			}
			before, _ := archive.ReadModuleState(dataDir, s.Module) // a damaged record is overwritten
			record := archive.ModuleState{StoreID: s.StoreID, Follows: archive.Predecessors(before, archive.ModuleState{Follows: metadata.Follows}), Unfinished: before.Unfinished}
			if len(record.Follows) == 0 {
				continue
			}
			if err := archive.WriteModuleState(dataDir, s.Module, record); err != nil {
				return err
			}
		}
		return metadata.Restore(dataDir, release, restored)
	}
}

// writeMissingModules lists the modules that the node once ran but the backup lacks, and says where to find their data. Only a
// continuous backup has a restore point.
func (metadata restoreMetadata) writeMissingModules(w io.Writer, point *archive.RestorePoint, m backup.Manifest) {
	for _, module := range metadata.ModulesNotIn(m.Modules()) {
		move, _ := metadata.Moves.LastOfModule(module)
		switch server := metadata.Stores[module].Server; {
		case point != nil && (slices.Contains(point.ArrivedLater, module) || slices.Contains(point.Generation.ModulesStillOnNode(), module) && move.State != moves.StateHandedOver):
			// Print nothing: either writeRestorePoint has already mentioned this module, or --only excludes it.
		case slices.ContainsFunc(m.Modules(), func(other string) bool { return metadata.Stores[other] == metadata.Stores[module] }):
			// The module was renamed, and the backup has its data under the other name.
		case server != "":
			fmt.Fprintf(w, "not in the backup: %s, whose data is on the database server at %s\n", module, server)
		case move.State == moves.StateHandedOver:
			fmt.Fprintf(w, "not in the backup: %s, which has moved to node %s. %s\n", module, move.To, movedModuleAdvice(point, module, move.To))
		default:
			fmt.Fprintf(w, "not in the backup: %[1]s. A restored node refuses to start it empty. If no other node has it, take it from another backup "+
				"or an earlier generation with holon restore --only %[1]s\n", module)
		}
	}
}

// movedModuleAdvice returns a sentence on where to find the backup of a module that has moved to another node.
func movedModuleAdvice(point *archive.RestorePoint, module, newNode string) string {
	if point == nil {
		return "It needs a backup of that node"
	}
	if address := point.BackupAddress(newNode, module); address != "" {
		return "If that node is lost too, restore its backup: " + address
	}
	return "That node has NO backup of it at this address"
}

// writeClusterMismatchWarning prints a warning if the backup was made in another cluster than the one that the data dir belongs to. A backup
// contains no certificates, so the backup's cluster would refuse the restored node.
func (metadata restoreMetadata) writeClusterMismatchWarning(w io.Writer, dataDir string) {
	id, err := datadir.ClusterIDFile{DataDir: dataDir}.Get()
	if err != nil || metadata.Cluster == "" || metadata.Cluster == trust.SecretCluster || metadata.Cluster == id {
		return
	}
	fmt.Fprintf(w, "\nThe backup's node was in cluster %s, but data dir %s belongs to %s.\n", metadata.Cluster, dataDir, cmp.Or(id, "none"))
	fmt.Fprintln(w, "If it was the only node, or had joined over loopback without a join token, start it with the name and the flags that it had.\n"+
		"Otherwise do not start it yet: the nodes that still run would refuse it. The first node needs the copy of the\n"+
		"authority key, and any other a new join token or its bundle. See \"Restore a node of a cluster\" in docs/backups.md.")
}
