package storage

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	codes "modernc.org/sqlite/lib"

	"holon/modules/storage/internal/disk"
	"holon/modules/storage/internal/sqlitefile"
	"holon/transport/formats"
	"holon/transport/status"
)

// sqliteFile is the SQLite file of a module on disk. It checks the file, records damage, and translates SQLite's errors. It keeps no
// connection, so it also serves commands that work on the data of a stopped node.
type sqliteFile struct {
	module, dir, path string
	log               *slog.Logger
	progress          *openProgress
	diskFull          *diskFullState

	// corruption is set once by the first error that says the file is damaged.
	corruption atomic.Pointer[error]
	// openSnapshots is how many are open. Each keeps the journal.
	openSnapshots atomic.Int32
}

// translateError gives the database's errors the meaning they have outside this package. Errors of others, those that a
// store has put into the closed set already among them, are returned as they are.
func (f *sqliteFile) translateError(err error) error {
	var full bool
	switch sqlitefile.PrimaryCode(err) {
	case codes.SQLITE_READONLY, codes.SQLITE_PERM:
		return cmp.Or(f.permissionError(), err)
	case codes.SQLITE_CORRUPT, codes.SQLITE_NOTADB:
		if errors.Is(err, ErrCorrupt) {
			return err
		}
		return f.markCorrupt(err)
	case codes.SQLITE_FULL:
		full = true
	case codes.SQLITE_IOERR, codes.SQLITE_CANTOPEN:
		// Some of the files are made and grown in ways that report no reason, that of the readers' index among them.
		if full = disk.IsFull(filepath.Dir(sqlitefile.Resolve(f.path)), spillPrefix); !full {
			return cmp.Or(f.permissionError(), err)
		}
	default:
		full = disk.IsFullError(err)
	}
	if _, isStatus := errors.AsType[*status.Error](err); full && !isStatus {
		return f.diskFull.fullError(err)
	}
	return err
}

// permissionError finds out which of the files this user may not write to, nil for none: the database says only that it could not.
func (f *sqliteFile) permissionError() error {
	for _, path := range []string{filepath.Dir(f.path), f.path, f.path + "-wal", f.path + "-shm"} {
		if err := unix.Access(path, unix.W_OK); errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS) {
			return &fs.PathError{Op: "write to", Path: path, Err: err}
		}
	}
	return nil
}

// markCorrupt remembers that the file is damaged, so that nothing is written to it any more.
func (f *sqliteFile) markCorrupt(err error) error {
	return f.markUnusable(asCorruptError(f.module, f.path, err))
}

// markUnusable remembers what is wrong with the file.
func (f *sqliteFile) markUnusable(err error) error {
	f.corruption.CompareAndSwap(nil, &err)
	return err
}

// checkRestoreFinished refuses a module whose restore did not come to its end. One that had not exchanged a file yet has
// changed nothing. The caller holds the module's lock, so no restore is running.
func (f *sqliteFile) checkRestoreFinished() error {
	text, err := os.ReadFile(SwapFile(f.dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check for an unfinished restore: %w", err)
	}
	var s Swap
	if err := formats.Decode(SwapFile(f.dir), text, SwapFormat, &s); err != nil {
		return fmt.Errorf("read %s: %w", SwapFile(f.dir), err)
	}
	if !slices.Contains(s.Modules, f.module) {
		return nil
	}
	return &UnfinishedRestoreError{Dir: f.dir, Swap: s}
}

// checkStoreID refuses a file that is not the store that is remembered. id is nil for one that nobody has used yet.
func (f *sqliteFile) checkStoreID(record *storeRecord, id *identity) error {
	switch {
	case record == nil:
		return nil
	case id == nil:
		return f.markLost(record, "holds no store", false)
	case id.storeID != record.StoreID:
		return f.markUnusable(&OtherStoreError{
			Module: f.module, Path: f.path, StoreID: id.storeID, Known: record.StoreID, Since: record.Since,
		})
	}
	return nil
}

func (f *sqliteFile) markLost(record *storeRecord, condition string, hasJournal bool) error {
	return f.markUnusable(&LostStoreError{
		Module: f.module, Path: f.path, StoreID: record.StoreID, Since: record.Since, What: condition, Journal: hasJournal,
		Server: record.Server,
	})
}

const (
	// largeFileSize is how many bytes a check reads without a word about it, and longCheckDuration how long it may take: what an
	// operator sees of it is a start that takes longer than others.
	largeFileSize     = 64 << 20
	longCheckDuration = time.Second
)

// checkAfterCrash looks for damage in a file that the last process did not close: with the power may have gone what the
// disk had promised, and the first write to a damaged page makes it worse. A journal that is not empty tells, as Close
// leaves none.
//
// It is the quick check: it reads every page and row, but does not compare indexes with their tables, so an index that
// lacks a row or has one too many is found by backups alone. The journal is read as far as it is whole. What follows
// was not synced and so confirmed to nobody; damage amid what was synced cannot be told from that, and cuts it short.
func (f *sqliteFile) checkAfterCrash(ctx context.Context, bytes int64) error {
	journal, err := os.Stat(sqlitefile.JournalPath(f.path))
	if errors.Is(err, fs.ErrNotExist) || err == nil && journal.Size() == 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("stat journal: %w", err)
	}
	bytes += journal.Size()
	if bytes > largeFileSize {
		f.log.Info("checking the database, which was not closed", "bytes", bytes)
	}
	began := time.Now()
	f.progress.setStep("checking", bytes)
	err = sqlitefile.WithPool(sqlitefile.ReaderDSN(f.path, sqlitefile.ScanCacheSize), func(db *sql.DB) error {
		return sqlitefile.FindDamage(ctx, db, "quick_check")
	})
	if sqlitefile.PrimaryCode(err) == codes.SQLITE_READONLY {
		return nil // as in checkExistingFile
	}
	if elapsed := time.Since(began); err == nil && (bytes > largeFileSize || elapsed > longCheckDuration) {
		f.log.Info("database checked", "bytes", bytes, "took", elapsed.String())
	}
	if _, found := errors.AsType[*sqlitefile.DamageError](err); found {
		return f.markCorrupt(err)
	}
	return err
}

// checkStopped refuses a file that a node would refuse at its start, whatever the node's release.
func (f *sqliteFile) checkStopped(ctx context.Context) error {
	if err := f.checkRestoreFinished(); err != nil {
		return err
	}
	if err := f.peek(ctx, func(context.Context, *sql.DB) error { return nil }); err != nil {
		return err
	}
	return f.checkAfterCrash(ctx, sqlitefile.Size(f.path))
}

func (f *sqliteFile) peek(ctx context.Context, fn func(context.Context, *sql.DB) error) error {
	if _, err := os.Stat(f.path); err != nil {
		return fmt.Errorf("stat database file: %w", err)
	}
	record, err := readRecord(f.dir, f.module)
	if err != nil {
		return err
	}
	return withFile(f.readOnlyDSN(), f.path, f.module, func(pool *sql.DB) error {
		id, err := readIdentity(ctx, pool, f.path, f.module)
		if err == nil {
			err = f.checkStoreID(record, id)
		}
		switch {
		case err != nil:
			return err
		case id == nil:
			return &ForeignError{Path: f.path, Module: f.module}
		}
		return fn(ctx, pool)
	})
}

// readOnlyDSN opens the file in a way that changes nothing about it and, where there is no journal, makes no files beside
// one that may be refused.
func (f *sqliteFile) readOnlyDSN() string {
	if sqlitefile.Size(sqlitefile.JournalPath(f.path)) == 0 && sqlitefile.Size(sqlitefile.Resolve(f.path)+"-journal") == 0 {
		return sqlitefile.ImmutableDSN(f.path)
	}
	return sqlitefile.ReaderDSN(f.path, sqlitefile.ScanCacheSize)
}

// checkpointAfterSnapshot moves into the file what the journal holds, beside the writer and on a connection of its own. While a snapshot
// was open none of it could move, and left alone the next commit would move all of it, for seconds, with every write
// behind it. What is written meanwhile stays for that commit. The caller is inside the gate, so this is never the last
// connection, which would remove the journal when it closes.
//
// A failure changes nothing but the time of that commit.
func (f *sqliteFile) checkpointAfterSnapshot(ctx context.Context) {
	if f.corruption.Load() != nil {
		return
	}
	dsn := sqlitefile.DSN(f.path, url.Values{"mode": {"rw"}, "_synchronous": {"FULL"}, "_pragma": {"wal_autocheckpoint(0)"}})
	err := sqlitefile.Exec(ctx, dsn, "PRAGMA wal_checkpoint(PASSIVE)")
	if err != nil {
		f.log.Debug("cannot checkpoint the journal after a snapshot", "err", err)
	}
}

// useSpillDir makes the folder in the data dir and has it used.
func (f *sqliteFile) useSpillDir(ctx context.Context) error {
	dir := filepath.Join(f.dir, spillDir)
	if err := disk.MkdirForOwner(dir); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("create the folder for temporary files: %w", err)
	}
	return SpillTo(ctx, dir)
}

const (
	// spillDir is the folder in a data dir for what the databases cannot keep in memory.
	spillDir = "tmp"
	// spillPrefix is what the database begins the names of such files with.
	spillPrefix = "etilqs_"
)

// SpillTo has the databases of this process put what does not fit into memory into dir, which is there: large sorts, and
// what they need to undo a large statement. By themselves they look for a folder of the system, and a container has none.
// The last call holds for the whole process. Such a file loses its name as soon as it is made, so that it goes with the
// process; one that a crash caught in between is removed here.
func SpillTo(ctx context.Context, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read the folder for temporary files: %w", err)
	}
	for _, e := range entries {
		if !IsSpill(e.Name()) {
			continue
		}
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove an old temporary file: %w", err)
		}
	}
	if err := sqlitefile.Exec(ctx, "file::memory:", "PRAGMA temp_store_directory = '"+strings.ReplaceAll(dir, "'", "''")+"'"); err != nil {
		return fmt.Errorf("use %s for temporary files: %w", dir, err)
	}
	return nil
}

// IsSpill reports whether a file of this name is one that SpillTo speaks of.
func IsSpill(name string) bool { return strings.HasPrefix(name, spillPrefix) }
