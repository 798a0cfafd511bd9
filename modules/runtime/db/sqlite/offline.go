package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"time"
	"uuid"

	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/store"
)

// newOfflineEngine returns an engine that is never started. The functions in this file use it to work on a module's file from outside a
// node.
func newOfflineEngine(dataDir, module string) *Engine {
	return New(engine.NewParts(engine.Config{Module: module, Dir: dataDir, Log: slog.New(slog.DiscardHandler)}))
}

// Peek runs fn with a read-only connection to a module's SQLite file, and sees everything that was committed. A node may have the file
// open, or may have been killed. The newest commits may not be on disk yet, so use Peek only for estimates and for facts that never change.
//
// Errors: fs.ErrNotExist if the data dir has no such file, *ForeignError, *OtherStoreError, *CorruptError, and the errors of fn and
// ctx.
func Peek(ctx context.Context, dataDir, module string, fn func(context.Context, sqlconn.DBTX) error) error {
	e := newOfflineEngine(dataDir, module)
	return e.file.withReadOnlyPool(ctx, func(ctx context.Context, db *sql.DB) error { return fn(ctx, db) })
}

// ViewLocked runs fn with a read-only connection to a module's SQLite file. fn also sees the commits in the write-ahead log. Unlike
// [Peek], ViewLocked checks neither the database's ID nor its module. The caller must hold the module's file lock.
func ViewLocked(ctx context.Context, dataDir, module string, fn func(context.Context, sqlconn.DBTX) error) error {
	e := newOfflineEngine(dataDir, module)
	return withFile(e.file.readOnlyDSN(), e.file.path, module, func(db *sql.DB) error { return fn(ctx, db) })
}

// View runs fn with a read-only connection to the SQLite file at path. The file must not be open elsewhere, and must have no journal.
func View(ctx context.Context, path, module string, fn func(context.Context, sqlconn.DBTX) error) error {
	return withFile(sqlitefile.ImmutableDSN(path), path, module, func(db *sql.DB) error { return fn(ctx, db) })
}

// StoreIDOf returns the ID of the module's database in the SQLite file at path, which must be as for [View].
func StoreIDOf(ctx context.Context, path, module string) (storeID string, err error) {
	err = View(ctx, path, module, func(ctx context.Context, db sqlconn.DBTX) error {
		return db.QueryRowContext(ctx, `SELECT store_id FROM holon_store`).Scan(&storeID)
	})
	return storeID, err
}

// Examine checks a whole SQLite file for damage and for violated foreign keys, and returns a summary of its contents. The file,
// usually a copy, must not be open elsewhere and must have no journal. Examine writes nothing and reads no other file.
//
// Errors: *CorruptError, *ForeignError if the file is not the module's, and errors of ctx and the file system.
func Examine(ctx context.Context, path, module string) (c Contents, err error) {
	err = withFile(sqlitefile.ImmutableDSN(path), path, module, func(db *sql.DB) (err error) {
		if err := sqlitefile.FindDamage(ctx, db, "integrity_check"); err != nil {
			return err
		}
		if err := sqlitefile.CheckForeignKeys(ctx, db); err != nil {
			return err
		}
		c, err = readContents(ctx, db, path, module)
		return err
	})
	return c, err
}

// Edit runs fn in one transaction on the SQLite file at path, which must not be open elsewhere and must have no journal. If Edit
// returns nil, the changes are on disk. Otherwise none of them are.
func Edit(ctx context.Context, path, module string, fn func(context.Context, sqlconn.DBTX) error) error {
	dsn := sqlitefile.DSN(path, url.Values{"mode": {"rw"}, "_txlock": {"immediate"}, "_synchronous": {"FULL"}, "_foreign_keys": {"1"}})
	return withFile(dsn, path, module, func(db *sql.DB) error {
		var fnErr error
		err := sqlconn.WithTx(ctx, db, func(tx *sql.Tx) error { fnErr = fn(ctx, tx); return fnErr })
		if err != nil && fnErr == nil {
			return fmt.Errorf("change %s: %w", path, err)
		}
		return err
	})
}

// Fill runs fn to copy data into a module's new SQLite file. The file gets storeID, the ID of the original database. The file must not
// be open elsewhere. Fill does not check foreign keys: call [Examine] afterwards. If Fill returns nil, the file is on disk. Otherwise
// the file is unusable.
func Fill(ctx context.Context, dataDir, module, storeID string, fn func(context.Context, sqlconn.DBTX) error) (err error) {
	path := store.DatabasePath(dataDir, module)
	dsn := sqlitefile.DSN(path, url.Values{
		"mode": {"rw"}, "_txlock": {"immediate"}, "_foreign_keys": {"0"}, "_journal_mode": {"OFF"}, "_synchronous": {"OFF"},
		"_pragma": {"cache_size(-65536)"}, // 64 MiB, shared by all indexes
	})
	err = sqlitefile.WithPool(dsn, func(db *sql.DB) error {
		return sqlconn.WithTx(ctx, db, func(tx *sql.Tx) error {
			if err := fn(ctx, tx); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, `UPDATE holon_store SET store_id = $1`, storeID)
			return err
		})
	})
	if err != nil {
		return fmt.Errorf("fill %s: %w", path, err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// AssignNewID makes the copy of an SQLite database independent of its original. It gives the copy a new ID, and returns that ID. It
// also deletes the copied record of when the original has served as the module's live database.
func AssignNewID(ctx context.Context, path, module string, tx sqlconn.DBTX) (storeID string, err error) {
	old, err := requireIdentity(ctx, tx, path, module)
	switch {
	case err != nil:
		return "", err
	case old.lacksMarks:
		_, err = tx.ExecContext(ctx, createMarksTable)
	default:
		_, err = tx.ExecContext(ctx, `DELETE FROM holon_marks`)
	}
	if err != nil {
		return "", err
	}
	id := uuid.NewV7()
	_, err = tx.ExecContext(ctx, `UPDATE holon_store SET store_id = $1, settled_at = NULL`, id.String())
	return id.String(), err
}

// Compacted is the result of [Compact]. Before is the former size in bytes of the file and its journal together, and After is the
// file's new size.
type Compacted struct {
	Module string `json:"module"`
	Before int64  `json:"before_bytes"`
	After  int64  `json:"after_bytes"`
}

// Compact rewrites a module's SQLite file without its free pages. It also enables automatic shrinking, which the files of early
// releases lack. While it runs, the disk needs space for two copies of the module's data. A crash leaves the file unchanged.
//
// Errors: *LockedError if a node has the module open, *UnfinishedRestoreError, *ForeignError, *CorruptError, StorageFull, and errors
// of ctx and the file system.
func Compact(ctx context.Context, dataDir, module string) (c Compacted, err error) {
	e := newOfflineEngine(dataDir, module)
	f := e.file
	defer func() {
		if err = errors.Join(err, e.ReleaseResources()); err != nil {
			err = fmt.Errorf("compact the storage of %s: %w", module, f.translateError(err))
		}
	}()
	if _, err := os.Stat(f.path); err != nil {
		return c, err
	}
	if err := e.AcquireFileLock(); err != nil {
		return c, err
	}
	// Check the file first. Rewriting it would hide that it is damaged, or that it is not the expected database.
	findDamage := func(ctx context.Context, db *sql.DB) error { return sqlitefile.FindDamage(ctx, db, "integrity_check") }
	if err := errors.Join(f.checkRestoreFinished(), f.withReadOnlyPool(ctx, findDamage)); err != nil {
		return c, err
	}
	c = Compacted{Module: module, Before: sqlitefile.FileSize(f.path) + sqlitefile.FileSize(sqlitefile.JournalPath(f.path))}
	if err := f.setUpTempDir(ctx); err != nil {
		return c, err
	}
	// The module may have tenants. Overwriting costs nothing here, because each page is written anyway.
	if e.writePool, err = sqlitefile.OpenPool(sqlitefile.WriterDSN(f.path, true), 1); err != nil {
		return c, err
	}
	for _, statement := range []string{"PRAGMA auto_vacuum = INCREMENTAL", "VACUUM", "PRAGMA wal_checkpoint(TRUNCATE)"} {
		if _, err := e.writePool.ExecContext(ctx, statement); err != nil {
			return c, fmt.Errorf("%s: %w", statement, err)
		}
	}
	c.After = sqlitefile.FileSize(f.path)
	return c, nil
}

// CutStopped locks the files of engines that are not started, and passes snapshots of them to use. moduledb.CutStopped has the rules.
func CutStopped(ctx context.Context, engines []*Engine, use func(*Cut) error) (err error) {
	c := &Cut{}
	defer func() {
		err = errors.Join(err, c.Close(ctx))
		for _, e := range engines {
			err = errors.Join(err, e.ReleaseResources())
		}
	}()
	for _, e := range engines {
		if err := e.AcquireFileLock(); err != nil {
			return err
		}
		c.gates = append(c.gates, &e.parts.Gate)
	}
	c.At = time.Now().UTC()
	for _, e := range engines {
		if err := e.file.checkForOfflineUse(ctx); err != nil {
			return e.TranslateError(err)
		}
		if sqlitefile.FileSize(sqlitefile.JournalPath(e.file.path)) > 0 { // the node was killed, perhaps between a commit and its sync
			if err := e.syncer.open(); err != nil {
				return e.TranslateError(err)
			}
		}
		e.parts.Gate.InFlight.Open()
		s, err := newSnapshot(ctx, e)
		if err != nil {
			return err
		}
		s.cut, c.Snapshots = c, append(c.Snapshots, s)
		if err := s.begin(ctx); err != nil {
			return err
		}
	}
	return use(c)
}

// moduleVersionPrefix is the prefix of goose_db_version, the table that lists a module's own applied migrations. A component such as
// the event log has its name as the prefix instead.
const moduleVersionPrefix = "goose_db"

// Contents summarizes an SQLite file, in enough detail to compare a copy with its original.
type Contents struct {
	StoreID string
	// Schema holds the number of the last applied migration. It has one entry for the module, and one for each attached component such
	// as the event log.
	Schema map[string]int64
	// Rows counts the rows of every table.
	Rows map[string]int64
}

// readContents counts the rows of every table and reads the schema versions. It fails if the file is not the module's.
func readContents(ctx context.Context, db sqlconn.DBTX, path, module string) (Contents, error) {
	id, err := requireIdentity(ctx, db, path, module)
	if err != nil {
		return Contents{}, err
	}
	c := Contents{StoreID: id.storeID, Schema: map[string]int64{}, Rows: map[string]int64{}}
	var tables []string
	var table string
	err = sqlrows.ForEach(ctx, db, `SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY name`,
		nil, []any{&table}, func() { tables = append(tables, table) })
	if err != nil {
		return Contents{}, fmt.Errorf("list tables: %w", err)
	}
	for _, name := range tables {
		var n int64
		if err := db.QueryRowContext(ctx, `SELECT count(*) FROM `+sqlconn.QuoteName(name)).Scan(&n); err != nil {
			return Contents{}, fmt.Errorf("count rows of %s: %w", name, err)
		}
		c.Rows[name] = n
		if err := c.readVersion(ctx, db, name, module); err != nil {
			return Contents{}, fmt.Errorf("read schema version in %s: %w", name, err)
		}
	}
	return c, nil
}

// readVersion reads the number of the last applied migration from table, and saves it in c. It does nothing unless table is a list of
// applied migrations.
func (c *Contents) readVersion(ctx context.Context, db sqlconn.DBTX, table, module string) error {
	part, ok := strings.CutSuffix(table, owntables.VersionSuffix)
	if !ok {
		return nil
	}
	var columns int
	err := db.QueryRowContext(ctx, `SELECT count(*) FROM pragma_table_info($1) WHERE name IN ('version_id', 'is_applied')`, table).
		Scan(&columns)
	if err != nil || columns != 2 {
		return err
	}
	if part == moduleVersionPrefix {
		part = module
	}
	var version int64
	if err := db.QueryRowContext(ctx, `SELECT coalesce(max(version_id), 0) FROM `+sqlconn.QuoteName(table)).Scan(&version); err != nil {
		return err
	}
	c.Schema[part] = version
	return nil
}

// withFile runs fn with one connection to a module's file at path. It returns a *CorruptError if fn finds the file damaged.
func withFile(dsn, path, module string, fn func(*sql.DB) error) error {
	return asCorruptError(module, path, sqlitefile.WithPool(dsn, fn))
}
