package moves

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/modules/storage"
	"holon/modules/storage/backup"
	"holon/transport/formats"
)

// The folders of a data dir for files that no module opens.
const (
	incomingDir = "incoming"
	MovedDir    = "moved"
)

// storeSuffixes are the endings of a store's files: none for the database file, and then those of its journals.
var storeSuffixes = append([]string{""}, storage.Suffixes[:]...)

// dataDir does the file operations. What root makes belongs to the owner of the data dir.
type dataDir struct {
	path string
	// onChange is called after each operation. Tests set it, to see every state that a crash can leave.
	onChange func()
}

func (d dataDir) livePath(module string) string { return filepath.Join(d.path, storage.FileOf(module)) }

func (d dataDir) incomingPath(module string) string {
	return filepath.Join(d.path, incomingDir, storage.FileOf(module))
}

func (d dataDir) movedPath(module string) string {
	return filepath.Join(d.path, MovedDir, storage.FileOf(module))
}

func (d dataDir) nodeDirPath(node string) string { return filepath.Join(d.path, admin.NodesDir, node) }

// exists reports whether there is a file. One that cannot be looked at counts as there, so that its use reports why.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// reconcileWithFiles returns the records as the files say they are: an intent becomes its outcome or goes, and so does what was overruled.
func (d dataDir) reconcileWithFiles(stored Records) Records {
	all := append(Records(nil), stored...)
	for _, r := range stored {
		if r.State == stateForcing && exists(d.livePath(r.Module)) { // first, because it takes the place of the module's other records
			r.StoreID, _ = storage.RecordedStoreID(d.path, r.Module) // the store reports a note that cannot be read
			all = all.withDecision(r, StateTakenOver)
		}
	}
	for _, r := range slices.Clone(all) {
		if r.Kind == KindNoFiles {
			continue
		}
		hasFile := exists(d.livePath(r.Module))
		recordedID, _ := storage.RecordedStoreID(d.path, r.Module) // likewise
		hasOtherStore := hasFile && recordedID != "" && recordedID != r.StoreID
		switch {
		case r.State == StateTakenOver && !hasFile && d.wasMovedByBackup(recordedID):
			all = all.withoutRecord(r)
		case r.Kind != KindCopy:
		case r.State == stateHandingOver && (hasFile || !exists(d.movedPath(r.Module))):
			all = all.withoutRecord(r)
		case r.State == stateHandingOver:
			all = all.withDecision(r, StateHandedOver)
		case r.State == StateHandedOver && hasOtherStore: // by a restore, or with --new-store
			all = all.without(func(o Record) bool {
				return o.Module == r.Module && o.State == StateHandedOver && o.Kind != KindNoFiles
			})
		case r.State != StateCopyComplete || exists(d.incomingPath(r.Module)):
		case hasFile && !hasOtherStore:
			all = all.withDecision(r, StateTakenOver)
		default:
			all = all.withoutRecord(r)
		}
	}
	return all
}

// wasMovedByBackup reports whether holon backup --stopped --move has taken a store out of the data dir.
func (d dataDir) wasMovedByBackup(storeID string) bool {
	_, aside := backup.FindMovedStore(d.path, storeID)
	return aside != ""
}

// reportChange reports an operation to the test that watches.
func (d dataDir) reportChange(err error) error {
	if d.onChange != nil && err == nil {
		d.onChange()
	}
	return err
}

func (d dataDir) mkdir(path string) error {
	if exists(path) {
		return nil
	}
	owner, err := storage.FileOwnerOf(d.path)
	if err == nil {
		err = storage.MkdirAllSynced(path)
	}
	if err == nil {
		err = owner.GiveDir(path)
	}
	return d.reportChange(err)
}

// create makes an empty file in the place of any other. It follows no link.
func (d dataDir) create(path string) (*os.File, error) {
	owner, err := storage.FileOwnerOf(d.path)
	if err == nil {
		err = d.remove(path)
	}
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if err := owner.Give(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, d.reportChange(nil)
}

// replaceFile writes a file in one step. The caller holds the lock that guards it.
func (d dataDir) replaceFile(path string, text []byte) error {
	f, err := d.create(path + ".new")
	if err != nil {
		return err
	}
	if _, err = f.Write(text); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return d.rename(f.Name(), path)
}

// errRenameNotSynced says that a file has its new name, and may have its old one again after a loss of power.
var errRenameNotSynced = errors.New("not synced")

func (d dataDir) rename(from, to string) error {
	if err := d.reportChange(os.Rename(from, to)); err != nil {
		return err
	}
	err := storage.SyncDir(filepath.Dir(to))
	if filepath.Dir(from) != filepath.Dir(to) {
		err = errors.Join(err, storage.SyncDir(filepath.Dir(from)))
	}
	if err != nil {
		return fmt.Errorf("%s is %w: %w", to, errRenameNotSynced, err)
	}
	return nil
}

func (d dataDir) remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return d.reportChange(err)
	}
	return nil
}

// removeStore removes a database file, and then its journals.
func (d dataDir) removeStore(path string) error {
	for _, suffix := range storeSuffixes {
		if err := d.remove(path + suffix); err != nil {
			return err
		}
	}
	return nil
}

// moveStore moves a database file, and then its journals. Run again, it moves what is left.
func (d dataDir) moveStore(from, to string) error {
	for _, suffix := range storeSuffixes {
		if !exists(from + suffix) {
			continue
		}
		if err := d.rename(from+suffix, to+suffix); err != nil {
			return err
		}
	}
	return nil
}

// recordStoreID has the data dir remember a store that has no more right than any other.
func (d dataDir) recordStoreID(module, storeID string) error {
	return d.reportChange(storage.RecordServerStore(d.path, module, storeID, ""))
}

func (d dataDir) readRecords() (Records, error) {
	path := filepath.Join(d.path, FileName)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var file journalFile
	if err == nil {
		err = formats.Decode("it", text, formatVersion, &file)
	}
	if err == nil {
		err = file.Moves.validate()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s, which records the modules that have moved to or from this data dir: %w", path, err)
	}
	return file.Moves, nil
}

// previousNodeName returns the name under which a node has made its records before its host name changed, as that of a container does when it is
// made anew on its volume. That is a node with the same flags on another host, which is not running. It returns "" for none.
func (d dataDir) previousNodeName(all Records, self Node) string {
	if len(all.OfNode(self.Name)) > 0 {
		return ""
	}
	r, _ := all.findLast(func(r Record) bool {
		return r.Node.Host != "" && r.Node.Host != self.Host && slices.Equal(r.Node.FlagModules, self.FlagModules) && !datadir.IsNodeDirLocked(d.nodeDirPath(r.Node.Name))
	})
	return r.Node.Name
}

func (d dataDir) removeOldCopy(all Records, module string) error {
	r, cameBack := all.findLast(func(r Record) bool { return r.Module == module && r.State == StateTakenOver && r.Kind == KindCopy })
	if !cameBack || !exists(d.livePath(module)) || d.hasCopyOfOtherStore(module, r.StoreID) {
		return nil
	}
	return d.removeStore(d.movedPath(module))
}

// clearMovedPath makes room in MovedDir for a copy of a store. The copy of another store goes to a folder of replaced files.
func (d dataDir) clearMovedPath(module, storeID string) error {
	moved := d.movedPath(module)
	if err := d.mkdir(filepath.Dir(moved)); err != nil {
		return err
	}
	if !d.hasCopyOfOtherStore(module, storeID) {
		return d.removeStore(moved)
	}
	replacedDir, err := storage.MakeReplacedDir(d.path)
	if err != nil {
		return err
	}
	return d.moveStore(moved, filepath.Join(d.path, replacedDir, storage.FileOf(module)))
}

// hasCopyOfOtherStore reports whether MovedDir has a file of a module that is not known to be a copy of that store.
func (d dataDir) hasCopyOfOtherStore(module, storeID string) bool {
	if !exists(d.movedPath(module)) {
		return false
	}
	var copyID string
	err := storage.View(context.Background(), d.movedPath(module), module, func(ctx context.Context, db storage.DBTX) error {
		return db.QueryRowContext(ctx, "SELECT store_id FROM holon_store").Scan(&copyID)
	})
	return err != nil || copyID != storeID
}

// makeLinkAbsolute makes a relative link absolute, so that it leads to the same file from another folder.
func (d dataDir) makeLinkAbsolute(path string) error {
	if to, err := os.Readlink(path); err != nil || filepath.IsAbs(to) {
		return nil // it is no link, or needs no change
	}
	full, err := filepath.Abs(path)
	if err == nil {
		full, err = filepath.EvalSymlinks(full)
	}
	if err == nil {
		err = d.remove(path + ".new")
	}
	if err == nil {
		err = os.Symlink(full, path+".new")
	}
	if err != nil {
		return err
	}
	return d.rename(path+".new", path)
}
