package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"holon/modules/storage"
)

// swapPlan is what is left to do when all copies are ready. It is all that a later process needs to finish.
type swapPlan struct {
	storage.Swap
	Manifest Manifest        `json:"manifest"`
	Stores   []RestoredStore `json:"stores"`
	// Staged holds the inode number of each module's copy, which it keeps when it moves to its place.
	Staged map[string]uint64 `json:"staged,omitempty"`
	// Memo is for RestoreParams.Placed.
	Memo json.RawMessage `json:"memo,omitempty"`
}

// unsavedSuffix is what the plan's name ends in until all of it is on disk.
const unsavedSuffix = ".new"

// save writes the plan down. From the rename on the modules do not open before it is done.
func (p *swapPlan) save(r *restorer, replaces bool) (err error) {
	if replaces {
		if p.Replaced, err = storage.MakeReplacedDir(r.DataDir); err != nil {
			return err
		}
		defer func() {
			if err != nil {
				_ = os.Remove(filepath.Join(r.DataDir, p.Replaced)) // it is empty, and in nobody's way
			}
		}()
	}
	file := storage.SwapFile(r.DataDir)
	if err := writeJSON(file+unsavedSuffix, p, r.owner); err != nil {
		return fmt.Errorf("write the plan of the restore: %w", err)
	}
	if err := r.beforeStep("begin"); err != nil {
		return err
	}
	if err := os.Rename(file+unsavedSuffix, file); err != nil {
		return fmt.Errorf("write the plan of the restore: %w", err)
	}
	return nil
}

// execute exchanges the files. It may be run again from whatever point it was left at. It does not look at a context:
// being half done is the worst that can happen to it.
func (p *swapPlan) execute(r *restorer) (RestoreResult, error) {
	err := storage.SyncDir(storage.RestoreDir(r.DataDir))
	for _, module := range p.Modules {
		if err == nil {
			err = p.swapModule(r, module)
		}
	}
	result := RestoreResult{Manifest: p.Manifest, Stores: p.Stores}
	if p.Replaced != "" {
		result.Replaced = filepath.Join(r.DataDir, p.Replaced)
	}
	if err == nil && r.Placed != nil {
		err = r.Placed(result, p.Memo)
	}
	if err == nil {
		err = r.beforeStep("done")
	}
	if err == nil {
		err = os.Remove(storage.SwapFile(r.DataDir))
	}
	if err != nil {
		return RestoreResult{}, fmt.Errorf("%w: %w", &storage.UnfinishedRestoreError{Dir: r.DataDir, Swap: p.Swap}, err)
	}
	err = errors.Join(storage.SyncDir(storage.RestoreDir(r.DataDir)), r.removeStagingDir(), storage.SyncDir(r.DataDir))
	if err != nil {
		r.Log.Warn("the restore is complete, but the cleanup or the final sync failed", "data_dir", r.DataDir, "err", err)
	}
	return result, nil
}

// swapModule puts a module's copy in the place of what was there, and has the data dir remember the store that came.
// Until the plan is done no module opens, so nobody meets the one without the other.
func (p *swapPlan) swapModule(r *restorer, module string) error {
	if err := p.swapFiles(r, module); err != nil {
		return err
	}
	i := slices.IndexFunc(p.Stores, func(s RestoredStore) bool { return s.Module == module })
	if i < 0 {
		return fmt.Errorf("%s does not say which store of module %s was restored", storage.SwapFile(r.DataDir), module)
	}
	if err := r.beforeStep("remember " + module); err != nil {
		return err
	}
	return storage.RecordStore(r.DataDir, module, p.Stores[i].StoreID)
}

// swapFiles moves a module's files away and its copy to their place. The copy comes last and when everything else is known
// to be gone: a journal of the old file beside the new one would be played into it.
func (p *swapPlan) swapFiles(r *restorer, module string) error {
	staged := filepath.Join(storage.RestoreDir(r.DataDir), storage.FileOf(module))
	livePath := filepath.Join(r.DataDir, storage.FileOf(module))
	if _, err := os.Lstat(staged); errors.Is(err, fs.ErrNotExist) {
		return p.checkAlreadySwapped(module, livePath)
	} else if err != nil {
		return err
	}
	names := moduleFileNames(module)
	if p.Replaced != "" { // else there is nothing that the note could go with
		names = append(names, storage.RecordFileOf(module))
	}
	for _, name := range names {
		if err := p.moveToReplaced(r, name); err != nil {
			return err
		}
	}
	if err := storage.SyncDir(r.DataDir); err != nil {
		return err
	}
	if err := r.beforeStep("place " + module); err != nil {
		return err
	}
	if err := os.Rename(staged, livePath); err != nil {
		return fmt.Errorf("move the copy of module %s into the data dir: %w", module, err)
	}
	return storage.SyncDir(r.DataDir)
}

// checkAlreadySwapped tells a copy that is in its place already from one that somebody took away while the old file was there.
func (p *swapPlan) checkAlreadySwapped(module, livePath string) error {
	inode, err := inodeNumber(livePath)
	if err != nil {
		return fmt.Errorf("neither the copy of module %s nor its file exists: %w", module, err)
	}
	if staged, recorded := p.Staged[module]; recorded && staged != inode {
		return fmt.Errorf("the copy of module %s is gone, and %s is another file: put the copy back, or move %s away and "+
			"restore again", module, livePath, filepath.Dir(storage.SwapFile(filepath.Dir(livePath))))
	}
	return nil
}

// moveToReplaced moves a file to those that are replaced. It never takes the place of another there.
func (p *swapPlan) moveToReplaced(r *restorer, name string) error {
	from := filepath.Join(r.DataDir, name)
	if _, err := os.Lstat(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if p.Replaced == "" {
		return fmt.Errorf("%s has appeared since the restore began", from)
	}
	to := filepath.Join(r.DataDir, p.Replaced, name)
	if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(fmt.Errorf("%s already exists", to), err)
	}
	if err := r.beforeStep("move " + name); err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return fmt.Errorf("move a replaced file aside: %w", err)
	}
	return storage.SyncDir(filepath.Dir(to))
}
