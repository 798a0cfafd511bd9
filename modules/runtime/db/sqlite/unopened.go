package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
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

func (unopened) HasTableInSchema(context.Context, string, string) (bool, error) { return false, nil }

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

func (s unopened) PolicyGaps(ctx context.Context, db sqlconn.DBTX) (string, error) {
	_, gaps, err := readPolicies(ctx, db, &s.own.parts.Migrations)
	return gaps, err
}

func (s unopened) QueryAllRows(ctx context.Context, query string) (result string, err error) {
	err = s.Read(ctx, func(db sqlconn.DBTX) error { return db.QueryRowContext(ctx, query).Scan(&result) })
	return result, err
}

func (unopened) Try(ctx context.Context, upgrades []*migrate.Upgrade, maxBytes int64) {
	for _, u := range upgrades {
		t := trial{upgrade: u, live: u.Engine().(unopened), withRows: maxBytes > 0}
		if err := t.run(ctx); err != nil {
			u.Incomplete = err.Error()
		}
	}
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
	return withFile(sqlitefile.WriterDSN(path, s.file.hasTenants), path, newName, func(db *sql.DB) error {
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
	err := sqlitefile.WithPool(sqlitefile.WriterDSN(s.file.path, false), func(db *sql.DB) error {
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
