package topology

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/datadir/moves"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/store"
)

// Snapshot describes the cluster at the time of a backup: its nodes, their addresses, and the modules' databases and moves. It holds
// only what the backed-up data dir had stored.
type Snapshot struct {
	// Cluster is the ID of the data dir's cluster. It may be empty if the cluster uses a shared secret.
	Cluster string `json:"cluster,omitempty"`
	// Nodes are the names of the nodes that have used the data dir.
	Nodes []string `json:"nodes,omitempty"`
	// Peers are the gossip addresses of other nodes.
	Peers []string      `json:"peers,omitempty"`
	Moves moves.Records `json:"moves,omitempty"`
	// Stores has every module whose data is or once was in the data dir, including modules that are not in the backup.
	Stores map[string]Store `json:"stores,omitempty"`
}

// Store identifies a module's data.
type Store struct {
	ID string `json:"id"`
	// Server is the PostgreSQL server that holds the data. It is empty for SQLite.
	Server string `json:"server,omitempty"`
}

// CaptureSnapshot describes the cluster of a data dir for a backup, and returns that Snapshot as JSON. A running node passes its
// current peers, because it saves them to disk only after a delay.
//
// Unreadable files are skipped, with a warning if they record stores or moves, because a backup with an incomplete description is
// better than no backup.
func CaptureSnapshot(dataDir string, log *slog.Logger, peers ...string) json.RawMessage {
	r := Snapshot{Nodes: nodeNames(dataDir), Stores: map[string]Store{}}
	r.Cluster, _ = datadir.ClusterIDFile{DataDir: dataDir}.Get() // the ID is only used for advice after a restore
	for _, node := range r.Nodes {
		saved, _ := cluster.LastPeers(filepath.Join(dataDir, admin.NodesDir, node)) // peers only help the restored node to join sooner
		peers = append(peers, saved...)
	}
	r.Peers = slices.Compact(slices.Sorted(slices.Values(peers)))
	files, err := os.ReadDir(dataDir)
	for _, f := range files {
		if module, isStoreRecord := strings.CutSuffix(f.Name(), store.RecordFileOf("")); isStoreRecord && store.IsModule(module) {
			id, server, recordErr := moduledb.RecordedStore(dataDir, module)
			if err = errors.Join(err, recordErr); id != "" {
				r.Stores[module] = Store{ID: id, Server: server}
			}
		}
	}
	var movesErr error
	if r.Moves, movesErr = moves.Read(dataDir); err != nil || movesErr != nil {
		log.Warn("cannot read all records in the data dir, so the backup's list of omitted modules may be incomplete", "err", errors.Join(err, movesErr))
	}
	text, _ := json.Marshal(r) // cannot fail for these field types
	return text
}

func nodeNames(dataDir string) (names []string) {
	entries, _ := os.ReadDir(filepath.Join(dataDir, admin.NodesDir)) // a missing folder means that there are no nodes
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// Parse decodes and validates the description of the cluster that is stored in a backup. Empty text yields an empty Snapshot.
func Parse(text json.RawMessage) (Snapshot, error) {
	r := Snapshot{Stores: map[string]Store{}}
	if len(text) == 0 {
		return r, nil
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return Snapshot{}, err
	}
	for module, s := range r.Stores {
		if !store.IsModule(module) || s.ID == "" { // module names are used in paths
			return Snapshot{}, fmt.Errorf("%q is not a module with a store", module)
		}
	}
	return r, nil
}

// ModulesNotIn returns the sorted names of the modules that have a store in r, but are not in the given list.
func (r Snapshot) ModulesNotIn(modules []string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.Stores)), func(m string) bool { return slices.Contains(modules, m) })
}

// Restore writes the backup's information about stores and module moves to a data dir. Call it after the restored databases are in
// place. It is safe to call twice.
//
// It saves the store ID of each module that was not restored, so that no node starts such a module with an empty database. It skips a
// module whose database or store ID is in the data dir already.
func (r Snapshot) Restore(dataDir, release string, restored []string) error {
	for _, module := range r.ModulesNotIn(restored) {
		if exists(filepath.Join(dataDir, store.RecordFileOf(module))) || exists(filepath.Join(dataDir, store.FileOf(module))) {
			continue
		}
		if err := moduledb.RecordServerStore(dataDir, module, r.Stores[module].ID, r.Stores[module].Server); err != nil {
			return err
		}
	}
	return moves.Restore(dataDir, release, r.Moves, restored)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
