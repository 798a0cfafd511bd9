package sqlite

import (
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
	module, path := s.own.file.module, filepath.Join(dir, "copy.db")
	if err = os.WriteFile(path, nil, 0o600); err == nil {
		err = s.Read(ctx, func(db sqlconn.DBTX) (err error) {
			owner, err := s.own.parts.Migrations.Unopened(s.file.module, s, nil).Owner(ctx, db)
			if owner != "" {
				module = owner // it differs before a rename
			}
			return errors.Join(err, copyFile(ctx, db.(*sql.DB), path))
		})
	}
	if err != nil {
		return nil, nil, fmt.Errorf("copy %s: %w", s.file.path, err)
	}
	live := &s.own.parts.Migrations
	parts := engine.NewParts(engine.Config{Module: module, Dir: dir, Migrations: live.ModuleFiles, Log: slog.New(slog.DiscardHandler)})
	parts.Migrations.Parts = live.Parts
	parts.Migrations.HandedOver = live.HandedOver
	parts.Migrations.Handovers = handovers
	e := New(parts)
	e.file.path = path
	defer func() { err = errors.Join(err, e.ReleaseResources()) }()
	if e.writePool, err = sqlitefile.OpenPool(sqlitefile.WriterDSN(path), 1, e.driverWrappers()...); err != nil {
		return nil, nil, err
	}
	if err := (&fileSetup{file: e.file, migrations: &parts.Migrations, store: &parts.Store}).loadIdentity(ctx, e.writePool); err != nil {
		return nil, nil, err
	}
	if before, err = readColumns(ctx, e.writePool, "main"); err != nil {
		t.Incomplete = "its columns cannot be read: " + err.Error()
		return nil, nil, nil
	}
	began := time.Now()
	err = (&migrator{file: e.file, migrations: &parts.Migrations, pool: e.writePool}).migrate(ctx)
	if t.Took = time.Since(began); err != nil {
		return nil, nil, parts.Migrations.ExplainTableNameCollision(err)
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
	if s.file.module != s.own.file.module || s.own.lock == nil {
		lock, lockErr := disk.Acquire(store.LockFile(s.file.dir, s.file.module), disk.ThisProcess(s.own.parts.Config.Node))
		if lockErr != nil {
			return lockErr
		}
		defer func() { err = errors.Join(err, lock.Release()) }()
	}
	if err := errors.Join(s.file.checkRestoreFinished(), s.file.checkAfterCrash(ctx, sqlitefile.FileSize(s.file.path))); err != nil {
		return err
	}
	path := store.DatabasePath(s.file.dir, newName)
	if path != s.file.path {
		var busy, ignored int // the journal must be empty, because it keeps the old name
		err := sqlitefile.WithPool(sqlitefile.WriterDSN(s.file.path), func(db *sql.DB) error {
			return db.QueryRowContext(ctx, `PRAGMA wal_checkpoint(TRUNCATE)`).Scan(&busy, &ignored, &ignored)
		})
		if err == nil && busy != 0 {
			err = errors.New("another process is reading it")
		}
		if err == nil {
			err = errors.Join(os.Rename(s.file.path, path), disk.SyncDir(s.file.dir))
		}
		if err != nil {
			return fmt.Errorf("rename %s: %w", s.file.path, err)
		}
	}
	return withFile(sqlitefile.WriterDSN(path), path, newName, func(db *sql.DB) error {
		return sqlconn.WithTx(ctx, db, func(tx *sql.Tx) error {
			if lockOut != "" {
				_, err := tx.ExecContext(ctx, strings.Replace(createRequirementsTable, "TABLE", "TABLE IF NOT EXISTS", 1)+
					`; INSERT OR IGNORE INTO holon_needs (part, version, release) VALUES ($1, 1, $2)`, lockOut, s.own.parts.Migrations.Release)
				if err != nil {
					return err
				}
			}
			return fn(tx)
		})
	})
}
