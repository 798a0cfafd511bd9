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

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/deploy/migrate"
)

// trial runs the upgrade of one module on a copy of its file.
type trial struct {
	upgrade  *migrate.Upgrade
	live     unopened
	withRows bool
}

// run sets the upgrade's outcome. It returns an error if there was no trial.
func (t *trial) run(ctx context.Context) (err error) {
	dir, err := t.makeDir(ctx)
	if err != nil {
		return fmt.Errorf("make a folder for a copy: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if !t.withRows {
		t.upgrade.Incomplete = "the migrations ran on empty tables"
	} else if free, err := disk.Free(dir); err == nil && free < 3*sqlitefile.FileSize(t.live.file.path) {
		t.upgrade.Incomplete = "the disk of " + filepath.Dir(dir) + " has less free space than three times the file"
		t.withRows = false
	}
	path := filepath.Join(dir, "copy.db")
	owner, err := t.copyTo(ctx, path)
	if err != nil {
		return fmt.Errorf("copy %s: %w", t.live.file.path, err)
	}
	module := cmp.Or(owner, t.live.own.file.module) // they differ before a rename
	return t.migrate(ctx, t.engineFor(module, path))
}

// makeDir returns an empty folder for the copy. A starting node uses its data dir, because a container may have no other disk.
func (t *trial) makeDir(ctx context.Context) (string, error) {
	if t.live.own.lock == nil {
		return os.MkdirTemp("", "holon-check-")
	}
	dir := filepath.Join(t.live.file.dir, spillDir, "trial-"+t.live.own.file.module) // the same each time, in case a crash has left it
	return dir, errors.Join(t.live.file.setUpTempDir(ctx), os.RemoveAll(dir), os.Mkdir(dir, 0o700))
}

// copyTo copies the file to path, and returns the module that it belongs to. Without a file, the copy is empty and so is the owner.
func (t *trial) copyTo(ctx context.Context, path string) (owner string, err error) {
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return "", err
	}
	err = t.live.Read(ctx, func(db sqlconn.DBTX) (err error) {
		if owner, err = t.upgrade.Data.Owner(ctx, db); err != nil {
			return err
		}
		if t.withRows {
			return copyFile(ctx, db.(*sql.DB), path)
		}
		return copySchema(ctx, db, t.live.Address(), path)
	})
	return owner, err
}

// engineFor returns a silent engine for the copy at path, with the migrations of this release.
func (t *trial) engineFor(module, path string) *Engine {
	live := &t.live.own.parts.Migrations
	parts := engine.NewParts(engine.Config{Module: module, Dir: filepath.Dir(path), Migrations: live.ModuleFiles, Log: slog.New(slog.DiscardHandler),
		Tenant: live.Tenant, SharedTables: live.SharedTables})
	parts.Migrations.ReservedTables = live.ReservedTables
	parts.Migrations.Parts = live.Parts
	parts.Migrations.HandedOver = live.HandedOver
	if t.withRows {
		parts.Migrations.Handovers = t.upgrade.Handovers
	}
	e := New(parts)
	e.file.path = path
	return e
}

// migrate migrates the file of an engine that is not started.
func (t *trial) migrate(ctx context.Context, e *Engine) (err error) {
	defer func() { err = errors.Join(err, e.ReleaseResources()) }()
	if err := e.openWritePool(); err != nil {
		return err
	}
	migrations := &e.parts.Migrations
	setup := fileSetup{file: e.file, migrations: migrations, store: &e.parts.Store}
	if err := setup.loadIdentity(ctx, e.writePool); err != nil {
		return err
	}
	copied := inspector{pool: e.writePool, ownTables: migrations.TakenTableNames()}
	if err := copied.watch(ctx, t.upgrade.Gives); err != nil {
		return err
	}
	observer, err := migrate.Observe(ctx, t.upgrade, copied)
	if err != nil {
		return err
	}
	m := migrator{file: e.file, migrations: migrations, pool: e.writePool, observer: observer}
	began := time.Now()
	failure := m.migrate(ctx)
	t.upgrade.Took = time.Since(began)
	t.upgrade.Fail(migrations.ExplainTableNameCollision(failure))
	if failure == nil && migrations.Tenant != "" {
		if _, t.upgrade.PolicyGaps, err = readPolicies(ctx, e.writePool, migrations); err != nil {
			return err
		}
	}
	const selectNeedsRules = `SELECT EXISTS (SELECT 1 FROM holon_needs WHERE part = $1 AND version > 0)`
	return e.writePool.QueryRowContext(ctx, selectNeedsRules, migrate.RulesPart).Scan(&t.upgrade.NeedsRules)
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

// selectDefinitions lists the objects of a file, apart from those that SQLite and virtual tables create themselves. The last column is true
// for the tables that say whose file it is, and which migrations have run.
const selectDefinitions = `SELECT name, sql, type = 'table' AND (name IN ('holon_store', 'holon_needs') OR name GLOB $1) FROM sqlite_schema
	WHERE name NOT GLOB 'sqlite_*' AND tbl_name NOT IN (SELECT name FROM pragma_table_list WHERE type = 'shadow')
	ORDER BY type NOT IN ('table', 'view'), rowid`

// copySchema copies the database db, whose DSN is from, with empty tables.
func copySchema(ctx context.Context, db sqlrows.Querier, from, to string) error {
	script := []string{`ATTACH ` + sqlconn.QuoteText(from) + ` AS holon_live`}
	var name, definition string
	var needsRows bool
	err := sqlrows.ForEach(ctx, db, selectDefinitions, []any{"*" + owntables.VersionSuffix}, []any{&name, &definition, &needsRows}, func() {
		script = append(script, definition)
		if needsRows {
			script = append(script, fmt.Sprintf(`INSERT INTO main.%[1]s SELECT * FROM holon_live.%[1]s`, sqlconn.QuoteName(name)))
		}
	})
	if err != nil {
		return err
	}
	return sqlitefile.WithPool(sqlitefile.BackupCopyDSN(to), func(copied *sql.DB) error {
		_, err := copied.ExecContext(ctx, strings.Join(script, "\n;"))
		return err
	})
}
