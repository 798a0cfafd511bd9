package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// selectModules determines which modules to restore. For a backup in a folder, it also reads the manifest.
func (r *restorer) selectModules() (err error) {
	r.modules = slices.Compact(slices.Sorted(slices.Values(r.Only)))
	if r.Fetch != nil {
		if len(r.Only) == 0 {
			return errors.New("a restore with Fetch must list its modules in Only")
		}
		return nil
	}
	if r.manifest, err = Read(r.From); err != nil {
		return err
	}
	available := r.manifest.Modules()
	for _, name := range r.Only {
		if !slices.Contains(available, name) {
			return fmt.Errorf("backup %s has no module %q, but %s", r.From, name, strings.Join(available, ", "))
		}
	}
	if len(r.Only) == 0 {
		r.modules = available
	}
	return nil
}

// selectedStores returns the manifest's entries for the modules to restore.
func (r *restorer) selectedStores() []Store {
	return slices.DeleteFunc(slices.Clone(r.manifest.Stores), func(s Store) bool { return !slices.Contains(r.modules, s.Module) })
}

// copyFromFolder copies the selected files from the backup's folder into dir.
func (r *restorer) copyFromFolder(ctx context.Context, dir string) error {
	need := Manifest{Stores: r.selectedStores()}.Bytes()
	if r.Prepare != nil {
		need *= 2 // Prepare may change every page, and the journal keeps the old pages until the commit
	}
	if err := CheckFreeSpace(r.DataDir, need, 0); err != nil {
		return err
	}
	for _, s := range r.selectedStores() {
		if err := copyFile(ctx, filepath.Join(r.From, s.File), filepath.Join(dir, s.File), s, r.owner); err != nil {
			return fmt.Errorf("copy module %s: %w", s.Module, err)
		}
	}
	return nil
}

// fetchFiles downloads the backup's files into dir with RestoreParams.Fetch. It validates the manifest, and sets the mode and the owner of
// each file.
func (r *restorer) fetchFiles(ctx context.Context, dir string) (err error) {
	if r.manifest, err = r.Fetch(ctx, dir); err != nil {
		return err
	}
	if !slices.Equal(r.manifest.Modules(), r.modules) {
		return fmt.Errorf("fetched the modules %v instead of %v", r.manifest.Modules(), r.modules)
	}
	for _, s := range r.manifest.Stores {
		if err := s.validate(); err != nil {
			return err
		}
		file, err := os.OpenFile(filepath.Join(dir, s.File), os.O_RDWR|syscall.O_NOFOLLOW, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(file.Chmod(0o600), r.owner.Give(file), file.Sync(), file.Close()); err != nil {
			return err
		}
	}
	return nil
}
