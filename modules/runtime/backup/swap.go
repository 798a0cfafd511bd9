package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/store"
)

// fileSwapPlan describes the last phase of a restore, in which the copies in the staging folder replace the live files. It is saved as
// swap.json, and holds everything that a later process needs to finish an interrupted restore.
type fileSwapPlan struct {
	store.Swap
	Manifest Manifest        `json:"manifest"`
	Stores   []RestoredStore `json:"stores"`
	// Staged holds the inode number of each module's restored file. After an interruption, the number shows whether that file has
	// already been moved into the data dir.
	Staged map[string]uint64 `json:"staged,omitempty"`
	// Memo is arbitrary JSON from the caller of Restore. It is passed back to the caller's callback once all files are replaced.
	Memo json.RawMessage `json:"memo,omitempty"`
}

// unsavedSuffix gives swap.json, the marker file of a running restore, a temporary name until it is completely on disk.
const unsavedSuffix = ".new"

// save writes the plan to swap.json. Once that file exists, the plan's modules do not open until the restore has finished. If
// hasOldFiles is true, save first creates the folder to which the old files will move.
func (p *fileSwapPlan) save(r *restorer, hasOldFiles bool) (err error) {
	if hasOldFiles {
		if p.Replaced, err = moduledb.MakeReplacedDir(r.DataDir); err != nil {
			return err
		}
		defer func() {
			if err != nil {
				_ = os.Remove(filepath.Join(r.DataDir, p.Replaced)) // the folder is empty, so it does no harm if it stays
			}
		}()
	}
	file := store.SwapFile(r.DataDir)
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

// execute replaces the live files of the plan's modules with the restored copies. It can be run again after an interruption at any
// point. It takes no context, because stopping halfway is the worst outcome.
func (p *fileSwapPlan) execute(r *restorer) (RestoreResult, error) {
	err := disk.SyncDir(store.RestoreDir(r.DataDir))
	for _, module := range p.Modules {
		if err == nil {
			err = p.installRestoredModule(r, module)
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
		err = os.Remove(store.SwapFile(r.DataDir))
	}
	if err != nil {
		return RestoreResult{}, fmt.Errorf("%w: %w", &store.UnfinishedRestoreError{Dir: r.DataDir, Swap: p.Swap}, err)
	}
	err = errors.Join(disk.SyncDir(store.RestoreDir(r.DataDir)), r.removeStagingDir(), disk.SyncDir(r.DataDir))
	if err != nil {
		r.Log.Warn("the restore is complete, but the cleanup or the final sync failed", "data_dir", r.DataDir, "err", err)
	}
	return result, nil
}

// installRestoredModule replaces a module's files with the restored database, and saves that database's ID in the data dir. The two
// steps need not be atomic, because the module does not open until the whole restore is done.
func (p *fileSwapPlan) installRestoredModule(r *restorer, module string) error {
	if err := p.replaceDatabaseFiles(r, module); err != nil {
		return err
	}
	i := slices.IndexFunc(p.Stores, func(s RestoredStore) bool { return s.Module == module })
	if i < 0 {
		return fmt.Errorf("%s does not say which store of module %s was restored", store.SwapFile(r.DataDir), module)
	}
	if err := r.beforeStep("remember " + module); err != nil {
		return err
	}
	return moduledb.RecordStore(r.DataDir, module, p.Stores[i].StoreID)
}

// replaceDatabaseFiles moves a module's old files aside, and then moves the restored file into their place. It syncs the folder in between.
// Otherwise a crash could leave the old journal beside the new file, and SQLite would apply it.
func (p *fileSwapPlan) replaceDatabaseFiles(r *restorer, module string) error {
	staged := filepath.Join(store.RestoreDir(r.DataDir), store.FileOf(module))
	livePath := filepath.Join(r.DataDir, store.FileOf(module))
	if _, err := os.Lstat(staged); errors.Is(err, fs.ErrNotExist) {
		return p.checkRestoredFileInPlace(module, livePath)
	} else if err != nil {
		return err
	}
	names := moduleFileNames(module)
	if p.Replaced != "" { // without old files, the record is simply overwritten
		names = append(names, store.RecordFileOf(module))
	}
	for _, name := range names {
		if err := p.moveToReplacedDir(r, name); err != nil {
			return err
		}
	}
	if err := disk.SyncDir(r.DataDir); err != nil {
		return err
	}
	if err := r.beforeStep("place " + module); err != nil {
		return err
	}
	if err := os.Rename(staged, livePath); err != nil {
		return fmt.Errorf("move the copy of module %s into the data dir: %w", module, err)
	}
	return disk.SyncDir(r.DataDir)
}

// checkRestoredFileInPlace is called when a module's restored copy is missing from the staging folder. It returns nil if the copy is
// already at livePath, and an error if the copy was lost.
func (p *fileSwapPlan) checkRestoredFileInPlace(module, livePath string) error {
	inode, err := inodeNumber(livePath)
	if err != nil {
		return fmt.Errorf("neither the copy of module %s nor its file exists: %w", module, err)
	}
	if staged, recorded := p.Staged[module]; recorded && staged != inode {
		return fmt.Errorf("the copy of module %s is gone, and %s is another file: put the copy back, or move %s away and "+
			"restore again", module, livePath, filepath.Dir(store.SwapFile(filepath.Dir(livePath))))
	}
	return nil
}

// moveToReplacedDir moves a file, if it exists, to the folder for replaced files. It never overwrites a file there.
func (p *fileSwapPlan) moveToReplacedDir(r *restorer, name string) error {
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
	return disk.SyncDir(filepath.Dir(to))
}
