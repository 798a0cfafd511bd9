package storage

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
	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/internal/sqlrows"
)

// sqliteUnopened implements unopenedEngine for one file. own is the engine of the DB that has made the handle.
type sqliteUnopened struct {
	own  *sqliteEngine
	file *sqliteFile
}

func (sqliteUnopened) prefix() string { return "" }

func (sqliteUnopened) hasTableSQL() string {
	return `SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = $1 COLLATE NOCASE)`
}

func (s sqliteUnopened) exists() bool { return sqlitefile.FileSize(s.file.path) > 1 }

// address treats the file as unchanging only if it has no journal at all. A running node may have an empty one.
func (s sqliteUnopened) address() string {
	if _, err := os.Stat(sqlitefile.JournalPath(s.file.path)); err == nil && s.own.lock == nil {
		return sqlitefile.ReaderDSN(s.file.path, sqlitefile.ScanCacheSize)
	}
	return s.file.readOnlyDSN()
}

func (s sqliteUnopened) read(_ context.Context, fn func(DBTX) error) error {
	if !s.exists() {
		return nil
	}
	return withSQLiteFile(s.address(), s.file.path, s.file.module, func(db *sql.DB) error { return fn(db) })
}

func (s sqliteUnopened) neighbors(context.Context) (modules []string, err error) {
	entries, err := os.ReadDir(s.file.dir)
	for _, e := range entries {
		if module, ok := strings.CutSuffix(e.Name(), FileOf("")); ok && IsModule(module) {
			modules = append(modules, module)
		}
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return modules, err
}

// makeTrialDir returns an empty folder for a copy. A starting node uses its data dir, because a container may have no other disk.
func (s sqliteUnopened) makeTrialDir(ctx context.Context) (string, error) {
	if s.own.lock == nil {
		return os.MkdirTemp("", "holon-check-")
	}
	dir := filepath.Join(s.file.dir, spillDir, "trial-"+s.own.file.module) // the same each time, in case a crash has left it
	return dir, errors.Join(s.file.setUpTempDir(ctx), os.RemoveAll(dir), os.Mkdir(dir, 0o700))
}

func (s sqliteUnopened) try(ctx context.Context, t *Trial, _ []Migration, handovers []Handover) (before, after []column, err error) {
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
		err = s.read(ctx, func(db DBTX) (err error) {
			owner, err := s.own.parts.migrations.unopened(s.file.module, s, nil).Owner(ctx, db)
			if owner != "" {
				module = owner // it differs before a rename
			}
			return errors.Join(err, copySQLiteFile(ctx, db.(*sql.DB), path))
		})
	}
	if err != nil {
		return nil, nil, fmt.Errorf("copy %s: %w", s.file.path, err)
	}
	live := &s.own.parts.migrations
	parts := newEngineParts(engineConfig{module: module, dir: dir, migrations: live.moduleFiles, log: slog.New(slog.DiscardHandler)})
	parts.migrations.parts = live.parts
	parts.migrations.handedOver = live.handedOver
	parts.migrations.handovers = handovers
	e := newSQLiteEngine(parts)
	e.file.path = path
	defer func() { err = errors.Join(err, e.releaseResources()) }()
	if e.writePool, err = e.openModulePool(sqlitefile.WriterDSN(path), 1); err != nil {
		return nil, nil, err
	}
	if err := (&sqliteFileSetup{file: e.file, migrations: &parts.migrations, store: &parts.store}).loadIdentity(ctx, e.writePool); err != nil {
		return nil, nil, err
	}
	if before, err = sqliteColumns(ctx, e.writePool, "main"); err != nil {
		t.Incomplete = "its columns cannot be read: " + err.Error()
		return nil, nil, nil
	}
	began := time.Now()
	err = (&sqliteMigrator{file: e.file, migrations: &parts.migrations, pool: e.writePool}).migrate(ctx)
	if t.Took = time.Since(began); err != nil {
		return nil, nil, parts.migrations.explainTableNameCollision(err)
	}
	after, _ = sqliteColumns(ctx, e.writePool, "main") // a broken view is no reason to refuse what a start accepts
	return before, after, nil
}

// copySQLiteFile copies the pages of one snapshot. Writers go on meanwhile.
func copySQLiteFile(ctx context.Context, db *sql.DB, to string) error {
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

// sqliteColumns returns the columns of a database that the connection has attached under the name schema, apart from holon's own.
func sqliteColumns(ctx context.Context, db querier, schema string) (all []column, err error) {
	var c column
	err = sqlrows.ForEach(ctx, db, `SELECT t.name, c.name, c."notnull" AND c.dflt_value IS NULL AND NOT c.pk, c.type LIKE '%TEXT%' OR c.type LIKE '%CHAR%'
		FROM `+schema+`.sqlite_schema t, pragma_table_info(t.name, $1) c WHERE t.type IN ('table', 'view') AND t.name NOT GLOB 'holon_*'`,
		[]any{schema}, []any{&c.table, &c.name, &c.required, &c.category}, func() { all = append(all, c) })
	return all, err
}

// takeSQLiteTables performs a handover on the one connection of pool.
func takeSQLiteTables(ctx context.Context, pool *sql.DB, h Handover) error {
	if _, err := pool.ExecContext(ctx, `PRAGMA foreign_keys = ON; ATTACH $1 AS giver`, dataBehind(h.From).address()); err != nil {
		return err
	}
	err := performHandoverOnce(ctx, pool, h, func(tx DBTX) error {
		source, sourceErr := sqliteColumns(ctx, tx, "giver")
		target, err := sqliteColumns(ctx, tx, "main")
		if err := errors.Join(sourceErr, err); err != nil {
			return err
		}
		script := `PRAGMA defer_foreign_keys = ON;`
		for _, table := range h.Tables {
			columns, err := columnsToCopy(table, source, target)
			if err != nil {
				return err
			}
			names, literal := joinColumns(columns, func(c column) string { return quoteName(c.name) }), `'`+strings.ReplaceAll(table, `'`, `''`)+`'`
			var trigger, create, createAll string // the rows are not new, so no trigger must fire
			if err := sqlrows.ForEach(ctx, tx, `SELECT name, sql FROM main.sqlite_schema WHERE type = 'trigger' AND tbl_name = $1 COLLATE NOCASE ORDER BY rowid`,
				[]any{table}, []any{&trigger, &create}, func() {
					script, createAll = script+`DROP TRIGGER main.`+quoteName(trigger)+`;`, createAll+create+`;`
				}); err != nil {
				return err
			}
			script += `INSERT INTO main.` + quoteName(table) + ` (` + names + `) SELECT ` + names + ` FROM giver.` + quoteName(table) + `;` + createAll
			var haveCounters bool // the ID of a deleted row must not be used again
			if err := tx.QueryRowContext(ctx, `SELECT count(*) = 2 FROM pragma_table_list('sqlite_sequence')`).Scan(&haveCounters); err != nil {
				return err
			} else if haveCounters {
				script += `UPDATE main.sqlite_sequence SET seq = max(seq, coalesce((SELECT seq FROM giver.sqlite_sequence WHERE name = ` + literal + `), 0))
					WHERE name = ` + literal + `;`
			}
		}
		_, err = tx.ExecContext(ctx, script)
		return err
	})
	if err != nil {
		return err // Open closes the connection
	}
	_, err = pool.ExecContext(ctx, `DETACH giver`)
	return err
}

func (s sqliteUnopened) change(ctx context.Context, lockOut, newName string, fn func(DBTX) error) (err error) {
	if s.file.module != s.own.file.module || s.own.lock == nil {
		lock, lockErr := disk.Acquire(LockFile(s.file.dir, s.file.module), disk.ThisProcess(s.own.parts.config.node))
		if lockErr != nil {
			return lockErr
		}
		defer func() { err = errors.Join(err, lock.Release()) }()
	}
	if err := errors.Join(s.file.checkRestoreFinished(), s.file.checkAfterCrash(ctx, sqlitefile.FileSize(s.file.path))); err != nil {
		return err
	}
	path := databasePath(s.file.dir, newName)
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
	return withSQLiteFile(sqlitefile.WriterDSN(path), path, newName, func(db *sql.DB) error {
		return withTx(ctx, db, func(tx *sql.Tx) error {
			if lockOut != "" {
				_, err := tx.ExecContext(ctx, strings.Replace(createRequirementsTable, "TABLE", "TABLE IF NOT EXISTS", 1)+
					`; INSERT OR IGNORE INTO holon_needs (part, version, release) VALUES ($1, 1, $2)`, lockOut, s.own.parts.migrations.release)
				if err != nil {
					return err
				}
			}
			return fn(tx)
		})
	})
}
