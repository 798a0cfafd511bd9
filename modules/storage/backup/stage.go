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
	"holon/transport/formats"
)

// stage copies the stores into the data dir, to where no module looks, and prepares them there.
func (p *RestoreParams) stage(ctx context.Context, from source) (*plan, error) {
	dir := storage.Restoring(p.DataDir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make a folder for the copies: %w", err)
	}
	if err := p.heir.GiveDir(dir); err != nil {
		return nil, err
	}
	if err := storage.SpillTo(ctx, dir); err != nil {
		return nil, err
	}
	m, err := from.copyTo(ctx, dir)
	if err != nil {
		return nil, err
	}
	plan := &plan{
		Swap:     storage.Swap{Mark: formats.Mark{Format: storage.SwapFormat, Release: p.Release}, From: p.From, Modules: from.modules()},
		Manifest: m, Staged: map[string]uint64{}, Memo: p.Memo,
	}
	for _, s := range m.Stores {
		if !slices.Contains(plan.Modules, s.Module) {
			continue
		}
		done, err := p.stageOne(ctx, s)
		if err != nil {
			return nil, err
		}
		if plan.Staged[s.Module], err = inode(filepath.Join(dir, s.File)); err != nil {
			return nil, err
		}
		plan.Stores = append(plan.Stores, done)
	}
	return plan, errors.Join(storage.SyncDir(dir), storage.SyncDir(p.DataDir))
}

func (p *RestoreParams) stageOne(ctx context.Context, s Store) (RestoredStore, error) {
	path := filepath.Join(storage.Restoring(p.DataDir), s.File)
	done := RestoredStore{Module: s.Module}
	err := storage.Edit(ctx, path, s.Module, func(ctx context.Context, tx storage.DBTX) (err error) {
		// The store that the backup was taken of may still be somewhere, with more in it. They must not pass for each other.
		if done.StoreID, err = storage.Renew(ctx, path, s.Module, tx); err == nil && p.Prepare != nil {
			done.Prepared, err = p.Prepare(ctx, s.Module, tx)
		}
		return err
	})
	if err != nil {
		return RestoredStore{}, fmt.Errorf("prepare module %s: %w", s.Module, err)
	}
	return done, nil
}

// clearStage removes the folder of a restore with what one keeps in it. A folder with anything else stays: it may be all
// that somebody has of it.
func (p *RestoreParams) clearStage() error {
	dir := storage.Restoring(p.DataDir)
	info, err := os.Lstat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && !info.IsDir():
		return fmt.Errorf("%s is in the way of a restore, and is no folder: move it", dir)
	}
	var foreign string
	if err == nil {
		foreign, err = removeOurs(dir, p.isStaged)
	}
	if foreign != "" {
		return fmt.Errorf("%s holds %s, which no restore has put there: move it", dir, foreign)
	}
	if err == nil {
		err = os.Remove(dir)
	}
	if err != nil {
		return fmt.Errorf("remove what is left of an earlier restore: %w", err)
	}
	return nil
}

// isStaged reports whether a restore makes a file of this name. Fetch may write MODULE.db.tmp first.
func (p *RestoreParams) isStaged(name string) bool {
	swap := filepath.Base(storage.SwapFile(p.DataDir))
	return isStore(strings.TrimSuffix(name, ".tmp")) || storage.IsSpill(name) || name == swap || name == swap+unwritten
}
