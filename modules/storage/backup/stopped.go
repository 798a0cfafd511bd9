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

// Stopped names modules of a data dir that no node runs.
type Stopped struct {
	DataDir string
	Modules []string
	// Move has their files set aside once the backup is there, so that no node goes on with them in this data dir.
	Move bool
}

// TakeStopped is Take for a node that was stopped or killed; p.Stores is not used. No node can start with the modules meanwhile. What
// root writes belongs to the owner of the data dir, as if the node had written it. aside is the folder that has the files after a Move.
//
// Errors: those of Take and of storage.CutStopped. After an error in setting the files aside, the backup is there.
func TakeStopped(ctx context.Context, p Params, s Stopped) (m Manifest, aside string, err error) {
	if p.heir, err = storage.FileOwnerOf(s.DataDir); err != nil {
		return Manifest{}, "", fmt.Errorf("take a backup: %w", err)
	}
	err = storage.CutStopped(ctx, s.DataDir, s.Modules, func(stores []*storage.DB, cut *storage.Cut) (err error) {
		p.Stores, p.stopped = stores, cut
		if m, err = Take(ctx, p); err != nil || !s.Move {
			return err
		}
		if aside, err = setAside(s.DataDir, m, p.heir); err != nil {
			return fmt.Errorf("the backup is in %s, but a node could still start with the old data: set it aside: %w", p.To, err)
		}
		return nil
	})
	return m, aside, err
}

// setAside moves the files of a backup's modules to a new folder in the data dir, with a copy of the manifest that tells why. The
// data dir goes on remembering the stores, so that a node of any release finds them missing and does not make empty ones.
func setAside(dataDir string, m Manifest, heir storage.FileOwner) (string, error) {
	name, err := storage.MakeReplacedDir(dataDir)
	if err != nil {
		return "", err
	}
	aside := filepath.Join(dataDir, name)
	if err := writeJSON(filepath.Join(aside, manifestFile), m, heir); err != nil {
		return "", err
	}
	for _, s := range m.Stores {
		known, err := storage.RecordedStoreID(dataDir, s.Module)
		if err == nil && known == "" { // a full disk has kept the node from noting it
			err = storage.RecordServerStore(dataDir, s.Module, s.StoreID, "")
		}
		if err != nil {
			return "", err
		}
		for _, file := range filesOf(s.Module) {
			if err := os.Rename(filepath.Join(dataDir, file), filepath.Join(aside, file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return "", err
			}
		}
	}
	return aside, errors.Join(storage.SyncDir(aside), storage.SyncDir(dataDir))
}

// MovedAway finds the backup with which a store has left a data dir. It returns its manifest and the folder that has the store's
// files, "" when the store was not moved or the files have left that folder.
func MovedAway(dataDir, storeID string) (m Manifest, aside string) {
	entries, _ := os.ReadDir(dataDir) // where none can be read, none is known
	for _, e := range slices.Backward(entries) {
		if !strings.HasPrefix(e.Name(), storage.ReplacedPrefix) {
			continue
		}
		aside := filepath.Join(dataDir, e.Name())
		there := func(s Store) bool {
			_, err := os.Stat(filepath.Join(aside, s.File))
			return s.StoreID == storeID && err == nil
		}
		if m, err := Read(aside); err == nil && slices.ContainsFunc(m.Stores, there) {
			return m, aside
		}
	}
	return Manifest{}, ""
}
