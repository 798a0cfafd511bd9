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
	"holon/modules/storage"
)

// Record is what a data dir knew of the cluster when a backup was taken.
type Record struct {
	// Cluster is the id of the data dir's cluster. A cluster that shares a secret needs none.
	Cluster string `json:"cluster,omitempty"`
	// Nodes are the names of the nodes that have used the data dir.
	Nodes []string `json:"nodes,omitempty"`
	// Peers are the gossip addresses of other nodes.
	Peers []string      `json:"peers,omitempty"`
	Moves moves.Records `json:"moves,omitempty"`
	// Stores has every module whose data the data dir has or once had, also those that are not in the backup.
	Stores map[string]Store `json:"stores,omitempty"`
}

// Store identifies a module's data.
type Store struct {
	ID string `json:"id"`
	// Server is the database server that has the data. It is empty for a file.
	Server string `json:"server,omitempty"`
}

// Capture returns the Record of a data dir as JSON. Peers are those of a running node, which saves them only after a delay. A file that
// cannot be read gets a warning: a backup without its content is better than none.
func Capture(dataDir string, log *slog.Logger, peers ...string) json.RawMessage {
	r := Record{Nodes: nodeNames(dataDir), Stores: map[string]Store{}}
	r.Cluster, _ = datadir.ClusterIDFile{DataDir: dataDir}.Get() // it only serves the advice after a restore
	for _, node := range r.Nodes {
		saved, _ := cluster.LastPeers(filepath.Join(dataDir, admin.NodesDir, node)) // peers only make the restored node join sooner
		peers = append(peers, saved...)
	}
	r.Peers = slices.Compact(slices.Sorted(slices.Values(peers)))
	files, err := os.ReadDir(dataDir)
	for _, f := range files {
		if module, isStoreRecord := strings.CutSuffix(f.Name(), storage.RecordFileOf("")); isStoreRecord && storage.IsModule(module) {
			id, server, recordErr := storage.RecordedStore(dataDir, module)
			if err = errors.Join(err, recordErr); id != "" {
				r.Stores[module] = Store{ID: id, Server: server}
			}
		}
	}
	var movesErr error
	if r.Moves, movesErr = moves.Read(dataDir); err != nil || movesErr != nil {
		log.Warn("cannot read all records in the data dir, so the backup's list of omitted modules may be incomplete", "err", errors.Join(err, movesErr))
	}
	text, _ := json.Marshal(r) // it has only plain fields
	return text
}

func nodeNames(dataDir string) (names []string) {
	entries, _ := os.ReadDir(filepath.Join(dataDir, admin.NodesDir)) // without the folder there are none
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// Parse reads what Capture has returned. Empty text gives an empty Record.
func Parse(text json.RawMessage) (Record, error) {
	r := Record{Stores: map[string]Store{}}
	if len(text) == 0 {
		return r, nil
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return Record{}, err
	}
	for module, store := range r.Stores {
		if !storage.IsModule(module) || store.ID == "" { // the names become paths
			return Record{}, fmt.Errorf("%q is not a module with a store", module)
		}
	}
	return r, nil
}

// OmittedModules returns the recorded modules that are not among the given ones, in order.
func (r Record) OmittedModules(modules []string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.Stores)), func(m string) bool { return slices.Contains(modules, m) })
}

// Restore puts the record into a data dir whose restored modules are in place. A module that was left out gets a note of its store, unless
// the data dir has something of it. A node then refuses to start that module with an empty store. Calling Restore twice does no harm.
func (r Record) Restore(dataDir, release string, restored []string) error {
	for _, module := range r.OmittedModules(restored) {
		if exists(filepath.Join(dataDir, storage.RecordFileOf(module))) || exists(filepath.Join(dataDir, storage.FileOf(module))) {
			continue
		}
		if err := storage.RecordServerStore(dataDir, module, r.Stores[module].ID, r.Stores[module].Server); err != nil {
			return err
		}
	}
	return moves.Restore(dataDir, release, r.Moves, restored)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
