package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"modernc.org/sqlite"

	"holon/modules/storage/internal/disk"
	"holon/modules/storage/internal/engine"
	"holon/modules/storage/internal/migrate"
	"holon/modules/storage/internal/sqlconn"
	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/internal/store"
)

// unopened implements migrate.Data for one file. own is the engine of the DB that has made the handle.
type unopened struct {
	own  *Engine
	file *databaseFile
}

func (unopened) Prefix() string { return "" }

func (unopened) HasTableSQL() string {
	return `SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = $1 COLLATE NOCASE)`
}

func (s unopened) exists() bool { return sqlitefile.FileSize(s.file.path) > 1 }

// Address treats the file as unchanging only if it has no journal at all. A running node may have an empty one.
func (s unopened) Address() string {
	if _, err := os.Stat(sqlitefile.JournalPath(s.file.path)); err == nil && s.own.lock == nil {
		return sqlitefile.ReaderDSN(s.file.path, sqlitefile.ScanCacheSize)
	}
	return s.file.readOnlyDSN()
}

func (s unopened) Read(_ context.Context, fn func(sqlconn.DBTX) error) error {
	if !s.exists() {
		return nil
	}
	return withFile(s.Address(), s.file.path, s.file.module, func(db *sql.DB) error { return fn(db) })
}

func (s unopened) Neighbors(context.Context) (modules []string, err error) {
	entries, err := os.ReadDir(s.file.dir)
	for _, e := range entries {
		if module, ok := strings.CutSuffix(e.Name(), store.FileOf("")); ok && store.IsModule(module) {
			modules = append(modules, module)
		}
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return modules, err
}

// makeTrialDir returns an empty folder for a copy. A starting node uses its data dir, because a container may have no other disk.
func (s unopened) makeTrialDir(ctx context.Context) (string, error) {
	if s.own.lock == nil {
		return os.MkdirTemp("", "holon-check-")
	}
	dir := filepath.Join(s.file.dir, spillDir, "trial-"+s.own.file.module) // the same each time, in case a crash has left it
	return dir, errors.Join(s.file.setUpTempDir(ctx), os.RemoveAll(dir), os.Mkdir(dir, 0o700))
}

func (s unopened) Try(ctx context.Context, t *migrate.Trial, _ []migrate.Migration, handovers []migrate.Handover) (before, after []migrate.Column, err error) {
	dir, err := s.makeTrialDir(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("make a folder for a copy: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if free, err := disk.Free(dir); err == nil && free < 3*sqlitefile.FileSize(s.file.path) {
		t.Incomplete = "the disk of " + filepath.Dir(dir) + " has less free space than three times the file"
		return nil, nil, nil
	}
	path := filepath.Join(dir, "copy.db")
	owner, err := s.copyTo(ctx, path)
	if err != nil {
		return nil, nil, fmt.Errorf("copy %s: %w", s.file.path, err)
	}
	module := cmp.Or(owner, s.own.file.module) // they differ before a rename
	return tryMigrations(ctx, s.engineForCopy(module, path, handovers), t)
}

// copyTo copies the file to path, and returns the module that it belongs to. Without a file, the copy is empty and so is the owner.
func (s unopened) copyTo(ctx context.Context, path string) (owner string, err error) {
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return "", err
	}
	err = s.Read(ctx, func(db sqlconn.DBTX) (err error) {
		handle := s.own.parts.Migrations.Unopened(s.file.module, s, nil)
		owner, err = handle.Owner(ctx, db)
		return errors.Join(err, copyFile(ctx, db.(*sql.DB), path))
	})
	return owner, err
}

// engineForCopy returns a silent engine for the copy at path, with the migrations of this release and the given handovers.
func (s unopened) engineForCopy(module, path string, handovers []migrate.Handover) *Engine {
	live := &s.own.parts.Migrations
	parts := engine.NewParts(engine.Config{Module: module, Dir: filepath.Dir(path), Migrations: live.ModuleFiles, Log: slog.New(slog.DiscardHandler)})
	parts.Migrations.Parts = live.Parts
	parts.Migrations.HandedOver = live.HandedOver
	parts.Migrations.Handovers = handovers
	e := New(parts)
	e.file.path = path
	return e
}

// tryMigrations migrates the file of an engine that is not started, and returns its columns before and after.
func tryMigrations(ctx context.Context, e *Engine, t *migrate.Trial) (before, after []migrate.Column, err error) {
	defer func() { err = errors.Join(err, e.ReleaseResources()) }()
	if e.writePool, err = sqlitefile.OpenPool(sqlitefile.WriterDSN(e.file.path), 1, e.driverWrappers()...); err != nil {
		return nil, nil, err
	}
	migrations := &e.parts.Migrations
	setup := fileSetup{file: e.file, migrations: migrations, store: &e.parts.Store}
	if err := setup.loadIdentity(ctx, e.writePool); err != nil {
		return nil, nil, err
	}
	if before, err = readColumns(ctx, e.writePool, "main"); err != nil {
		t.Incomplete = "its columns cannot be read: " + err.Error()
		return nil, nil, nil
	}
	m := migrator{file: e.file, migrations: migrations, pool: e.writePool}
	began := time.Now()
	err = m.migrate(ctx)
	t.Took = time.Since(began)
	if err != nil {
		return nil, nil, migrations.ExplainTableNameCollision(err)
	}
	after, _ = readColumns(ctx, e.writePool, "main") // a broken view is no reason to refuse what a start accepts
	return before, after, nil
}

// copyFile copies the pages of one snapshot. Writers go on meanwhile.
func copyFile(ctx context.Context, db *sql.DB, to string) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // it has only read
	return conn.Raw(func(driver any) error {
		b, err := driver.(interface {
			NewBackup(uri string) (*sqlite.Backup, error)
		}).NewBackup(sqlitefile.BackupCopyDSN(to))
		if err != nil {
			return err
		}
		_, err = b.Step(-1)
		return errors.Join(err, b.Finish())
	})
}

func (s unopened) Change(ctx context.Context, lockOut, newName string, fn func(sqlconn.DBTX) error) (err error) {
	holdsLock := s.file.module == s.own.file.module && s.own.lock != nil
	if !holdsLock {
		lock, lockErr := disk.Acquire(store.LockFile(s.file.dir, s.file.module), disk.ThisProcess(s.own.parts.Config.Node))
		if lockErr != nil {
			return lockErr
		}
		defer func() { err = errors.Join(err, lock.Release()) }()
	}
	restoreErr := s.file.checkRestoreFinished()
	damageErr := s.file.checkAfterCrash(ctx, sqlitefile.FileSize(s.file.path))
	if err := errors.Join(restoreErr, damageErr); err != nil {
		return err
	}
	path := store.DatabasePath(s.file.dir, newName)
	if path != s.file.path {
		if err := s.renameTo(ctx, path); err != nil {
			return fmt.Errorf("rename %s: %w", s.file.path, err)
		}
	}
	return withFile(sqlitefile.WriterDSN(path), path, newName, func(db *sql.DB) error {
		return sqlconn.WithTx(ctx, db, func(tx *sql.Tx) error {
			if err := s.lockOutOtherReleases(ctx, tx, lockOut); err != nil {
				return err
			}
			return fn(tx)
		})
	})
}

// renameTo moves the file to path. It first empties the journal, because that keeps the old name.
func (s unopened) renameTo(ctx context.Context, path string) error {
	var busy, ignored int
	err := sqlitefile.WithPool(sqlitefile.WriterDSN(s.file.path), func(db *sql.DB) error {
		return db.QueryRowContext(ctx, `PRAGMA wal_checkpoint(TRUNCATE)`).Scan(&busy, &ignored, &ignored)
	})
	if err != nil {
		return err
	}
	if busy != 0 {
		return errors.New("another process is reading it")
	}
	if err := os.Rename(s.file.path, path); err != nil {
		return err
	}
	return disk.SyncDir(s.file.dir)
}

// lockOutOtherReleases saves the requirement lockOut, unless it is empty.
func (s unopened) lockOutOtherReleases(ctx context.Context, tx *sql.Tx, lockOut string) error {
	if lockOut == "" {
		return nil
	}
	createIfMissing := strings.Replace(createRequirementsTable, "TABLE", "TABLE IF NOT EXISTS", 1)
	const insert = `INSERT OR IGNORE INTO holon_needs (part, version, release) VALUES ($1, 1, $2)`
	_, err := tx.ExecContext(ctx, createIfMissing+"; "+insert, lockOut, s.own.parts.Migrations.Release)
	return err
}
