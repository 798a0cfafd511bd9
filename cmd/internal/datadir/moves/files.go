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
	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/formats"
)

// These folders of a data dir hold copies of databases that no module opens. incomingDir holds the copies that are being received.
// MovedDir holds the last copies of modules that have moved away.
const (
	incomingDir = "incoming"
	MovedDir    = "moved"
)

// storeSuffixes lists the endings of a store's files: "" for the database file, and then those of its SQLite journals.
var storeSuffixes = append([]string{""}, moduledb.Suffixes[:]...)

// dataDir performs the file operations for moving a module between nodes. If root creates a file, the owner of the data dir becomes
// its owner.
type dataDir struct {
	path string
	// onChange is called after each file operation. Tests set it to capture every state that a crash can leave.
	onChange func()
}

// databasePath returns the path at which a module opens its SQLite file.
func (d dataDir) databasePath(module string) string {
	return filepath.Join(d.path, store.FileOf(module))
}

func (d dataDir) incomingCopyPath(module string) string {
	return filepath.Join(d.path, incomingDir, store.FileOf(module))
}

func (d dataDir) leftBehindCopyPath(module string) string {
	return filepath.Join(d.path, MovedDir, store.FileOf(module))
}

func (d dataDir) nodeDirPath(node string) string { return filepath.Join(d.path, admin.NodesDir, node) }

// exists reports whether a file exists. A file that cannot be checked counts as existing, so that using it reports the real error.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// reconcileWithFiles corrects the stored records of module moves, by checking where the database files really are.
//
// A step that a crash has interrupted counts as done if its file was renamed. Otherwise its record is dropped. Records that a restore,
// a backup or the flag --new-store has made obsolete are dropped too.
func (d dataDir) reconcileWithFiles(stored Records) Records {
	all := append(Records(nil), stored...)
	for _, r := range stored {
		if r.State == stateForcing && exists(d.databasePath(r.Module)) { // handled first, because it replaces the module's other records
			r.StoreID, _ = moduledb.RecordedStoreID(d.path, r.Module) // opening the store reports an unreadable ID file
			all = all.withMoveOutcome(r, StateTakenOver)
		}
	}
	for _, r := range slices.Clone(all) {
		if r.Kind == KindNoFiles {
			continue
		}
		hasFile := exists(d.databasePath(r.Module))
		recordedID, _ := moduledb.RecordedStoreID(d.path, r.Module) // as above
		hasOtherStore := hasFile && recordedID != "" && recordedID != r.StoreID
		switch {
		case r.State == StateTakenOver && !hasFile && d.wasRemovedByBackupCommand(recordedID):
			all = all.withoutRecord(r)
		case r.Kind != KindCopy:
		case r.State == stateHandingOver && (hasFile || !exists(d.leftBehindCopyPath(r.Module))):
			all = all.withoutRecord(r)
		case r.State == stateHandingOver:
			all = all.withMoveOutcome(r, StateHandedOver)
		case r.State == StateHandedOver && hasOtherStore: // a restore or --new-store has put another store here
			all = all.without(func(o Record) bool {
				return o.Module == r.Module && o.State == StateHandedOver && o.Kind != KindNoFiles
			})
		case r.State != StateCopyComplete || exists(d.incomingCopyPath(r.Module)):
		case hasFile && !hasOtherStore:
			all = all.withMoveOutcome(r, StateTakenOver)
		default:
			all = all.withoutRecord(r)
		}
	}
	return all
}

// wasRemovedByBackupCommand reports whether the command "holon backup --stopped --move" has taken a database out of the data dir.
func (d dataDir) wasRemovedByBackupCommand(storeID string) bool {
	_, aside := backup.FindMovedStore(d.path, storeID)
	return aside != ""
}

// runTestHookOnSuccess calls the test hook onChange if err is nil. It returns err.
func (d dataDir) runTestHookOnSuccess(err error) error {
	if d.onChange != nil && err == nil {
		d.onChange()
	}
	return err
}

func (d dataDir) mkdir(path string) error {
	if exists(path) {
		return nil
	}
	owner, err := disk.FileOwnerOf(d.path)
	if err == nil {
		err = disk.MkdirAllSynced(path)
	}
	if err == nil {
		err = owner.GiveDir(path)
	}
	return d.runTestHookOnSuccess(err)
}

// create creates an empty file, and replaces any existing one. It does not follow a symbolic link.
func (d dataDir) create(path string) (*os.File, error) {
	owner, err := disk.FileOwnerOf(d.path)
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
	return f, d.runTestHookOnSuccess(nil)
}

// replaceFile replaces a file atomically and durably. The caller holds the lock that guards the file.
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

// errRenameNotSynced means that a file was renamed, but that a power failure may undo the rename.
var errRenameNotSynced = errors.New("not synced")

// rename renames a file, and syncs the folders involved.
func (d dataDir) rename(from, to string) error {
	if err := d.runTestHookOnSuccess(os.Rename(from, to)); err != nil {
		return err
	}
	err := disk.SyncDir(filepath.Dir(to))
	if filepath.Dir(from) != filepath.Dir(to) {
		err = errors.Join(err, disk.SyncDir(filepath.Dir(from)))
	}
	if err != nil {
		return fmt.Errorf("%s is %w: %w", to, errRenameNotSynced, err)
	}
	return nil
}

func (d dataDir) remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return d.runTestHookOnSuccess(err)
	}
	return nil
}

// removeStore deletes a database file, and then its SQLite journals.
func (d dataDir) removeStore(path string) error {
	for _, suffix := range storeSuffixes {
		if err := d.remove(path + suffix); err != nil {
			return err
		}
	}
	return nil
}

// moveStore renames a database file, and then its SQLite journals. After an interruption, a second call moves the remaining files.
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

// recordStoreID saves the ID of a module's database in the data dir. Unlike moduledb.RecordStore, it gives this database no priority if
// the cluster finds a second database of the module.
func (d dataDir) recordStoreID(module, storeID string) error {
	return d.runTestHookOnSuccess(moduledb.RecordServerStore(d.path, module, storeID, ""))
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

// previousNodeName returns the name that this node had before its host name changed, or "" if there is none. The host name changes
// when a container is recreated on the same volume.
//
// A recorded node is taken to be this node if it:
//
//   - has another host name,
//   - is configured with the same modules, and
//   - is not running.
func (d dataDir) previousNodeName(all Records, self Node) string {
	if len(all.OfNode(self.Name)) > 0 {
		return ""
	}
	r, _ := all.findLast(func(r Record) bool {
		hasOtherHost := r.Node.Host != "" && r.Node.Host != self.Host
		hasSameModules := slices.Equal(r.Node.FlagModules, self.FlagModules)
		return hasOtherHost && hasSameModules && !admin.IsNodeDirLocked(d.nodeDirPath(r.Node.Name))
	})
	return r.Node.Name
}

// removeOldCopy deletes the copy that a module left behind when it moved away. It does so only if the same database has moved back and
// is in place.
func (d dataDir) removeOldCopy(all Records, module string) error {
	r, cameBack := all.findLast(func(r Record) bool { return r.Module == module && r.State == StateTakenOver && r.Kind == KindCopy })
	if !cameBack || !exists(d.databasePath(module)) || d.leftBehindCopyHasOtherID(module, r.StoreID) {
		return nil
	}
	return d.removeStore(d.leftBehindCopyPath(module))
}

// makeRoomForLeftBehindCopy frees the path at which a module's database is kept after the module moves away. An older copy of the same
// database at that path is deleted. A copy of a different database is moved to a folder for replaced files.
func (d dataDir) makeRoomForLeftBehindCopy(module, storeID string) error {
	moved := d.leftBehindCopyPath(module)
	if err := d.mkdir(filepath.Dir(moved)); err != nil {
		return err
	}
	if !d.leftBehindCopyHasOtherID(module, storeID) {
		return d.removeStore(moved)
	}
	replacedDir, err := moduledb.MakeReplacedDir(d.path)
	if err != nil {
		return err
	}
	return d.moveStore(moved, filepath.Join(d.path, replacedDir, store.FileOf(module)))
}

// leftBehindCopyHasOtherID reports whether the folder MovedDir holds a database of the module whose ID differs from storeID. An ID that
// cannot be read counts as different.
func (d dataDir) leftBehindCopyHasOtherID(module, storeID string) bool {
	if !exists(d.leftBehindCopyPath(module)) {
		return false
	}
	copyID, err := sqlite.StoreIDOf(context.Background(), d.leftBehindCopyPath(module), module)
	return err != nil || copyID != storeID
}

// makeLinkAbsolute rewrites a relative symbolic link as an absolute one, so that it still works after a move to another folder.
func (d dataDir) makeLinkAbsolute(path string) error {
	if to, err := os.Readlink(path); err != nil || filepath.IsAbs(to) {
		return nil // not a link, or absolute already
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
