package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"time"

	"holon/modules/storage"
)

// Params are what Take needs.
type Params struct {
	// Stores are open. What they hold is copied as of one instant.
	Stores []*storage.DB
	// To is a folder that is not there yet, in one that is, or an empty one.
	To string
	// Node and Version are written into the manifest.
	Node, Version string
	// Topology goes into the manifest too. It says where the modules are that the backup does not have; this package does not read it.
	Topology json.RawMessage
	// Reserve is how many bytes must stay free on the disk that holds To, and on those of the stores.
	Reserve int64
	// Summary returns what is counted of a store beside its rows, from its copy; it may be nil.
	Summary func(context.Context, storage.DBTX) (map[string]int64, error)
	// Progress is told how much of a module's file is copied, in bytes; it may be nil.
	Progress func(module string, done, total int64)
	// Log may be nil.
	Log *slog.Logger

	// onPublish is called by tests just before and after the folder gets its name.
	onPublish func(after bool)
	// stoppedCut is the cut of stores that no node runs, and heir who gets their backup.
	stoppedCut *storage.Cut
	owner      storage.FileOwner
}

// Take makes a backup of running stores in the folder p.To. Writers stand still for a moment at its beginning and reads
// never. The folder is there when Take returns nil, verified, and not at all when it returns an error.
//
// Errors: *TargetError before anything is written, *NoSpaceError then and when a disk gets low meanwhile,
// *storage.LockedError when another process makes the same backup, *storage.CorruptError when a store is damaged,
// Unavailable when one is closed or its writer does not stand still, ctx's, and those of the file system.
func Take(ctx context.Context, p Params) (m Manifest, err error) {
	began := time.Now()
	if len(p.Stores) == 0 {
		return Manifest{}, errors.New("take a backup: no stores are given")
	}
	if p.Log == nil {
		p.Log = slog.New(slog.DiscardHandler)
	}
	if err := p.checkJournalSpace(); err != nil {
		return Manifest{}, fmt.Errorf("take a backup: %w", err)
	}
	t, err := createTarget(p.To, p)
	if err != nil {
		return Manifest{}, fmt.Errorf("take a backup: %w", err)
	}
	if m, err = writeBackup(ctx, p, t); err == nil {
		err = t.publish(p)
	}
	if err != nil {
		return Manifest{}, errors.Join(fmt.Errorf("take a backup: %w", explainFullDisk(t.partialDir, err)), t.discard())
	}
	p.Log.Info("backup taken", "dir", t.dir, "bytes", m.Bytes(),
		"held", (time.Duration(m.HeldMicros) * time.Microsecond).String(), "took", time.Since(began).String())
	return m, nil
}

func writeBackup(ctx context.Context, p Params, t *targetDir) (Manifest, error) {
	m, err := copyStores(ctx, p, t)
	if err != nil {
		return Manifest{}, err
	}
	// No snapshot is open any more: nobody's journal grows while the copies are read.
	for i := range m.Stores {
		if err := m.Stores[i].readContents(ctx, p, t); err != nil {
			return Manifest{}, fmt.Errorf("copy of module %s: %w", m.Stores[i].Module, p.attributeCorruption(m.Stores[i].Module, err))
		}
	}
	if err := writeJSON(filepath.Join(t.partialDir, manifestFile), m, p.owner); err != nil {
		return Manifest{}, err
	}
	return m, t.setOwner(m, p.owner)
}

// copyStores copies all stores as of one instant.
func copyStores(ctx context.Context, p Params, t *targetDir) (_ Manifest, err error) {
	cut := p.stoppedCut
	if cut == nil {
		if cut, err = storage.TakeCut(ctx, p.Stores); err != nil {
			return Manifest{}, err
		}
	}
	defer func() { err = errors.Join(err, cut.Close(ctx)) }()
	var total int64
	for _, s := range cut.Snapshots {
		n, err := s.Size(ctx)
		if err != nil {
			return Manifest{}, err
		}
		total += n
	}
	if err := checkFreeSpace(t.partialDir, total, p.Reserve); err != nil {
		return Manifest{}, err
	}
	p.Log.Info("taking a backup", "dir", t.dir, "bytes", total, "held", cut.Held.String())
	m := Manifest{
		Format: Format, Holon: p.Version, Node: p.Node, TakenAt: cut.At, HeldMicros: cut.Held.Microseconds(), Stopped: p.stoppedCut != nil,
		Topology: p.Topology,
	}
	for _, s := range cut.Snapshots {
		store := Store{Module: s.Module(), File: storage.FileOf(s.Module())}
		err := s.Copy(ctx, filepath.Join(t.partialDir, store.File), p.progressFunc(store.Module))
		if err := errors.Join(err, s.Close(ctx)); err != nil {
			return Manifest{}, err
		}
		m.Stores = append(m.Stores, store)
	}
	return m, nil
}

// readContents reads all of a copy and notes what it holds.
func (s *Store) readContents(ctx context.Context, p Params, t *targetDir) error {
	path := filepath.Join(t.partialDir, s.File)
	contents, err := storage.Examine(ctx, path, s.Module)
	if err != nil {
		return fmt.Errorf("examine %s: %w", s.File, err)
	}
	s.StoreID, s.Schema, s.Rows = contents.StoreID, contents.Schema, contents.Rows
	if p.Summary != nil {
		err := storage.View(ctx, path, s.Module, func(ctx context.Context, db storage.DBTX) (err error) {
			s.Summary, err = p.Summary(ctx, db)
			return err
		})
		if err != nil {
			return fmt.Errorf("summarise %s: %w", s.File, err)
		}
	}
	s.SHA256, s.Bytes, err = hashFile(ctx, path, io.Discard)
	return err
}

const (
	// journalReserveBytes is how many bytes stay free, beside what the node reserves, while copies are made: what writers add to
	// the journals until the next look, many times over.
	journalReserveBytes = 16 << 20
	// spaceCheckBytes is how much is copied between two looks, in bytes.
	spaceCheckBytes = 8 << 20
)

// checkJournalSpace fails when a disk that holds one of the stores is about to get low. As long as a store is copied its
// journal only grows, and a node without a backup is better than one that takes no writes.
func (p *Params) checkJournalSpace() error {
	if p.stoppedCut != nil {
		return nil // nobody writes, and a low disk is a good reason to move
	}
	for _, d := range p.Stores {
		free, err := d.Free()
		if err != nil {
			return err
		}
		if need := p.Reserve + journalReserveBytes; free < need {
			return &NoSpaceError{Dir: d.Dir(), Need: need, Free: free, Journals: true}
		}
	}
	return nil
}

// progressFunc returns what is told of the progress of a module's copy.
func (p *Params) progressFunc(module string) func(done, total int64) error {
	var checkedAt int64
	return func(done, total int64) error {
		if p.Progress != nil {
			p.Progress(module, done, total)
		}
		if done-checkedAt < spaceCheckBytes {
			return nil
		}
		checkedAt = done
		return p.checkJournalSpace()
	}
}

// attributeCorruption says of damage in a module's copy that the store has it: a copy is made of the store's own pages, and it is
// the store that somebody has to look after, not a folder that will be gone.
func (p *Params) attributeCorruption(module string, err error) error {
	corrupt, ok := errors.AsType[*storage.CorruptError](err)
	if !ok {
		return err
	}
	path := storage.FileOf(module)
	for _, d := range p.Stores {
		if d.Module() == module {
			path = filepath.Join(d.Dir(), path)
		}
	}
	return &storage.CorruptError{Module: module, Path: path, Err: fmt.Errorf("found in its copy: %w", corrupt.Err)}
}
