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
	"holon/transport/runtime/formats"
)

// originFormat is the version of MODULE.restored that this release writes. It is also the newest version that it reads.
const originFormat = 1

// RestoreOrigin records which backup a module's database was restored from. The node reads it when it first starts the module after the
// restore.
type RestoreOrigin struct {
	formats.Mark
	// StoreID is the ID that the restore gave the module's database. If the module has another database now, this RestoreOrigin does
	// not apply.
	StoreID string    `json:"store_id"`
	TakenAt time.Time `json:"taken_at"`
	// Nodes names the nodes that had used the backed-up data dir. Peers are the gossip addresses of the other nodes at that time.
	Nodes []string `json:"nodes,omitempty"`
	Peers []string `json:"peers,omitempty"`
	// NamedByOperator is true if the operator selected this module with --only.
	NamedByOperator bool `json:"named,omitempty"`
}

// ShouldReplaceDataOnNode reports whether the restored database is meant to replace the module's data on the given node.
//
// That is true for the nodes that the backup comes from, and for all nodes if the backup names none. Any other node can only have
// received the module after the backup was taken.
func (o RestoreOrigin) ShouldReplaceDataOnNode(node string) bool {
	return len(o.Nodes) == 0 || slices.Contains(o.Nodes, node)
}

func originPath(dataDir, module string) string { return filepath.Join(dataDir, module+".restored") }

// Write durably stores o in the module's MODULE.restored file.
func (o RestoreOrigin) Write(dataDir, module string) error {
	o.Format = originFormat
	text, err := json.Marshal(o)
	if err == nil {
		err = datadir.ReplaceFileAsDirOwner(originPath(dataDir, module), text)
	}
	return err
}

// ReadOrigins returns, for each newly restored module, which backup its data comes from. It omits modules that have started since
// their restore.
//
// If a RestoreOrigin names any nodes, ReadOrigins adds the nodes of this data dir, because the restore has replaced their data too.
func ReadOrigins(dataDir string, modules []string) (map[string]RestoreOrigin, error) {
	origins := map[string]RestoreOrigin{}
	for _, module := range modules {
		var o RestoreOrigin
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

// RemoveOrigin deletes the file MODULE.restored, which records the backup that a module was restored from. A missing file is ignored.
func RemoveOrigin(dataDir, module string) {
	_ = os.Remove(originPath(dataDir, module)) // a file that remains only makes the node search for its old peers again
}
