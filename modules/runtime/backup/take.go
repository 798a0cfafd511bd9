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

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
)

// Params are the arguments of Take.
type Params struct {
	// Stores are the open databases to copy, all as of one instant.
	Stores []*moduledb.DB
	// To is the folder for the backup. It must be empty or not exist yet, and its parent must exist.
	To string
	// Node and Version are written into the manifest.
	Node, Version string
	// Topology is JSON that says where the modules that are missing from this backup keep their data. Take copies it into the backup's
	// manifest unchanged.
	Topology json.RawMessage
	// Reserve is how many bytes must stay free on the backup's disk, and on the disks of the live databases.
	Reserve int64
	// Summary computes statistics for the manifest, such as the number of events, from the copy of one database. It may be nil.
	Summary func(context.Context, sqlconn.DBTX) (map[string]int64, error)
	// Progress is called with the number of bytes of a module's file that have been copied so far. It may be nil.
	Progress func(module string, done, total int64)
	// Log receives the backup's log messages. It may be nil.
	Log *slog.Logger

	// onPublish is a test hook that runs just before and just after the folder gets its final name.
	onPublish func(after bool)
	// stoppedCut holds the database snapshots to copy if the node is stopped. owner is the user who must own the backup's files. Only
	// TakeStopped sets these two fields.
	stoppedCut *sqlite.Cut
	owner      disk.FileOwner
}

// Take writes a backup of open databases to the folder p.To. It pauses writers briefly at the start, and never blocks reads. If Take
// returns nil, the folder holds a verified backup. If it returns an error, it leaves no backup behind.
//
// Besides errors of ctx and the file system, Take returns:
//   - *TargetError if the folder cannot be used, before anything is written;
//   - *NoSpaceError if a disk is low on space, before or during the copy;
//   - *disk.LockedError if another process is writing the same backup;
//   - *store.CorruptError if a database is damaged;
//   - the status Unavailable if a database is closed, or its writer cannot be paused.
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
	t, err := createTargetDir(p)
	if err != nil {
		return Manifest{}, err
	}
	if m, err = writeBackup(ctx, p, t); err == nil {
		err = t.renameToFinalName(p)
	}
	if err != nil {
		return Manifest{}, errors.Join(fmt.Errorf("take a backup: %w", explainFullDisk(t.partialDir, err)), t.discard())
	}
	p.Log.Info("backup taken", "dir", t.dir, "bytes", m.Bytes(),
		"held", (time.Duration(m.HeldMicros) * time.Microsecond).String(), "took", time.Since(began).String())
	return m, nil
}

// writeBackup writes the copies of the databases and the manifest into the temporary folder <name>.partial.
func writeBackup(ctx context.Context, p Params, t *targetDir) (Manifest, error) {
	m, err := copyDatabases(ctx, p, t)
	if err != nil {
		return Manifest{}, err
	}
	// All snapshots are closed now, so the journals do not grow while the copies are checked.
	for i, s := range m.Stores {
		if m.Stores[i], err = DescribeStore(ctx, t.partialDir, s.Module, p.Summary); err != nil {
			return Manifest{}, fmt.Errorf("copy of module %s: %w", s.Module, p.attributeCorruptionToLiveFile(s.Module, err))
		}
	}
	if err := writeJSON(filepath.Join(t.partialDir, manifestFile), m, p.owner); err != nil {
		return Manifest{}, err
	}
	return m, t.setOwner(m, p.owner)
}

// copyDatabases copies all databases into the backup's folder, as of one instant.
func copyDatabases(ctx context.Context, p Params, t *targetDir) (_ Manifest, err error) {
	cut := p.stoppedCut
	if cut == nil {
		if cut, err = moduledb.TakeCut(ctx, p.Stores); err != nil {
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
	if err := CheckFreeSpace(t.partialDir, total, p.Reserve); err != nil {
		return Manifest{}, err
	}
	p.Log.Info("taking a backup", "dir", t.dir, "bytes", total, "held", cut.Held.String())
	m := Manifest{
		Format: Format, Holon: p.Version, Node: p.Node, TakenAt: cut.At, HeldMicros: cut.Held.Microseconds(), Stopped: p.stoppedCut != nil,
		Topology: p.Topology,
	}
	for _, s := range cut.Snapshots {
		store := Store{Module: s.Module(), File: store.FileOf(s.Module())}
		err := s.Copy(ctx, filepath.Join(t.partialDir, store.File), p.progressFunc(store.Module))
		if err := errors.Join(err, s.Close(ctx)); err != nil {
			return Manifest{}, err
		}
		m.Stores = append(m.Stores, store)
	}
	return m, nil
}

// DescribeStore checks the copy of a module's database in dir, and returns its entry for a manifest. summary is as in [Params].
func DescribeStore(ctx context.Context, dir, module string, summary func(context.Context, sqlconn.DBTX) (map[string]int64, error)) (Store, error) {
	file := store.FileOf(module)
	path := filepath.Join(dir, file)
	contents, err := sqlite.Examine(ctx, path, module)
	if err != nil {
		return Store{}, fmt.Errorf("examine %s: %w", file, err)
	}
	s := Store{Module: module, File: file, StoreID: contents.StoreID, Schema: contents.Schema, Rows: contents.Rows}
	if summary != nil {
		err := sqlite.View(ctx, path, module, func(ctx context.Context, db sqlconn.DBTX) (err error) {
			s.Summary, err = summary(ctx, db)
			return err
		})
		if err != nil {
			return Store{}, fmt.Errorf("summarise %s: %w", file, err)
		}
	}
	s.SHA256, s.Bytes, err = hashFile(ctx, path, io.Discard)
	return s, err
}

const (
	// journalReserveBytes is the space that must stay free on a live database's disk during a backup, in addition to Params.Reserve.
	// The write-ahead logs grow by much less between two checks of the free space.
	journalReserveBytes = 16 << 20
	// spaceCheckBytes is how many bytes are copied between two checks of the free space.
	spaceCheckBytes = 8 << 20
)

// checkJournalSpace fails if the disk of a live database is about to run low on space. A database's write-ahead log keeps growing
// until the backup has copied it. A failed backup is better than a node that cannot write.
func (p *Params) checkJournalSpace() error {
	if p.stoppedCut != nil {
		return nil // stopped stores have no writers, and a low disk may be the reason for the move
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

// progressFunc returns the callback for the copy of a module. The callback reports progress, and checks the free space at intervals.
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

// attributeCorruptionToLiveFile rewrites a *store.CorruptError so that it names the live database file instead of its copy in the
// backup. Both have the same damage. The copy will be deleted, and the operator has to repair the live file.
func (p *Params) attributeCorruptionToLiveFile(module string, err error) error {
	corrupt, ok := errors.AsType[*store.CorruptError](err)
	if !ok {
		return err
	}
	path := store.FileOf(module)
	for _, d := range p.Stores {
		if d.Module() == module {
			path = filepath.Join(d.Dir(), path)
		}
	}
	return &store.CorruptError{Module: module, Path: path, Err: fmt.Errorf("found in its copy: %w", corrupt.Err)}
}
