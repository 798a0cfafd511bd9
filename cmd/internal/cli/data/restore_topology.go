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

// restoreMetadata is what a backup records besides the databases: the node's cluster, its peers, and where its other modules are. It
// is stored in the plan of a restore, so that an interrupted restore can finish without the backup.
type restoreMetadata struct {
	topology.Record
	// Follows lists the generations that the restored data continues. It is empty for a folder backup.
	Follows []archive.ID `json:"follows"`
	// Named is true if the operator selected the modules with --only.
	Named bool `json:"named,omitempty"`
}

// parseRestoreMetadata reads the metadata of the restore point c. If c is nil, it reads the manifest m of a folder backup instead.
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
	// The node may have died before it saved the record of a move, so add any missing record. Otherwise the node's old flags would
	// name a module whose data is not there.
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

// newRecordUpdater returns the last step of a restore, which writes the metadata into the data dir's records.
//
// With these records, the node's old flags start the right modules. The node's next backup generation also follows those of both the
// restored and the replaced data.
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

// writeMissingModules prints the modules that the node once had but the backup lacks, and where to find their data. c is nil for a
// folder backup.
func (metadata restoreMetadata) writeMissingModules(w io.Writer, c *archive.RestorePoint, m backup.Manifest) {
	for _, module := range metadata.OmittedModules(m.Modules()) {
		move, _ := metadata.Moves.LastOfModule(module)
		switch server := metadata.Stores[module].Server; {
		case c != nil && (slices.Contains(c.ArrivedLater, module) || slices.Contains(c.Generation.RemainingModules(), module) && move.State != moves.StateHandedOver):
			// writeRestorePoint has already printed this module, or --only excludes it.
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

// movedModuleAdvice returns a sentence on where to find the backup of a module that has moved to another node.
func movedModuleAdvice(c *archive.RestorePoint, module, to string) string {
	if c == nil {
		return "It needs a backup of that node"
	}
	if address := c.BackupAddress(to, module); address != "" {
		return "If that node is lost too, restore its backup: " + address
	}
	return "That node has NO backup of it at this address"
}

// writeClusterAdvice prints a warning if the data dir does not belong to the backup's cluster. A backup contains no certificates, so
// the other nodes would refuse the restored node.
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
