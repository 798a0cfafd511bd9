package sqlite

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

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/formats"
	"holon/transport/status"
)

// databaseFile represents a module's SQLite file on disk. It checks the file, records damage, and translates SQLite's errors. It keeps
// no connection, so it also serves the commands that work on the data of a stopped node.
//
// A node cannot know whether only the process died or the whole machine, so the check for damage runs after every unclean stop, before
// anything writes. The cost is that such a start takes seconds for each gigabyte. databaseFile.checkAfterCrash lists the damage that the
// check misses.
type databaseFile struct {
	module, dir, path string
	log               *slog.Logger
	progress          *store.Progress
	diskFull          *engine.DiskFullReporter
	// hasTenants makes writes overwrite what they delete. An erasure cannot find the rows that were deleted or changed before it.
	hasTenants bool

	// corruption holds the first error that reported the file as damaged, lost, replaced or not synced. While it is set, nothing is written.
	corruption atomic.Pointer[error]
	// openSnapshots counts the open snapshots and running ReadChanges calls. While any is open, SQLite cannot reuse the write-ahead
	// log from its beginning.
	openSnapshots atomic.Int32
}

// translateError converts an SQLite error into the error that callers get: StorageFull, a *CorruptError or a permission error. It
// returns other errors unchanged. An error that already has a status code is never converted to StorageFull.
func (f *databaseFile) translateError(err error) error {
	var full bool
	switch sqlitefile.PrimaryResultCode(err) {
	case codes.SQLITE_READONLY, codes.SQLITE_PERM:
		return cmp.Or(f.permissionError(), err)
	case codes.SQLITE_CORRUPT, codes.SQLITE_NOTADB:
		if errors.Is(err, store.ErrCorrupt) {
			return err
		}
		return f.markCorrupt(err)
	case codes.SQLITE_FULL:
		full = true
	case codes.SQLITE_IOERR, codes.SQLITE_CANTOPEN:
		// Check whether the disk is full. SQLite reports no cause when it fails to create or grow some of its files, such as the index
		// of the write-ahead log.
		if full = disk.IsFull(filepath.Dir(sqlitefile.ResolveSymlinks(f.path)), spillPrefix); !full {
			return cmp.Or(f.permissionError(), err)
		}
	default:
		full = disk.IsFullError(err)
	}
	if _, isStatus := errors.AsType[*status.Error](err); full && !isStatus {
		return f.diskFull.NewDiskFullError(err)
	}
	return err
}

// permissionError returns an error that names the file or folder that this user cannot write to, or nil if all are writable. SQLite's
// own error does not name it.
func (f *databaseFile) permissionError() error {
	for _, path := range []string{filepath.Dir(f.path), f.path, f.path + "-wal", f.path + "-shm"} {
		if err := unix.Access(path, unix.W_OK); errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS) {
			return &fs.PathError{Op: "write to", Path: path, Err: err}
		}
	}
	return nil
}

// markCorrupt records that the file is damaged, which stops all further writes. It returns err as a *CorruptError.
func (f *databaseFile) markCorrupt(err error) error {
	return f.markUnusable(asCorruptError(f.module, f.path, err))
}

// markUnusable records err as the reason why the file must not be written, unless a reason is already recorded. It returns err.
func (f *databaseFile) markUnusable(err error) error {
	f.corruption.CompareAndSwap(nil, &err)
	return err
}

// checkRestoreFinished returns an *UnfinishedRestoreError if a restore was interrupted while it replaced the module's files. A restore
// that was interrupted before that phase has changed nothing. The caller holds the module's lock, so no restore can be running now.
func (f *databaseFile) checkRestoreFinished() error {
	text, err := os.ReadFile(store.SwapFile(f.dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check for an unfinished restore: %w", err)
	}
	var s store.Swap
	if err := formats.Decode(store.SwapFile(f.dir), text, store.SwapFormat, &s); err != nil {
		return fmt.Errorf("read %s: %w", store.SwapFile(f.dir), err)
	}
	if !slices.Contains(s.Modules, f.module) {
		return nil
	}
	return &store.UnfinishedRestoreError{Dir: f.dir, Swap: s}
}

// checkStoreID returns an error if the SQLite file is not the database that this data dir has used before. record holds the expected
// ID; if it is nil, any file is accepted. id holds the file's actual ID, and is nil for a file without tables.
func (f *databaseFile) checkStoreID(record *store.Record, id *fileIdentity) error {
	switch {
	case record == nil:
		return nil
	case id == nil:
		return f.markDatabaseMissing(record, "holds no store", false)
	case id.storeID != record.StoreID:
		return f.markUnusable(&store.OtherStoreError{
			Module: f.module, Path: f.path, StoreID: id.storeID, Known: record.StoreID, Since: record.Since,
		})
	}
	return nil
}

// markDatabaseMissing blocks all writes because the expected database is gone, and returns a *LostStoreError. condition describes the state of
// the file, such as "is missing".
func (f *databaseFile) markDatabaseMissing(record *store.Record, condition string, hasJournal bool) error {
	return f.markUnusable(&store.LostStoreError{
		Module: f.module, Path: f.path, StoreID: record.StoreID, Since: record.Since, What: condition, Journal: hasJournal,
		Server: record.Server,
	})
}

const (
	// The integrity check after a crash is logged, to explain a slow start to the operator. That happens if the file is larger than
	// largeFileSize bytes, or if the check takes longer than longCheckDuration.
	largeFileSize     = 64 << 20
	longCheckDuration = time.Second
)

// checkAfterCrash checks the file for damage if the last process did not close it. A power loss can destroy data that the disk had
// reported as written, and writing to a damaged page makes the damage worse. A non-empty write-ahead log reveals the crash, because
// Close leaves no log. fileSize is in bytes.
//
// The check is SQLite's quick_check. It reads every page and row, but does not compare indexes with their tables. Only a backup finds
// an index with a missing or extra row.
//
// The check cannot detect damage in the write-ahead log. SQLite reads the log up to its first invalid frame, and ignores the rest.
// Normally the rest was never synced, so no caller was told that it was committed. But damage in the synced part cuts the log short in
// the same way.
func (f *databaseFile) checkAfterCrash(ctx context.Context, fileSize int64) error {
	journal, err := os.Stat(sqlitefile.JournalPath(f.path))
	if errors.Is(err, fs.ErrNotExist) || err == nil && journal.Size() == 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("stat journal: %w", err)
	}
	fileSize += journal.Size()
	if fileSize > largeFileSize {
		f.log.Info("checking the database, which was not closed", "bytes", fileSize)
	}
	began := time.Now()
	f.progress.SetStep("checking", fileSize)
	err = sqlitefile.WithPool(sqlitefile.ReaderDSN(f.path, sqlitefile.ScanCacheSize), func(db *sql.DB) error {
		return sqlitefile.FindDamage(ctx, db, "quick_check")
	})
	if sqlitefile.PrimaryResultCode(err) == codes.SQLITE_READONLY {
		return nil // a rollback journal is left; see checkExistingFile
	}
	if elapsed := time.Since(began); err == nil && (fileSize > largeFileSize || elapsed > longCheckDuration) {
		f.log.Info("database checked", "bytes", fileSize, "took", elapsed.String())
	}
	if _, found := errors.AsType[*sqlitefile.DamageError](err); found {
		return f.markCorrupt(err)
	}
	return err
}

// checkForOfflineUse checks the file of a stopped node before a command uses it. It rejects an unfinished restore, an unexpected
// database ID and damage from a crash. No release would start with such a file.
func (f *databaseFile) checkForOfflineUse(ctx context.Context) error {
	if err := f.checkRestoreFinished(); err != nil {
		return err
	}
	if err := f.withReadOnlyPool(ctx, func(context.Context, *sql.DB) error { return nil }); err != nil {
		return err
	}
	return f.checkAfterCrash(ctx, sqlitefile.FileSize(f.path))
}

// withReadOnlyPool runs fn with a read-only connection to the file. It first checks that the file belongs to the module, and has the ID
// that the data dir expects.
func (f *databaseFile) withReadOnlyPool(ctx context.Context, fn func(context.Context, *sql.DB) error) error {
	if _, err := os.Stat(f.path); err != nil {
		return fmt.Errorf("stat database file: %w", err)
	}
	record, err := store.ReadRecord(f.dir, f.module)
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
			return &store.ForeignError{Path: f.path, Module: f.module}
		}
		return fn(ctx, pool)
	})
}

// readOnlyDSN returns the settings for a connection that changes nothing on disk. In particular, it creates no journal files where
// there are none. They would be left behind if the database is then rejected.
func (f *databaseFile) readOnlyDSN() string {
	if sqlitefile.FileSize(sqlitefile.JournalPath(f.path)) == 0 && sqlitefile.FileSize(sqlitefile.ResolveSymlinks(f.path)+"-journal") == 0 {
		return sqlitefile.ImmutableDSN(f.path)
	}
	return sqlitefile.ReaderDSN(f.path, sqlitefile.ScanCacheSize)
}

// checkpointAfterSnapshot checkpoints the write-ahead log that has grown while a snapshot was open. It uses a separate connection, so
// writes continue. Otherwise the next commit would checkpoint the whole log, and block all writes for seconds. Pages that are written
// in the meantime are left to that commit. A failure only makes that commit slower.
//
// The caller must be counted in write.Gate.InFlight. The separate connection is then never the last to close, which would remove the log.
func (f *databaseFile) checkpointAfterSnapshot(ctx context.Context) {
	if f.corruption.Load() != nil {
		return
	}
	dsn := sqlitefile.DSN(f.path, url.Values{"mode": {"rw"}, "_synchronous": {"FULL"}, "_pragma": {"wal_autocheckpoint(0)"}})
	err := sqlitefile.Exec(ctx, dsn, "PRAGMA wal_checkpoint(PASSIVE)")
	if err != nil {
		f.log.Debug("cannot checkpoint the journal after a snapshot", "err", err)
	}
}

// setUpTempDir creates spillDir in the data dir, and makes SQLite use it for temporary files.
func (f *databaseFile) setUpTempDir(ctx context.Context) error {
	dir := filepath.Join(f.dir, spillDir)
	if err := disk.MkdirWithParentOwner(dir); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("create the folder for temporary files: %w", err)
	}
	return SpillTo(ctx, dir)
}

const (
	// spillDir is the folder in a data dir for SQLite's temporary files.
	spillDir = "tmp"
	// spillPrefix begins the names that SQLite gives to temporary files.
	spillPrefix = "etilqs_"
)

// SpillTo makes all SQLite databases of this process keep their temporary files in dir, which must exist. SQLite needs such files for
// large sorts, and to undo large statements. By default it uses a system folder, which a container may lack. The last call applies to
// the whole process.
//
// SQLite unlinks a temporary file right after creating it. SpillTo removes any file that a crash has left between these two steps.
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

// IsSpill reports whether a file name belongs to a temporary file of SQLite, such as a file for a large sort.
func IsSpill(name string) bool { return strings.HasPrefix(name, spillPrefix) }

// asCorruptError wraps err in a *CorruptError if it reports damage to the module's file at path. It returns other errors unchanged.
func asCorruptError(module, path string, err error) error {
	c := sqlitefile.PrimaryResultCode(err)
	_, found := errors.AsType[*sqlitefile.DamageError](err)
	reportsDamage := found || c == codes.SQLITE_CORRUPT || c == codes.SQLITE_NOTADB
	if !reportsDamage || errors.Is(err, store.ErrCorrupt) {
		return err
	}
	return &store.CorruptError{Module: module, Path: path, Err: err}
}
