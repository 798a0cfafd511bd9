package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
)

// StoppedModules names modules in a data dir that no node is running.
type StoppedModules struct {
	DataDir string
	Modules []string
	// Move moves the modules' files aside once the backup is complete, so that no node continues to use them in this data dir.
	Move bool
}

// TakeStopped backs up the databases of a node that was stopped or killed. It works like Take, but ignores p.Stores. No node can start
// with the modules meanwhile. If root takes the backup, the files belong to the owner of the data dir, as if the node had written
// them.
//
// With s.Move, the modules' files are then moved to the folder replacedDir. If only that step fails, the backup is complete. The other
// errors are those of Take and moduledb.CutStopped.
func TakeStopped(ctx context.Context, p Params, s StoppedModules) (m Manifest, replacedDir string, err error) {
	if p.owner, err = disk.FileOwnerOf(s.DataDir); err != nil {
		return Manifest{}, "", fmt.Errorf("take a backup: %w", err)
	}
	err = moduledb.CutStopped(ctx, s.DataDir, s.Modules, func(stores []*moduledb.DB, cut *sqlite.Cut) (err error) {
		p.Stores, p.stoppedCut = stores, cut
		if m, err = Take(ctx, p); err != nil || !s.Move {
			return err
		}
		if replacedDir, err = moveToReplacedDir(s.DataDir, m, p.owner); err != nil {
			return fmt.Errorf("the backup is in %s, but a node could still start with the old data: set it aside: %w", p.To, err)
		}
		return nil
	})
	return m, replacedDir, err
}

// moveToReplacedDir moves the files of the backed-up modules to a new folder, replaced-<time>, in the data dir. A copy of the backup's
// manifest there shows why they were moved.
//
// The files <module>.store, which hold the databases' IDs, stay in place. A node of any release then reports the databases as missing,
// instead of creating empty databases.
func moveToReplacedDir(dataDir string, m Manifest, owner disk.FileOwner) (string, error) {
	name, err := moduledb.MakeReplacedDir(dataDir)
	if err != nil {
		return "", err
	}
	replacedDir := filepath.Join(dataDir, name)
	if err := writeJSON(filepath.Join(replacedDir, manifestFile), m, owner); err != nil {
		return "", err
	}
	for _, s := range m.Stores {
		recordedID, err := moduledb.RecordedStoreID(dataDir, s.Module)
		if err == nil && recordedID == "" { // a full disk kept the node from recording the ID
			err = moduledb.RecordServerStore(dataDir, s.Module, s.StoreID, "")
		}
		if err != nil {
			return "", err
		}
		for _, file := range moduleFileNames(s.Module) {
			if err := os.Rename(filepath.Join(dataDir, file), filepath.Join(replacedDir, file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return "", err
			}
		}
	}
	return replacedDir, errors.Join(disk.SyncDir(replacedDir), disk.SyncDir(dataDir))
}

// FindMovedStore finds a database that TakeStopped has moved aside after backing it up. It returns the backup's manifest, and the
// folder that now holds the database's files. The folder is "" if the database was not moved, or if its files are no longer there.
func FindMovedStore(dataDir, storeID string) (m Manifest, replacedDir string) {
	entries, _ := os.ReadDir(dataDir) // an unreadable data dir gives no result
	for _, e := range slices.Backward(entries) {
		if !strings.HasPrefix(e.Name(), store.ReplacedPrefix) {
			continue
		}
		replacedDir := filepath.Join(dataDir, e.Name())
		hasStoreFile := func(s Store) bool {
			_, err := os.Stat(filepath.Join(replacedDir, s.File))
			return s.StoreID == storeID && err == nil
		}
		if m, err := Read(replacedDir); err == nil && slices.ContainsFunc(m.Stores, hasStoreFile) {
			return m, replacedDir
		}
	}
	return Manifest{}, ""
}
