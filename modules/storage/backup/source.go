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

// source is where a restore gets its files.
type source interface {
	// modules are those to restore, in order.
	modules() []string
	// verify checks what can be checked before anything is written.
	verify(ctx context.Context) error
	// copyTo writes the modules' files into dir, and returns the manifest of the backup.
	copyTo(ctx context.Context, dir string) (Manifest, error)
}

func (p *restorer) source() (source, error) {
	if p.Fetch != nil {
		if len(p.Only) == 0 {
			return nil, errors.New("a restore with Fetch needs Only, to know the modules")
		}
		return fetched{p}, nil
	}
	m, err := Read(p.From)
	if err != nil {
		return nil, err
	}
	for _, name := range p.Only {
		if !slices.Contains(m.Modules(), name) {
			return nil, fmt.Errorf("backup %s has no module %q, but %s", p.From, name, strings.Join(m.Modules(), ", "))
		}
	}
	return inFolder{p: p, all: m, chosen: Manifest{Stores: slices.DeleteFunc(slices.Clone(m.Stores), func(s Store) bool {
		return len(p.Only) > 0 && !slices.Contains(p.Only, s.Module)
	})}}, nil
}

// inFolder is a backup that Take has written.
type inFolder struct {
	p           *restorer
	all, chosen Manifest
}

func (f inFolder) modules() []string { return f.chosen.Modules() }

func (f inFolder) verify(ctx context.Context) error { return verify(ctx, f.p.From, f.chosen.Stores) }

func (f inFolder) copyTo(ctx context.Context, dir string) (Manifest, error) {
	need := f.chosen.Bytes()
	if f.p.Prepare != nil {
		need *= 2 // it may change every page, and keeps what was there until it is done
	}
	if err := checkRoom(f.p.DataDir, need, 0); err != nil {
		return Manifest{}, err
	}
	for _, s := range f.chosen.Stores {
		if err := copyFile(ctx, filepath.Join(f.p.From, s.File), filepath.Join(dir, s.File), s, f.p.heir); err != nil {
			return Manifest{}, fmt.Errorf("copy module %s: %w", s.Module, err)
		}
	}
	return f.all, nil
}

// fetched is a backup that RestoreParams.Fetch provides.
type fetched struct{ p *restorer }

func (f fetched) modules() []string { return slices.Compact(slices.Sorted(slices.Values(f.p.Only))) }

func (fetched) verify(context.Context) error { return nil }

func (f fetched) copyTo(ctx context.Context, dir string) (Manifest, error) {
	m, err := f.p.Fetch(ctx, dir)
	if err != nil {
		return Manifest{}, err
	}
	if !slices.Equal(m.Modules(), f.modules()) {
		return Manifest{}, fmt.Errorf("fetched the modules %v instead of %v", m.Modules(), f.modules())
	}
	for _, s := range m.Stores {
		if err := s.validate(); err != nil {
			return Manifest{}, err
		}
		file, err := os.OpenFile(filepath.Join(dir, s.File), os.O_RDWR|syscall.O_NOFOLLOW, 0)
		if err != nil {
			return Manifest{}, err
		}
		if err := errors.Join(file.Chmod(0o600), f.p.heir.Give(file), file.Sync(), file.Close()); err != nil {
			return Manifest{}, err
		}
	}
	return m, nil
}
