package moves

import (
	"context"
	"os"
	"path/filepath"

	"holon/modules/storage"
)

// A copy in MovedDir is removed only for a later copy of the same store. One of another store may be the last that has some writes,
// because a force, a restore or --new-store has replaced that store.

// Tidy removes the copy in MovedDir of a store that has come back. Removing a large file takes time, so Take leaves it.
func (b *Journal) Tidy(module string) error {
	return b.locked(func(stored Records) error { return b.dir.tidy(b.dir.resolve(stored), module) })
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
