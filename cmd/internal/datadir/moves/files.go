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
	IncomingDir = "incoming"
	MovedDir    = "moved"
)

// storeSuffixes are the endings of a store's files: none for the database file, and then those of its journals.
var storeSuffixes = append([]string{""}, storage.Suffixes[:]...)

// dataDir does the file operations. What root makes belongs to the owner of the data dir.
type dataDir struct {
	path string
	// changed is called after each operation. Tests set it, to see every state that a crash can leave.
	changed func()
}

func (d dataDir) live(module string) string { return filepath.Join(d.path, storage.FileOf(module)) }

func (d dataDir) incoming(module string) string {
	return filepath.Join(d.path, IncomingDir, storage.FileOf(module))
}

func (d dataDir) moved(module string) string {
	return filepath.Join(d.path, MovedDir, storage.FileOf(module))
}

func (d dataDir) folderOf(node string) string { return filepath.Join(d.path, admin.NodesDir, node) }

// exists reports whether there is a file. One that cannot be looked at counts as there, so that its use reports why.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// resolve returns the records as the files say they are: an intent becomes its outcome or goes, and so does what was overruled.
func (d dataDir) resolve(stored Records) Records {
	all := append(Records(nil), stored...)
	for _, r := range stored {
		if r.State == forcing && exists(d.live(r.Module)) { // first, because it takes the place of the module's other records
			r.StoreID, _ = storage.RecordedStoreID(d.path, r.Module) // the store reports a note that cannot be read
			all = all.decide(r, Taken)
		}
	}
	for _, r := range slices.Clone(all) {
		if r.Kind == NoFiles {
			continue
		}
		here := exists(d.live(r.Module))
		noted, _ := storage.RecordedStoreID(d.path, r.Module) // likewise
		other := here && noted != "" && noted != r.StoreID
		switch {
		case r.State == Taken && !here && d.leftByBackup(noted):
			all = all.drop(r)
		case r.Kind != Copy:
		case r.State == giving && (here || !exists(d.moved(r.Module))):
			all = all.drop(r)
		case r.State == giving:
			all = all.decide(r, Given)
		case r.State == Given && other: // by a restore, or with --new-store
			all = all.without(func(o Record) bool { return o.Module == r.Module && o.State == Given && o.Kind != NoFiles })
		case r.State != Whole || exists(d.incoming(r.Module)):
		case here && !other:
			all = all.decide(r, Taken)
		default:
			all = all.drop(r)
		}
	}
	return all
}

// leftByBackup reports whether holon backup --stopped --move has taken a store out of the data dir.
func (d dataDir) leftByBackup(storeID string) bool {
	_, aside := backup.FindMovedStore(d.path, storeID)
	return aside != ""
}

// done reports an operation to the test that watches.
func (d dataDir) done(err error) error {
	if d.changed != nil && err == nil {
		d.changed()
	}
	return err
}

func (d dataDir) mkdir(path string) error {
	if exists(path) {
		return nil
	}
	heir, err := storage.FileOwnerOf(d.path)
	if err == nil {
		err = storage.MkdirAllSynced(path)
	}
	if err == nil {
		err = heir.GiveDir(path)
	}
	return d.done(err)
}

// create makes an empty file in the place of any other. It follows no link.
func (d dataDir) create(path string) (*os.File, error) {
	heir, err := storage.FileOwnerOf(d.path)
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
	if err := heir.Give(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, d.done(nil)
}

// replace writes a file in one step. The caller holds the lock that guards it.
func (d dataDir) replace(path string, text []byte) error {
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

// errUnsynced says that a file has its new name, and may have its old one again after a loss of power.
var errUnsynced = errors.New("not synced")

func (d dataDir) rename(from, to string) error {
	if err := d.done(os.Rename(from, to)); err != nil {
		return err
	}
	err := storage.SyncDir(filepath.Dir(to))
	if filepath.Dir(from) != filepath.Dir(to) {
		err = errors.Join(err, storage.SyncDir(filepath.Dir(from)))
	}
	if err != nil {
		return fmt.Errorf("%s is %w: %w", to, errUnsynced, err)
	}
	return nil
}

func (d dataDir) remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return d.done(err)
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

// note has the data dir remember a store that has no more right than any other.
func (d dataDir) note(module, storeID string) error {
	return d.done(storage.RecordServerStore(d.path, module, storeID, ""))
}

func (d dataDir) read() (Records, error) {
	path := filepath.Join(d.path, File)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var file onDisk
	if err == nil {
		err = formats.Decode("it", text, format, &file)
	}
	if err == nil {
		err = file.Moves.check()
	}
	if err != nil {
		return nil, fmt.Errorf("read %s, which says what modules have moved to or from this data dir: %w", path, err)
	}
	return file.Moves, nil
}

// formerName returns the name under which a node has made its records before its host name changed, as that of a container does when it is
// made anew on its volume. That is a node with the same flags on another host, which is not running. It returns "" for none.
func (d dataDir) formerName(all Records, self Node) string {
	if len(all.Of(self.Name)) > 0 {
		return ""
	}
	r, _ := all.last(func(r Record) bool {
		return r.Node.Host != "" && r.Node.Host != self.Host && slices.Equal(r.Node.Flags, self.Flags) && !datadir.InUse(d.folderOf(r.Node.Name))
	})
	return r.Node.Name
}

func (d dataDir) tidy(all Records, module string) error {
	r, back := all.last(func(r Record) bool { return r.Module == module && r.State == Taken && r.Kind == Copy })
	if !back || !exists(d.live(module)) || d.keepsOther(module, r.StoreID) {
		return nil
	}
	return d.removeStore(d.moved(module))
}

// clearMoved makes room in MovedDir for a copy of a store. The copy of another store goes to a folder of replaced files.
func (d dataDir) clearMoved(module, storeID string) error {
	moved := d.moved(module)
	if err := d.mkdir(filepath.Dir(moved)); err != nil {
		return err
	}
	if !d.keepsOther(module, storeID) {
		return d.removeStore(moved)
	}
	aside, err := storage.MakeReplacedDir(d.path)
	if err != nil {
		return err
	}
	return d.moveStore(moved, filepath.Join(d.path, aside, storage.FileOf(module)))
}

// keepsOther reports whether MovedDir has a file of a module that is not known to be a copy of that store.
func (d dataDir) keepsOther(module, storeID string) bool {
	if !exists(d.moved(module)) {
		return false
	}
	var kept string
	err := storage.View(context.Background(), d.moved(module), module, func(ctx context.Context, db storage.DBTX) error {
		return db.QueryRowContext(ctx, "SELECT store_id FROM holon_store").Scan(&kept)
	})
	return err != nil || kept != storeID
}

// anchor makes a relative link absolute, so that it leads to the same file from another folder.
func (d dataDir) anchor(path string) error {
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
