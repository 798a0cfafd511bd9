package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"holon/cmd/internal/admin"
	"holon/modules/storage"
)

// FirstStartCleanup is a data dir that had nothing in it when a node began to start there. If the cluster refuses the data that the node has just
// made, it must not stay: it would be refused again, or be taken for the module's data later.
type FirstStartCleanup struct {
	dir string
	// wasMissing says that the folder itself was not there, fresh that nothing was in it.
	wasMissing, wasEmpty bool
}

// NewFirstStartCleanup records whether a data dir is empty. Call it before the node writes there.
func NewFirstStartCleanup(dir string) FirstStartCleanup {
	entries, err := os.ReadDir(dir)
	missing := errors.Is(err, fs.ErrNotExist)
	return FirstStartCleanup{dir: dir, wasMissing: missing, wasEmpty: missing || err == nil && len(entries) == 0}
}

// RemoveRefusedData removes the stores of the refused modules, which are closed. Where no module is left with data, and no other node has used the
// folder meanwhile, it removes the rest of what the node has made.
func (c FirstStartCleanup) RemoveRefusedData(node string, refused []string) error {
	if !c.wasEmpty || len(refused) == 0 {
		return nil
	}
	for _, module := range refused {
		if err := c.removeStore(node, module); err != nil {
			return err
		}
	}
	if stores, err := filepath.Glob(filepath.Join(c.dir, storage.FileOf("*"))); err != nil || len(stores) > 0 {
		return err
	}
	nodes := filepath.Join(c.dir, admin.NodesDir)
	if err := os.RemoveAll(filepath.Join(nodes, node)); err != nil {
		return err
	}
	if os.Remove(nodes) != nil {
		return nil // it has the folder of another node
	}
	for _, path := range []string{filepath.Join(c.dir, clusterIDFileName), filepath.Join(c.dir, AuthorityDir), filepath.Join(c.dir, "tmp")} {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	if c.wasMissing {
		_ = os.Remove(c.dir) // whoever has put something there meanwhile keeps it
	}
	return nil
}

// removeStore removes a module's files under its lock, the lock last.
func (c FirstStartCleanup) removeStore(node, module string) (err error) {
	name := storage.LockFile(c.dir, module)
	lock, err := storage.Acquire(name, storage.ThisProcess(node))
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
