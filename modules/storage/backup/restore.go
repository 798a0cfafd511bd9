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
	Placed func(r Restored, memo json.RawMessage) error
	Memo   json.RawMessage
	// Log may be nil.
	Log *slog.Logger

	// before is called by tests before each step of the exchange; an error ends the restore as a crash would.
	before func(step string) error
}

// Restored is what a restore has done.
type Restored struct {
	Manifest Manifest        `json:"manifest"`
	Stores   []RestoredStore `json:"stores"`
	// Replaced is the folder with the files that were there before, "" when there were none.
	Replaced string `json:"replaced,omitempty"`
	// Finished says that an earlier restore had been interrupted, and that this one did only what was left of it.
	Finished bool `json:"finished,omitempty"`

	// from is the backup.
	from string
}

// RestoredStore is one module's.
type RestoredStore struct {
	Module string `json:"module"`
	// StoreID is the new id that its copy was given.
	StoreID string `json:"store_id"`
	// Prepared is what Prepare has counted.
	Prepared map[string]int64 `json:"prepared,omitempty"`
}

// restoreLock lets one restore at a time work in a data dir. No module has this name.
const restoreLock = ".restore.lock"

// Restore puts the databases of a backup into a data dir. The backup is verified before, and all copies are ready before
// the first file is exchanged; an error up to then leaves everything as it was. A restore that was interrupted while it
// exchanged files is finished first, and when it was this same one that is all. What root makes in a data dir belongs to
// the dir's owner.
//
// Errors: *BadError for a backup that is not good, *storage.LockedError when a module is in use, *ExistsError when there
// is data and Replace is not set, *RoomError, *storage.UnfinishedRestoreError when it failed amid the exchange and has
// to be run again, ctx's, Prepare's, and those of the file system. *FinishedError is around them when another restore
// was finished first.
func Restore(ctx context.Context, params RestoreParams) (r Restored, err error) {
	p := &restorer{RestoreParams: params}
	if p.Log == nil {
		p.Log = slog.New(slog.DiscardHandler)
	}
	if p.before == nil {
		p.before = func(string) error { return nil }
	}
	if p.DataDir, err = filepath.Abs(p.DataDir); err == nil && p.Fetch == nil {
		p.From, err = filepath.Abs(p.From)
	}
	if err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	if err := storage.MkdirAllSynced(p.DataDir); err != nil {
		return Restored{}, fmt.Errorf("restore: make data dir: %w", err)
	}
	if p.heir, err = storage.FileOwnerOf(p.DataDir); err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	if err := p.checkFrom(); err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	lock, err := storage.Acquire(filepath.Join(p.DataDir, restoreLock), storage.ThisProcess(p.Node))
	if err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	earlier, same, err := p.finish()
	if r = earlier; err == nil && !same {
		r, err = p.restore(ctx)
	}
	if end := ctx.Err(); err != nil && end != nil && !errors.Is(err, end) {
		err = fmt.Errorf("%w: %w", end, err) // the database says only that it was interrupted
	}
	if err != nil && earlier.Finished {
		err = &FinishedError{Dir: p.DataDir, From: earlier.from, TakenAt: earlier.Manifest.TakenAt, Err: err}
	}
	if err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	p.Log.Info("restored", "from", p.From, "data_dir", p.DataDir, "taken_at", r.Manifest.TakenAt, "replaced", r.Replaced)
	return r, nil
}

// restorer is one call of Restore. It verifies the backup, stages the copies, and then runs a plan that swaps them in.
type restorer struct {
	RestoreParams
	// heir owns all files that the restore creates in the data dir.
	heir storage.FileOwner
	// modules are the modules to restore, sorted by name.
	modules []string
	// manifest describes the whole backup. With Fetch, it is empty until the files have been fetched.
	manifest Manifest
}

// checkFrom refuses a backup in the place where a restore keeps its work: it would be removed.
func (p *restorer) checkFrom() error {
	inside, err := within(p.From, storage.RestoreDir(p.DataDir))
	if inside {
		err = fmt.Errorf("the backup is in %s, where a restore keeps its work: move it", storage.RestoreDir(p.DataDir))
	}
	return err
}

// finish does what an interrupted restore has left to do, nothing when there is none, and reports whether it was what p
// asks for.
func (p *restorer) finish() (_ Restored, same bool, err error) {
	text, err := os.ReadFile(storage.SwapFile(p.DataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return Restored{}, false, nil
	}
	var left plan
	if err == nil {
		err = formats.Decode(storage.SwapFile(p.DataDir), text, storage.SwapFormat, &left)
	}
	if err != nil {
		return Restored{}, false, fmt.Errorf("read what an interrupted restore has left to do: %w", err)
	}
	locks, err := p.lockModules(left.Modules)
	if err != nil {
		return Restored{}, false, err
	}
	defer func() { err = errors.Join(err, releaseAll(locks)) }()
	p.Log.Info("finishing an interrupted restore", "from", left.From, "modules", left.Modules)
	r, err := left.swap(p)
	if err != nil {
		return Restored{}, false, err
	}
	r.Finished = true
	if same = p.asks(&left); !same {
		p.Log.Warn("finished an interrupted restore first", "from", left.From, "data_dir", p.DataDir,
			"taken_at", r.Manifest.TakenAt, "replaced", r.Replaced)
	}
	r.from = left.From
	return r, same, nil
}

// asks reports whether p is the request that l came from. A backup that is not there any more, or not at the moment,
// is not another one.
func (p *restorer) asks(l *plan) bool {
	wanted := slices.Sorted(slices.Values(p.Only))
	if len(wanted) == 0 {
		wanted = l.Manifest.Modules()
	}
	if p.From != l.From || !slices.Equal(slices.Compact(wanted), l.Modules) {
		return false
	}
	if p.Fetch != nil {
		return true
	}
	m, err := Read(p.From)
	return err != nil || m.TakenAt.Equal(l.Manifest.TakenAt)
}

func (p *restorer) restore(ctx context.Context) (_ Restored, err error) {
	if err := p.selectModules(); err != nil {
		return Restored{}, err
	}
	locks, err := p.lockModules(p.modules)
	if err != nil {
		return Restored{}, err
	}
	defer func() { err = errors.Join(err, releaseAll(locks)) }()
	there, err := p.existing()
	if err != nil {
		return Restored{}, err
	}
	if len(there) > 0 && !p.Replace {
		return Restored{}, &ExistsError{Dir: p.DataDir, Files: there}
	}
	if err := verify(ctx, p.From, p.selectedStores()); err != nil { // there are none yet with Fetch, which verifies its own files
		return Restored{}, err
	}
	// What an earlier restore left there had not been used for anything.
	if err := p.clearStage(); err != nil {
		return Restored{}, err
	}
	plan, err := p.stage(ctx)
	if err == nil {
		err = plan.begin(p, len(there) > 0)
	}
	if err != nil {
		return Restored{}, errors.Join(roomless(p.DataDir, err), p.clearStage())
	}
	return plan.swap(p)
}

// existing lists the files of the modules in the data dir. A journal alone counts: beside another file than its own it
// would be taken for that one's.
func (p *restorer) existing() (found []string, err error) {
	for _, m := range p.modules {
		for _, name := range filesOf(m) {
			info, err := os.Lstat(filepath.Join(p.DataDir, name))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("look for data of module %s: %w", m, err)
			}
			if !info.Mode().IsRegular() {
				return nil, fmt.Errorf("%s is no regular file, and what belongs to it may be elsewhere: move it away yourself",
					filepath.Join(p.DataDir, name))
			}
			found = append(found, fmt.Sprintf("%s (%d bytes)", name, info.Size()))
		}
	}
	return found, nil
}

// stage copies the stores into the data dir, to where no module looks, and prepares them there.
func (p *restorer) stage(ctx context.Context) (*plan, error) {
	dir := storage.RestoreDir(p.DataDir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make a folder for the copies: %w", err)
	}
	if err := p.heir.GiveDir(dir); err != nil {
		return nil, err
	}
	if err := storage.SpillTo(ctx, dir); err != nil {
		return nil, err
	}
	copyTo := p.copyFromFolder
	if p.Fetch != nil {
		copyTo = p.fetch
	}
	if err := copyTo(ctx, dir); err != nil {
		return nil, err
	}
	plan := &plan{
		Swap:     storage.Swap{Mark: formats.Mark{Format: storage.SwapFormat, Release: p.Release}, From: p.From, Modules: p.modules},
		Manifest: p.manifest, Staged: map[string]uint64{}, Memo: p.Memo,
	}
	for _, s := range p.selectedStores() {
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

func (p *restorer) stageOne(ctx context.Context, s Store) (RestoredStore, error) {
	path := filepath.Join(storage.RestoreDir(p.DataDir), s.File)
	done := RestoredStore{Module: s.Module}
	err := storage.Edit(ctx, path, s.Module, func(ctx context.Context, tx storage.DBTX) (err error) {
		// The store that the backup was taken of may still be somewhere, with more in it. They must not pass for each other.
		if done.StoreID, err = storage.AssignNewID(ctx, path, s.Module, tx); err == nil && p.Prepare != nil {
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
func (p *restorer) clearStage() error {
	dir := storage.RestoreDir(p.DataDir)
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
func (p *restorer) isStaged(name string) bool {
	swap := filepath.Base(storage.SwapFile(p.DataDir))
	return isStore(strings.TrimSuffix(name, ".tmp")) || storage.IsSpill(name) || name == swap || name == swap+unwritten
}

// lockModules keeps every node from the modules.
func (p *restorer) lockModules(modules []string) (locks []*storage.Lock, err error) {
	for _, m := range modules {
		l, err := storage.Acquire(storage.LockFile(p.DataDir, m), storage.ThisProcess(p.Node))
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
