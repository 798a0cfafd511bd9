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

	"holon/modules/storage"
	"holon/transport/formats"
)

// RestoreParams are what Restore needs.
type RestoreParams struct {
	// From is the folder of the backup, DataDir that of the node, which is stopped.
	From, DataDir string
	// Only are the modules to restore, all of the backup's when there are none. Modules hold what they have heard of each
	// other: one that is restored alone may be behind what others know of it.
	Only []string
	// Replace allows data of these modules to be there already. It is moved away and never removed.
	Replace bool
	// Node is told to those who find the data locked; it may be empty.
	Node string
	// Release is the program's version; it may be empty.
	Release string
	// Prepare makes a module's copy fit to be used; it may be nil. What it counts is returned.
	Prepare func(ctx context.Context, module string, tx storage.DBTX) (map[string]int64, error)
	// Fetch provides a backup that is not in a folder; it may be nil. From then only names the backup, and Only must list its
	// modules. Fetch is called while they are locked. It writes their files into dir, checks them and returns their manifest.
	// Restore uses these files themselves, so the data dir needs room for them only once. An unfinished one may end in .db.tmp.
	Fetch func(ctx context.Context, dir string) (Manifest, error)
	// Placed is called when all files are in place, before a node can open them; it may be nil. After an error or a crash the
	// next restore calls its own Placed again, with the Memo of the interrupted one.
	Placed func(r RestoreResult, memo json.RawMessage) error
	Memo   json.RawMessage
	// Log may be nil.
	Log *slog.Logger

	// beforeStep is called by tests before each step of the exchange; an error ends the restore as a crash would.
	beforeStep func(step string) error
}

// RestoreResult is what a restore has done.
type RestoreResult struct {
	Manifest Manifest        `json:"manifest"`
	Stores   []RestoredStore `json:"stores"`
	// Replaced is the folder with the files that were there before, "" when there were none.
	Replaced string `json:"replaced,omitempty"`
	// Finished says that an earlier restore had been interrupted, and that this one did only what was left of it.
	Finished bool `json:"finished,omitempty"`

	// backupDir is the backup.
	backupDir string
}

// RestoredStore is one module's.
type RestoredStore struct {
	Module string `json:"module"`
	// StoreID is the new id that its copy was given.
	StoreID string `json:"store_id"`
	// Prepared is what Prepare has counted.
	Prepared map[string]int64 `json:"prepared,omitempty"`
}

// restoreLockFile lets one restore at a time work in a data dir. No module has this name.
const restoreLockFile = ".restore.lock"

// Restore puts the databases of a backup into a data dir. The backup is verified before, and all copies are ready before
// the first file is exchanged; an error up to then leaves everything as it was. A restore that was interrupted while it
// exchanged files is finished first, and when it was this same one that is all. What root makes in a data dir belongs to
// the dir's owner.
//
// Errors: *DamagedError for a backup that is not good, *storage.LockedError when a module is in use, *ExistsError when there
// is data and Replace is not set, *NoSpaceError, *storage.UnfinishedRestoreError when it failed amid the exchange and has
// to be run again, ctx's, Prepare's, and those of the file system. *PriorRestoreFinishedError is around them when another restore
// was finished first.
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
	if err := storage.MkdirAllSynced(r.DataDir); err != nil {
		return RestoreResult{}, fmt.Errorf("restore: make data dir: %w", err)
	}
	if r.owner, err = storage.FileOwnerOf(r.DataDir); err != nil {
		return RestoreResult{}, fmt.Errorf("restore: %w", err)
	}
	if err := r.checkBackupLocation(); err != nil {
		return RestoreResult{}, fmt.Errorf("restore: %w", err)
	}
	lock, err := storage.Acquire(filepath.Join(r.DataDir, restoreLockFile), storage.ThisProcess(r.Node))
	if err != nil {
		return RestoreResult{}, fmt.Errorf("restore: %w", err)
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	earlier, same, err := r.finishInterrupted()
	if result = earlier; err == nil && !same {
		result, err = r.restore(ctx)
	}
	if ctxErr := ctx.Err(); err != nil && ctxErr != nil && !errors.Is(err, ctxErr) {
		err = fmt.Errorf("%w: %w", ctxErr, err) // the database says only that it was interrupted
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

// restorer is one call of Restore. It verifies the backup, stages the copies, and then runs a plan that swaps them in.
type restorer struct {
	RestoreParams
	// owner owns all files that the restore creates in the data dir.
	owner storage.FileOwner
	// modules are the modules to restore, sorted by name.
	modules []string
	// manifest describes the whole backup. With Fetch, it is empty until the files have been fetched.
	manifest Manifest
}

// checkBackupLocation refuses a backup in the place where a restore keeps its work: it would be removed.
func (r *restorer) checkBackupLocation() error {
	inside, err := isInside(r.From, storage.RestoreDir(r.DataDir))
	if inside {
		err = fmt.Errorf("the backup is in %s, the staging folder of a restore: move it elsewhere", storage.RestoreDir(r.DataDir))
	}
	return err
}

// finishInterrupted does what an interrupted restore has left to do, nothing when there is none, and reports whether it was what p
// asks for.
func (r *restorer) finishInterrupted() (_ RestoreResult, same bool, err error) {
	text, err := os.ReadFile(storage.SwapFile(r.DataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return RestoreResult{}, false, nil
	}
	var interrupted swapPlan
	if err == nil {
		err = formats.Decode(storage.SwapFile(r.DataDir), text, storage.SwapFormat, &interrupted)
	}
	if err != nil {
		return RestoreResult{}, false, fmt.Errorf("read the plan of an interrupted restore: %w", err)
	}
	locks, err := r.lockModules(interrupted.Modules)
	if err != nil {
		return RestoreResult{}, false, err
	}
	defer func() { err = errors.Join(err, releaseAll(locks)) }()
	r.Log.Info("finishing an interrupted restore", "from", interrupted.From, "modules", interrupted.Modules)
	result, err := interrupted.execute(r)
	if err != nil {
		return RestoreResult{}, false, err
	}
	result.Finished = true
	if same = r.isSameRequest(&interrupted); !same {
		r.Log.Warn("finished an interrupted restore first", "from", interrupted.From, "data_dir", r.DataDir,
			"taken_at", result.Manifest.TakenAt, "replaced", result.Replaced)
	}
	result.backupDir = interrupted.From
	return result, same, nil
}

// isSameRequest reports whether p is the request that l came from. A backup that is not there any more, or not at the moment,
// is not another one.
func (r *restorer) isSameRequest(plan *swapPlan) bool {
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

func (r *restorer) restore(ctx context.Context) (_ RestoreResult, err error) {
	if err := r.selectModules(); err != nil {
		return RestoreResult{}, err
	}
	locks, err := r.lockModules(r.modules)
	if err != nil {
		return RestoreResult{}, err
	}
	defer func() { err = errors.Join(err, releaseAll(locks)) }()
	existing, err := r.existingFiles()
	if err != nil {
		return RestoreResult{}, err
	}
	if len(existing) > 0 && !r.Replace {
		return RestoreResult{}, &ExistsError{Dir: r.DataDir, Files: existing}
	}
	if err := verifyStores(ctx, r.From, r.selectedStores()); err != nil { // there are none yet with Fetch, which verifies its own files
		return RestoreResult{}, err
	}
	// What an earlier restore left there had not been used for anything.
	if err := r.removeStagingDir(); err != nil {
		return RestoreResult{}, err
	}
	plan, err := r.stage(ctx)
	if err == nil {
		err = plan.save(r, len(existing) > 0)
	}
	if err != nil {
		return RestoreResult{}, errors.Join(explainFullDisk(r.DataDir, err), r.removeStagingDir())
	}
	return plan.execute(r)
}

// existingFiles lists the files of the modules in the data dir. A journal alone counts: beside another file than its own it
// would be taken for that one's.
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

// stage copies the stores into the data dir, to where no module looks, and prepares them there.
func (r *restorer) stage(ctx context.Context) (*swapPlan, error) {
	dir := storage.RestoreDir(r.DataDir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the staging folder: %w", err)
	}
	if err := r.owner.GiveDir(dir); err != nil {
		return nil, err
	}
	if err := storage.SpillTo(ctx, dir); err != nil {
		return nil, err
	}
	copyTo := r.copyFromFolder
	if r.Fetch != nil {
		copyTo = r.fetch
	}
	if err := copyTo(ctx, dir); err != nil {
		return nil, err
	}
	plan := &swapPlan{
		Swap:     storage.Swap{Mark: formats.Mark{Format: storage.SwapFormat, Release: r.Release}, From: r.From, Modules: r.modules},
		Manifest: r.manifest, Staged: map[string]uint64{}, Memo: r.Memo,
	}
	for _, s := range r.selectedStores() {
		restored, err := r.prepareCopy(ctx, s)
		if err != nil {
			return nil, err
		}
		if plan.Staged[s.Module], err = inodeNumber(filepath.Join(dir, s.File)); err != nil {
			return nil, err
		}
		plan.Stores = append(plan.Stores, restored)
	}
	return plan, errors.Join(storage.SyncDir(dir), storage.SyncDir(r.DataDir))
}

func (r *restorer) prepareCopy(ctx context.Context, s Store) (RestoredStore, error) {
	path := filepath.Join(storage.RestoreDir(r.DataDir), s.File)
	restored := RestoredStore{Module: s.Module}
	err := storage.Edit(ctx, path, s.Module, func(ctx context.Context, tx storage.DBTX) (err error) {
		// The store that the backup was taken of may still be somewhere, with more in it. They must not pass for each other.
		if restored.StoreID, err = storage.AssignNewID(ctx, path, s.Module, tx); err == nil && r.Prepare != nil {
			restored.Prepared, err = r.Prepare(ctx, s.Module, tx)
		}
		return err
	})
	if err != nil {
		return RestoredStore{}, fmt.Errorf("prepare module %s: %w", s.Module, err)
	}
	return restored, nil
}

// removeStagingDir removes the folder of a restore with what one keeps in it. A folder with anything else stays: it may be all
// that somebody has of it.
func (r *restorer) removeStagingDir() error {
	dir := storage.RestoreDir(r.DataDir)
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

// isStagingFile reports whether a restore makes a file of this name. Fetch may write MODULE.db.tmp first.
func (r *restorer) isStagingFile(name string) bool {
	swap := filepath.Base(storage.SwapFile(r.DataDir))
	return isStoreFile(strings.TrimSuffix(name, ".tmp")) || storage.IsSpill(name) || name == swap || name == swap+unsavedSuffix
}

// lockModules keeps every node from the modules.
func (r *restorer) lockModules(modules []string) (locks []*storage.Lock, err error) {
	for _, m := range modules {
		l, err := storage.Acquire(storage.LockFile(r.DataDir, m), storage.ThisProcess(r.Node))
		if err != nil {
			return nil, errors.Join(err, releaseAll(locks))
		}
		locks = append(locks, l)
	}
	return locks, nil
}

func releaseAll(locks []*storage.Lock) (err error) {
	for _, l := range locks {
		err = errors.Join(err, l.Release())
	}
	return err
}
