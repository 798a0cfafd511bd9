package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/formats"
)

// RestoreParams are the arguments of Restore.
type RestoreParams struct {
	// From is the folder of the backup. DataDir is the data dir of the node, which must be stopped.
	From, DataDir string
	// Only lists the modules to restore. If it is empty, all modules of the backup are restored. Take care when restoring only some
	// modules: the others may hold data that refers to changes which the restore undoes.
	Only []string
	// Replace allows the data dir to hold data of these modules already. The restore moves that data aside, and never deletes it.
	Replace bool
	// Prepare is an optional callback that can change a module's restored database before it replaces the live file. It returns how
	// many changes of each kind it has made. These counts appear in RestoredStore.Prepared.
	Prepare func(ctx context.Context, module string, tx sqlconn.DBTX) (map[string]int64, error)
	// Fetch, if not nil, downloads a backup that is not in a local folder. It must write the modules' files into dir, verify them and
	// return their manifest. The name of an unfinished file may end in .db.tmp.
	//
	// With Fetch, From is only the backup's name, and Only must list the modules. Restore calls Fetch while the modules are locked. It
	// does not copy the files again, so the data dir needs space for them only once.
	Fetch func(ctx context.Context, dir string) (Manifest, error)
	// Placed is an optional callback that runs when all restored files are in the data dir, but before a node can open them. Its
	// argument memo is the value of the field Memo.
	//
	// If the callback fails or the restore is interrupted, the next restore finishes the work. That restore calls its own callback,
	// with the Memo of the interrupted restore.
	Placed func(r RestoreResult, memo json.RawMessage) error
	// Memo is arbitrary JSON that Restore passes to the callback in the field Placed. It is saved on disk, so that it survives an
	// interrupted restore.
	Memo json.RawMessage
	// Log may be nil.
	Log *slog.Logger

	// beforeStep is a test hook that runs before each step of replacing the live files. An error ends the restore as a crash would.
	beforeStep func(step string) error
}

// RestoreResult describes a completed restore.
type RestoreResult struct {
	Manifest Manifest        `json:"manifest"`
	Stores   []RestoredStore `json:"stores"`
	// Replaced is the folder to which the restore has moved the old database files. It is empty if there were no old files.
	Replaced string `json:"replaced,omitempty"`
	// Finished is true if this call only finished an earlier, interrupted restore.
	Finished bool `json:"finished,omitempty"`

	// backupDir is the backup that an earlier, interrupted restore was using. It is set only if this call has finished that restore.
	backupDir string
}

// RestoredStore describes the restored database of one module.
type RestoredStore struct {
	Module string `json:"module"`
	// StoreID is the new ID that the copy was given.
	StoreID string `json:"store_id"`
	// Prepared counts the changes that were made to the database before it went live, by kind. It is the result of the callback
	// RestoreParams.Prepare.
	Prepared map[string]int64 `json:"prepared,omitempty"`
}

// restoreLockFile allows only one restore at a time in a data dir. Its name cannot clash with a module's lock file.
const restoreLockFile = ".restore.lock"

// Restore puts the databases of a backup into a data dir. It verifies the backup and stages all copies before it swaps the first file,
// so an error up to that point leaves the data unchanged. If an earlier restore was interrupted during its swap, Restore finishes that
// restore first, and does nothing more if it was the same request. When root runs Restore, the new files belong to the owner of the
// data dir.
//
// Besides errors of ctx, Prepare and the file system, Restore returns:
//   - *DamagedError if the backup fails verification;
//   - *disk.LockedError if a module is in use;
//   - *ExistsError if data exists and Replace is not set;
//   - *NoSpaceError if the disk is too full;
//   - *store.UnfinishedRestoreError if the swap failed, in which case the restore must be run again.
//
// If another restore was finished first, a *PriorRestoreFinishedError wraps the error.
func Restore(ctx context.Context, params RestoreParams) (result RestoreResult, err error) {
	r := &restorer{RestoreParams: params}
	if r.Log == nil {
		r.Log = slog.New(slog.DiscardHandler)
	}
	if r.beforeStep == nil {
		r.beforeStep = func(string) error { return nil }
	}
	if r.DataDir, err = filepath.Abs(r.DataDir); err == nil && r.Fetch == nil {
		r.From, err = filepath.Abs(r.From)
	}
	if err != nil {
		return RestoreResult{}, fmt.Errorf("restore: %w", err)
	}
	if err := disk.MkdirAllSynced(r.DataDir); err != nil {
		return RestoreResult{}, fmt.Errorf("restore: make data dir: %w", err)
	}
	if r.owner, err = disk.FileOwnerOf(r.DataDir); err != nil {
		return RestoreResult{}, fmt.Errorf("restore: %w", err)
	}
	if err := r.checkBackupLocation(); err != nil {
		return RestoreResult{}, fmt.Errorf("restore: %w", err)
	}
	lock, err := disk.Acquire(filepath.Join(r.DataDir, restoreLockFile), disk.ThisProcess(""))
	if err != nil {
		return RestoreResult{}, fmt.Errorf("restore: %w", err)
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	earlier, same, err := r.finishInterruptedRestore()
	if result = earlier; err == nil && !same {
		result, err = r.restore(ctx)
	}
	if ctxErr := ctx.Err(); err != nil && ctxErr != nil && !errors.Is(err, ctxErr) {
		err = fmt.Errorf("%w: %w", ctxErr, err) // SQLite reports only that it was interrupted
	}
	if err != nil && earlier.Finished {
		err = &PriorRestoreFinishedError{Dir: r.DataDir, From: earlier.backupDir, TakenAt: earlier.Manifest.TakenAt, Err: err}
	}
	if err != nil {
		return RestoreResult{}, fmt.Errorf("restore: %w", err)
	}
	r.Log.Info("restored", "from", r.From, "data_dir", r.DataDir, "taken_at", result.Manifest.TakenAt, "replaced", result.Replaced)
	return result, nil
}

// restorer holds the state of one call of Restore. It verifies the backup, copies its files into a staging folder, and then moves them
// into the data dir.
type restorer struct {
	RestoreParams
	// owner is the owner of all files that the restore creates in the data dir.
	owner disk.FileOwner
	// modules are the modules to restore, sorted by name.
	modules []string
	// manifest describes the whole backup. With Fetch, it is empty until the files have been fetched.
	manifest Manifest
}

// checkBackupLocation rejects a backup that lies inside the staging folder, because the restore would delete it.
func (r *restorer) checkBackupLocation() error {
	inside, err := isInside(r.From, store.RestoreDir(r.DataDir))
	if inside {
		err = fmt.Errorf("the backup is in %s, the staging folder of a restore: move it elsewhere", store.RestoreDir(r.DataDir))
	}
	return err
}

// finishInterruptedRestore completes an earlier restore that was interrupted while it replaced files, if there is such a restore.
// sameRequest reports whether that restore had the same backup and modules as the current call.
func (r *restorer) finishInterruptedRestore() (_ RestoreResult, sameRequest bool, err error) {
	text, err := os.ReadFile(store.SwapFile(r.DataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return RestoreResult{}, false, nil
	}
	var interrupted fileSwapPlan
	if err == nil {
		err = formats.Decode(store.SwapFile(r.DataDir), text, store.SwapFormat, &interrupted)
	}
	if err != nil {
		return RestoreResult{}, false, fmt.Errorf("read the plan of an interrupted restore: %w", err)
	}
	locks, err := r.lockModules(interrupted.Modules)
	if err != nil {
		return RestoreResult{}, false, err
	}
	defer func() { err = errors.Join(err, releaseLocks(locks)) }()
	r.Log.Info("finishing an interrupted restore", "from", interrupted.From, "modules", interrupted.Modules)
	result, err := interrupted.execute(r)
	if err != nil {
		return RestoreResult{}, false, err
	}
	result.Finished = true
	if sameRequest = r.isSameRestoreAs(&interrupted); !sameRequest {
		r.Log.Warn("finished an interrupted restore first", "from", interrupted.From, "data_dir", r.DataDir,
			"taken_at", result.Manifest.TakenAt, "replaced", result.Replaced)
	}
	result.backupDir = interrupted.From
	return result, sameRequest, nil
}

// isSameRestoreAs reports whether the current call repeats the interrupted restore that plan describes. Both must have the same backup
// and modules. If the backup's manifest can no longer be read, the same path counts as the same backup.
func (r *restorer) isSameRestoreAs(plan *fileSwapPlan) bool {
	wanted := slices.Sorted(slices.Values(r.Only))
	if len(wanted) == 0 {
		wanted = plan.Manifest.Modules()
	}
	if r.From != plan.From || !slices.Equal(slices.Compact(wanted), plan.Modules) {
		return false
	}
	if r.Fetch != nil {
		return true
	}
	m, err := Read(r.From)
	return err != nil || m.TakenAt.Equal(plan.Manifest.TakenAt)
}

// restore locks the modules, verifies the backup, copies it into the staging folder, and replaces the live files with the copies.
func (r *restorer) restore(ctx context.Context) (_ RestoreResult, err error) {
	if err := r.selectModules(); err != nil {
		return RestoreResult{}, err
	}
	locks, err := r.lockModules(r.modules)
	if err != nil {
		return RestoreResult{}, err
	}
	defer func() { err = errors.Join(err, releaseLocks(locks)) }()
	existing, err := r.existingFiles()
	if err != nil {
		return RestoreResult{}, err
	}
	if len(existing) > 0 && !r.Replace {
		return RestoreResult{}, &ExistsError{Dir: r.DataDir, Files: existing}
	}
	if err := verifyDatabaseFiles(ctx, r.From, r.selectedStores()); err != nil { // with Fetch the list is empty: Fetch verifies the files
		return RestoreResult{}, err
	}
	// No interrupted restore needs the files in the staging folder, so delete any that are left.
	if err := r.removeStagingDir(); err != nil {
		return RestoreResult{}, err
	}
	plan, err := r.copyBackupToStagingDir(ctx)
	if err == nil {
		err = plan.save(r, len(existing) > 0)
	}
	if err != nil {
		return RestoreResult{}, errors.Join(explainFullDisk(r.DataDir, err), r.removeStagingDir())
	}
	return plan.execute(r)
}

// existingFiles lists the modules' files in the data dir. A journal without its database counts too, because SQLite would apply it to
// the restored file.
func (r *restorer) existingFiles() (files []string, err error) {
	for _, m := range r.modules {
		for _, name := range moduleFileNames(m) {
			info, err := os.Lstat(filepath.Join(r.DataDir, name))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("check for existing data of module %s: %w", m, err)
			}
			if !info.Mode().IsRegular() {
				return nil, fmt.Errorf("%s is not a regular file, so its journals may be elsewhere: move it away yourself",
					filepath.Join(r.DataDir, name))
			}
			files = append(files, fmt.Sprintf("%s (%d bytes)", name, info.Size()))
		}
	}
	return files, nil
}

// copyBackupToStagingDir copies the backup's databases into the staging folder, where no module opens them, and gives each a new ID. It returns the
// plan for moving them into the data dir.
func (r *restorer) copyBackupToStagingDir(ctx context.Context) (*fileSwapPlan, error) {
	dir := store.RestoreDir(r.DataDir)
	if err := disk.MkdirWithParentOwner(dir); err != nil {
		return nil, fmt.Errorf("create the staging folder: %w", err)
	}
	if err := sqlite.SpillTo(ctx, dir); err != nil {
		return nil, err
	}
	copyTo := r.copyFromFolder
	if r.Fetch != nil {
		copyTo = r.fetchFiles
	}
	if err := copyTo(ctx, dir); err != nil {
		return nil, err
	}
	plan := &fileSwapPlan{
		Swap:     store.Swap{Mark: formats.Mark{Format: store.SwapFormat}, From: r.From, Modules: r.modules},
		Manifest: r.manifest, Staged: map[string]uint64{}, Memo: r.Memo,
	}
	for _, s := range r.selectedStores() {
		restored, err := r.prepareRestoredDatabase(ctx, s)
		if err != nil {
			return nil, err
		}
		if plan.Staged[s.Module], err = inodeNumber(filepath.Join(dir, s.File)); err != nil {
			return nil, err
		}
		plan.Stores = append(plan.Stores, restored)
	}
	return plan, errors.Join(disk.SyncDir(dir), disk.SyncDir(r.DataDir))
}

// prepareRestoredDatabase gives a restored database a new ID before it replaces the live file. In the same transaction it calls the caller's hook,
// RestoreParams.Prepare.
func (r *restorer) prepareRestoredDatabase(ctx context.Context, s Store) (RestoredStore, error) {
	path := filepath.Join(store.RestoreDir(r.DataDir), s.File)
	restored := RestoredStore{Module: s.Module}
	err := sqlite.Edit(ctx, path, s.Module, func(ctx context.Context, tx sqlconn.DBTX) (err error) {
		// The original database may still exist somewhere, with newer data. A new ID keeps the restored copy from being confused with
		// it.
		if restored.StoreID, err = sqlite.AssignNewID(ctx, path, s.Module, tx); err == nil && r.Prepare != nil {
			restored.Prepared, err = r.Prepare(ctx, s.Module, tx)
		}
		return err
	})
	if err != nil {
		return RestoredStore{}, fmt.Errorf("prepare module %s: %w", s.Module, err)
	}
	return restored, nil
}

// removeStagingDir removes the staging folder with the files that a restore creates there. If the folder holds any other file, it
// fails and removes nothing, because that file may be a user's only copy.
func (r *restorer) removeStagingDir() error {
	dir := store.RestoreDir(r.DataDir)
	info, err := os.Lstat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && !info.IsDir():
		return fmt.Errorf("%s is not a folder, and a restore needs this name: move it", dir)
	}
	var unknownFile string
	if err == nil {
		unknownFile, err = removeKnownFiles(dir, r.isStagingFile)
	}
	if unknownFile != "" {
		return fmt.Errorf("%s holds %s, which no restore has put there: move it", dir, unknownFile)
	}
	if err == nil {
		err = os.Remove(dir)
	}
	if err != nil {
		return fmt.Errorf("remove the staging folder: %w", err)
	}
	return nil
}

// isStagingFile reports whether a restore may create a file with this name in the staging folder. That includes MODULE.db.tmp, the
// name of an unfinished download.
func (r *restorer) isStagingFile(name string) bool {
	swap := filepath.Base(store.SwapFile(r.DataDir))
	return isDatabaseFile(strings.TrimSuffix(name, ".tmp")) || sqlite.IsSpill(name) || name == swap || name == swap+unsavedSuffix
}

// lockModules takes the lock of each module, so that no node can open it.
func (r *restorer) lockModules(modules []string) (locks []*disk.Lock, err error) {
	for _, m := range modules {
		l, err := disk.Acquire(store.LockFile(r.DataDir, m), disk.ThisProcess(""))
		if err != nil {
			return nil, errors.Join(err, releaseLocks(locks))
		}
		locks = append(locks, l)
	}
	return locks, nil
}

func releaseLocks(locks []*disk.Lock) (err error) {
	for _, l := range locks {
		err = errors.Join(err, l.Release())
	}
	return err
}
