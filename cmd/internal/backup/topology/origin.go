package topology

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holon/cmd/internal/datadir"
	"holon/transport/formats"
)

// originFormat is the newest format of MODULE.restored that is read, and the one written.
const originFormat = 1

// Origin says which backup a restored store comes from. The node needs it for its first start with that store.
type Origin struct {
	formats.Mark
	// StoreID is the id that the restore gave the store. The Origin says nothing of another store.
	StoreID string    `json:"store_id"`
	TakenAt time.Time `json:"taken_at"`
	// Nodes and Peers are those of the backup's Record.
	Nodes []string `json:"nodes,omitempty"`
	Peers []string `json:"peers,omitempty"`
	// NamedByOperator says that the operator asked for this module with --only.
	NamedByOperator bool `json:"named,omitempty"`
}

// Replaces reports whether the store is meant to replace the data that a node has. It is not if the module has moved to that node since the
// backup. A backup that names no node may be of any.
func (o Origin) Replaces(node string) bool {
	return len(o.Nodes) == 0 || slices.Contains(o.Nodes, node)
}

func originPath(dataDir, module string) string { return filepath.Join(dataDir, module+".restored") }

// Write records the origin of a module's store, durably.
func (o Origin) Write(dataDir, module string) error {
	o.Format = originFormat
	text, err := json.Marshal(o)
	if err == nil {
		err = datadir.ReplaceForOwner(originPath(dataDir, module), text)
	}
	return err
}

// ReadOrigins returns the origins of those modules that were restored and have not started since. The nodes of the data dir count among the
// Nodes of each: the restore has replaced their data.
func ReadOrigins(dataDir string, modules []string) (map[string]Origin, error) {
	origins := map[string]Origin{}
	for _, module := range modules {
		var o Origin
		path := originPath(dataDir, module)
		text, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = formats.Decode("it", text, originFormat, &o)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read %s, which records the backup that module %s was restored from (%w): restore the module again", path, module, err)
		}
		if len(o.Nodes) > 0 {
			o.Nodes = append(o.Nodes, nodeNames(dataDir)...)
		}
		origins[module] = o
	}
	return origins, nil
}

// RemoveOrigin removes the origin of a module, if there is one.
func RemoveOrigin(dataDir, module string) {
	_ = os.Remove(originPath(dataDir, module)) // one that stays only has the node look for its old peers again
}
