package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/store"
)

// FirstStartCleanup empties a new data dir again after the cluster has refused a node's first start. That start has created empty
// databases. If they stayed, they would be refused again, or later be mistaken for the modules' real data.
type FirstStartCleanup struct {
	dir string
	// wasMissing is true if the data dir did not exist before the start. wasEmpty is true if it was missing or empty.
	wasMissing, wasEmpty bool
}

// NewFirstStartCleanup records whether a data dir is empty. Call it before the node writes there.
func NewFirstStartCleanup(dir string) FirstStartCleanup {
	entries, err := os.ReadDir(dir)
	missing := errors.Is(err, fs.ErrNotExist)
	return FirstStartCleanup{dir: dir, wasMissing: missing, wasEmpty: missing || err == nil && len(entries) == 0}
}

// RemoveRefusedDatabases deletes the newly created databases that the cluster has refused to accept. The databases must be closed. It does
// nothing unless the data dir was empty before the start.
//
// If no database remains and no other node has used the data dir, it also deletes the node's other files.
func (c FirstStartCleanup) RemoveRefusedDatabases(node string, refusedModules []string) error {
	if !c.wasEmpty || len(refusedModules) == 0 {
		return nil
	}
	for _, module := range refusedModules {
		if err := c.removeStore(node, module); err != nil {
			return err
		}
	}
	if stores, err := filepath.Glob(filepath.Join(c.dir, store.FileOf("*"))); err != nil || len(stores) > 0 {
		return err
	}
	nodes := filepath.Join(c.dir, admin.NodesDir)
	if err := os.RemoveAll(filepath.Join(nodes, node)); err != nil {
		return err
	}
	if os.Remove(nodes) != nil {
		return nil // another node has its folder there
	}
	for _, path := range []string{filepath.Join(c.dir, clusterIDFileName), filepath.Join(c.dir, AuthorityDir), filepath.Join(c.dir, "tmp")} {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	if c.wasMissing {
		_ = os.Remove(c.dir) // fails if another process has put a file there meanwhile, which is intended
	}
	return nil
}

// removeStore deletes a module's files while it holds the module's lock. It deletes the lock file last.
func (c FirstStartCleanup) removeStore(node, module string) (err error) {
	name := store.LockFile(c.dir, module)
	lock, err := disk.Acquire(name, disk.ThisProcess(node))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(name), lock.Release()) }()
	files, err := filepath.Glob(filepath.Join(c.dir, module+".*"))
	for _, path := range files {
		if path != name {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}
