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
func (p *restorer) selectModules() (err error) {
	p.modules = slices.Compact(slices.Sorted(slices.Values(p.Only)))
	if p.Fetch != nil {
		if len(p.Only) == 0 {
			return errors.New("a restore with Fetch needs Only, to know the modules")
		}
		return nil
	}
	if p.manifest, err = Read(p.From); err != nil {
		return err
	}
	available := p.manifest.Modules()
	for _, name := range p.Only {
		if !slices.Contains(available, name) {
			return fmt.Errorf("backup %s has no module %q, but %s", p.From, name, strings.Join(available, ", "))
		}
	}
	if len(p.Only) == 0 {
		p.modules = available
	}
	return nil
}

// selectedStores returns the manifest's entries for the modules to restore.
func (p *restorer) selectedStores() []Store {
	return slices.DeleteFunc(slices.Clone(p.manifest.Stores), func(s Store) bool { return !slices.Contains(p.modules, s.Module) })
}

// copyFromFolder copies the selected files of a backup that Take has written into dir.
func (p *restorer) copyFromFolder(ctx context.Context, dir string) error {
	need := Manifest{Stores: p.selectedStores()}.Bytes()
	if p.Prepare != nil {
		need *= 2 // it may change every page, and keeps what was there until it is done
	}
	if err := checkRoom(p.DataDir, need, 0); err != nil {
		return err
	}
	for _, s := range p.selectedStores() {
		if err := copyFile(ctx, filepath.Join(p.From, s.File), filepath.Join(dir, s.File), s, p.heir); err != nil {
			return fmt.Errorf("copy module %s: %w", s.Module, err)
		}
	}
	return nil
}

// fetch calls Fetch to write the files into dir. It validates the manifest, and sets the mode and the owner of each file.
func (p *restorer) fetch(ctx context.Context, dir string) (err error) {
	if p.manifest, err = p.Fetch(ctx, dir); err != nil {
		return err
	}
	if !slices.Equal(p.manifest.Modules(), p.modules) {
		return fmt.Errorf("fetched the modules %v instead of %v", p.manifest.Modules(), p.modules)
	}
	for _, s := range p.manifest.Stores {
		if err := s.validate(); err != nil {
			return err
		}
		file, err := os.OpenFile(filepath.Join(dir, s.File), os.O_RDWR|syscall.O_NOFOLLOW, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(file.Chmod(0o600), p.heir.Give(file), file.Sync(), file.Close()); err != nil {
			return err
		}
	}
	return nil
}
