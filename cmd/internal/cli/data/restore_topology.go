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
	"holon/modules/storage/backup"
	"holon/transport/trust"
)

// restoreMetadata is what a backup brings back beside the databases. It is part of the plan of a restore, so the command that finishes an
// interrupted one needs no access to the backup.
type restoreMetadata struct {
	topology.Record
	// Follows is empty for the folder of holon backup.
	Follows []archive.ID `json:"follows"`
	// Named says that the operator has named the modules with --only.
	Named bool `json:"named,omitempty"`
}

// parseRestoreMetadata reads a backup of either kind. c is nil for the folder of holon backup, and m is used only then.
func parseRestoreMetadata(c *archive.RestorePoint, m backup.Manifest) (metadata restoreMetadata, err error) {
	if c == nil {
		if metadata.Record, err = topology.Parse(m.Topology); m.Node != "" {
			metadata.Nodes = append(metadata.Nodes, m.Node)
		}
		return metadata, err
	}
	if metadata.Record, err = topology.Parse(c.Topology()); err == nil && len(c.Moves()) > 0 {
		metadata.Moves = nil
		err = json.Unmarshal(c.Moves(), &metadata.Moves)
	}
	if err != nil {
		return metadata, err
	}
	node := moves.Node{Name: c.Node()}
	metadata.Cluster, metadata.Follows, metadata.Nodes = c.Generation.Cluster, c.Predecessors(), append(metadata.Nodes, node.Name, c.Generation.ID.Node())
	for module, id := range c.StoreIDs() {
		metadata.Stores[module] = cmp.Or(metadata.Stores[module], topology.Store{ID: id})
	}
	// The node may have died before it had saved the record of a move. Without one, its old flags would name a module that it lacks.
	for _, module := range slices.Sorted(maps.Keys(c.Departures)) {
		if last, ok := metadata.Moves.LastOfModule(module); !ok || last.State != moves.StateHandedOver {
			metadata.Moves = append(slices.DeleteFunc(metadata.Moves, func(r moves.Record) bool { return r.Module == module }), moves.Record{
				ID: "restore-" + c.Generation.ID.Name() + "-" + module, Module: module, From: node.Name, To: c.Departures[module].To, RecordedAt: c.Departures[module].At,
				StoreID: c.Generation.Stores[module], Kind: moves.KindCopy, State: moves.StateHandedOver, Confirmed: true, Node: node,
			})
		}
	}
	return metadata, nil
}

// newRecordUpdater returns the last step of a restore of either kind. The node's next generation then follows those of the restored
// and of the replaced data, and its old flags run the right modules.
func newRecordUpdater(dataDir, release string) func(backup.RestoreResult, json.RawMessage) error {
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
			origin := topology.Origin{StoreID: s.StoreID, TakenAt: done.Manifest.TakenAt, Nodes: metadata.Nodes, Peers: metadata.Peers, NamedByOperator: metadata.Named}
			if err := origin.Write(dataDir, s.Module); err != nil {
				return err
			}
			before, _ := archive.ReadModuleState(dataDir, s.Module) // a damaged note is replaced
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

// writeMissingModules names the modules that the node once had and that a backup of either kind lacks, and says where to find their data.
func (metadata restoreMetadata) writeMissingModules(w io.Writer, c *archive.RestorePoint, m backup.Manifest) {
	for _, module := range metadata.OmittedModules(m.Modules()) {
		move, _ := metadata.Moves.LastOfModule(module)
		switch server := metadata.Stores[module].Server; {
		case c != nil && (slices.Contains(c.ArrivedLater, module) || slices.Contains(c.Generation.RemainingModules(), module) && move.State != moves.StateHandedOver):
			// writeChoice has named it, or --only has left it out
		case server != "":
			fmt.Fprintf(w, "not in the backup: %s, whose data is on the database server at %s\n", module, server)
		case move.State == moves.StateHandedOver:
			fmt.Fprintf(w, "not in the backup: %s, which has moved to node %s. %s\n", module, move.To, movedModuleAdvice(c, module, move.To))
		default:
			fmt.Fprintf(w, "not in the backup: %[1]s. A restored node refuses to start it empty. If no other node has it, take it from another backup "+
				"or an earlier generation with holon restore --only %[1]s\n", module)
		}
	}
}

// movedModuleAdvice says what is known of the backup of the node that a module has moved to.
func movedModuleAdvice(c *archive.RestorePoint, module, to string) string {
	if c == nil {
		return "It needs a backup of that node"
	}
	if address := c.BackupAddress(to, module); address != "" {
		return "If that node is lost too, restore its backup: " + address
	}
	return "That node has NO backup of it at this address"
}

// writeClusterAdvice warns that the restored node would not be in its cluster. A backup has no certificates.
func (metadata restoreMetadata) writeClusterAdvice(w io.Writer, dataDir string) {
	id, err := datadir.ClusterIDFile{DataDir: dataDir}.Get()
	if err != nil || metadata.Cluster == "" || metadata.Cluster == trust.SecretCluster || metadata.Cluster == id {
		return
	}
	fmt.Fprintf(w, "\nThe backup's node was in cluster %s, but data dir %s belongs to %s.\n", metadata.Cluster, dataDir, cmp.Or(id, "none"))
	fmt.Fprintln(w, "If it was the only node, or had joined over loopback without a token, start it with the name and the flags that it had.\n"+
		"Otherwise do not start it yet: the nodes that still run would refuse it. The first node needs the copy of the\n"+
		"cluster's key, and any other a new token or its bundle. See \"Bring a lost node back\" in the manual of the continuous backup.")
}
