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

	"holon/modules/storage"
)

// StoppedModules names modules of a data dir that no node runs.
type StoppedModules struct {
	DataDir string
	Modules []string
	// Move has their files set aside once the backup is there, so that no node goes on with them in this data dir.
	Move bool
}

// TakeStopped is Take for a node that was stopped or killed; p.Stores is not used. No node can start with the modules meanwhile. What
// root writes belongs to the owner of the data dir, as if the node had written it. aside is the folder that has the files after a Move.
//
// Errors: those of Take and of storage.CutStopped. After an error in setting the files aside, the backup is there.
func TakeStopped(ctx context.Context, p Params, s StoppedModules) (m Manifest, replacedDir string, err error) {
	if p.owner, err = storage.FileOwnerOf(s.DataDir); err != nil {
		return Manifest{}, "", fmt.Errorf("take a backup: %w", err)
	}
	err = storage.CutStopped(ctx, s.DataDir, s.Modules, func(stores []*storage.DB, cut *storage.Cut) (err error) {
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

// moveToReplacedDir moves the files of a backup's modules to a new folder in the data dir, with a copy of the manifest that tells why. The
// data dir goes on remembering the stores, so that a node of any release finds them missing and does not make empty ones.
func moveToReplacedDir(dataDir string, m Manifest, owner storage.FileOwner) (string, error) {
	name, err := storage.MakeReplacedDir(dataDir)
	if err != nil {
		return "", err
	}
	replacedDir := filepath.Join(dataDir, name)
	if err := writeJSON(filepath.Join(replacedDir, manifestFile), m, owner); err != nil {
		return "", err
	}
	for _, s := range m.Stores {
		recordedID, err := storage.RecordedStoreID(dataDir, s.Module)
		if err == nil && recordedID == "" { // a full disk has kept the node from noting it
			err = storage.RecordServerStore(dataDir, s.Module, s.StoreID, "")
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
	return replacedDir, errors.Join(storage.SyncDir(replacedDir), storage.SyncDir(dataDir))
}

// FindMovedStore finds the backup with which a store has left a data dir. It returns its manifest and the folder that has the store's
// files, "" when the store was not moved or the files have left that folder.
func FindMovedStore(dataDir, storeID string) (m Manifest, replacedDir string) {
	entries, _ := os.ReadDir(dataDir) // where none can be read, none is known
	for _, e := range slices.Backward(entries) {
		if !strings.HasPrefix(e.Name(), storage.ReplacedPrefix) {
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
