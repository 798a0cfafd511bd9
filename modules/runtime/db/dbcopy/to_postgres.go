package dbcopy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
)

// copyToPostgres copies the module's SQLite file into its PostgreSQL schema, and moves the file aside. If an earlier attempt has
// already filled the schema, copyToPostgres only checks that both hold the same data before it moves the file.
func (c *moduleCopy) copyToPostgres(ctx context.Context) (err error) {
	fileExists, err := c.hasSQLiteFile()
	if err != nil {
		return err
	}
	if !fileExists {
		recordedID, err := moduledb.RecordedStoreID(c.DataDir, c.module)
		if err != nil || recordedID == "" || recordedID == c.schemaState.StoreID {
			c.result.StoreID, c.result.Already = recordedID, recordedID != ""
			return err
		} // otherwise the file is lost, and migrate reports that
	}
	if c.result.StoreID, err = c.migrate(ctx, c.DataDir, nil); err != nil {
		return err
	}
	lock, err := disk.Acquire(store.LockFile(c.DataDir, c.module), disk.ThisProcess(c.Node))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	switch c.schemaState.StoreID {
	case c.result.StoreID:
		c.Tell("comparing " + c.module + " with an earlier copy on the server")
		c.result.Already = true
		err = inTransaction(ctx, c.conn, func(tx *sql.Tx) error {
			return withoutForce(ctx, tx, func() (err error) {
				c.result.Tables, err = c.compareTables(ctx, tx)
				return err
			})
		})
	case "":
		c.Tell("copying " + c.module)
		c.result.Tables, err = c.copyDataIntoSchema(ctx)
	default:
		err = &ExistsError{Module: c.module, Where: c.Server.Where(), StoreID: c.schemaState.StoreID, Server: true}
	}
	if err == nil { // the commit of this or an earlier copy may not have reached the standby
		err = postgres.WaitForStandby(ctx, c.conn)
	}
	if err != nil {
		return err
	}
	if err := c.beforeStep("move away " + c.module); err != nil {
		return err
	}
	c.result.Replaced, err = c.moveFileToReplacedDir()
	return err
}

// copyDataIntoSchema creates and migrates the module's schema, and copies the data into it. Nodes do not use the schema until the transaction
// that fills it has committed.
func (c *moduleCopy) copyDataIntoSchema(ctx context.Context) (copied []Table, err error) {
	if !c.schemaState.Schema {
		if err := c.createSchema(ctx, c.conn); err != nil {
			return nil, err
		}
	}
	server := c.serverConfig()
	server.Copy = true
	if err := c.migrateInStagingDir(ctx, &server); err != nil {
		return nil, err
	}
	tables, err := postgresTables(ctx, c.conn, c.module)
	if err != nil {
		return nil, err
	}
	err = inTransaction(ctx, c.conn, func(tx *sql.Tx) error {
		err := sqlite.ViewLocked(ctx, c.DataDir, c.module, func(ctx context.Context, file sqlconn.DBTX) error {
			tables, err := matchTables(ctx, file, c.module, tables, false)
			if err != nil {
				return err
			}
			return withoutForce(ctx, tx, func() (err error) {
				copied, err = c.copyTablesIntoSchema(ctx, file, tx, tables)
				return err
			})
		})
		for _, t := range tables { // name each table, because the database may hold tables of other applications
			if err == nil {
				_, err = tx.ExecContext(ctx, "ANALYZE "+quoteName(t.name))
			}
		}
		if err == nil {
			err = pg.CompleteCopy(ctx, tx, c.module, c.result.StoreID)
		}
		if err == nil {
			err = c.beforeStep("commit " + c.module)
		}
		return err
	})
	return copied, err
}

func (c *moduleCopy) createSchema(ctx context.Context, db sqlconn.DBTX) error {
	_, err := db.ExecContext(ctx, "CREATE SCHEMA "+quoteName(c.schemaName()))
	if postgres.KindOf(err) == postgres.Refused {
		return &pg.NoSchemaError{Module: c.module, Where: c.Server.Where()}
	}
	if err != nil {
		return fmt.Errorf("create schema %s: %w", c.schemaName(), err)
	}
	return nil
}

// copyTablesIntoSchema copies all tables within tx, which must be a transaction on c.conn. It drops the foreign keys and adds them again at the
// end, because tables may refer to each other.
func (c *moduleCopy) copyTablesIntoSchema(ctx context.Context, file, tx sqlconn.DBTX, tables []*table) (copied []Table, err error) {
	var dropKeys, addKeys string
	err = tx.QueryRowContext(ctx, `SELECT coalesce(string_agg(format('ALTER TABLE %s DROP CONSTRAINT %I;', conrelid::regclass, conname), ''), ''),
			coalesce(string_agg(format('ALTER TABLE %s ADD CONSTRAINT %I %s;', conrelid::regclass, conname, pg_get_constraintdef(k.oid)), ''), '')
		FROM pg_constraint k JOIN pg_namespace n ON n.oid = k.connamespace WHERE contype = 'f' AND n.nspname = current_schema()`).Scan(&dropKeys, &addKeys)
	if err != nil {
		return nil, fmt.Errorf("read foreign keys: %w", err)
	}
	if _, err := tx.ExecContext(ctx, dropKeys); err != nil {
		return nil, fmt.Errorf("drop the foreign keys for the copy: %w", err)
	}
	for _, t := range tables {
		if _, err := tx.ExecContext(ctx, "TRUNCATE "+quoteName(t.name)); err != nil { // migrations may have inserted rows
			return nil, fmt.Errorf("empty table %s: %w", t.name, err)
		}
	}
	sourceSums := make([]*checksum, len(tables))
	for i, t := range tables {
		if err := c.beforeStep("fill " + t.name); err != nil {
			return nil, err
		}
		if sourceSums[i], err = copyTableToPostgres(ctx, file, c.conn, t); err != nil {
			return nil, err
		}
	}
	if _, err := tx.ExecContext(ctx, "SET CONSTRAINTS ALL IMMEDIATE;"+addKeys); err != nil {
		return nil, fmt.Errorf("check foreign keys: %w", err)
	}
	if err := copyErasureLock(ctx, file, tx); err != nil {
		return nil, err
	}
	if err := copyIDCounters(ctx, file, tx, tables, sequence.copyToPostgres); err != nil {
		return nil, err
	}
	return verifyTables(ctx, tx, postgresSelectExpr, tables, sourceSums)
}

// moveFileToReplacedDir retires the SQLite file after its data was copied to PostgreSQL. It records the new location in the data dir,
// and moves the file to a folder where no node opens it. The caller holds the module's lock.
func (c *moduleCopy) moveFileToReplacedDir() (to string, err error) {
	if to, err = c.replacedDir(); err != nil {
		return "", err
	}
	if err := moduledb.RecordServerStore(c.DataDir, c.module, c.result.StoreID, c.Server.Where()); err != nil {
		return "", err
	}
	for _, suffix := range append(moduledb.Suffixes[:], "") {
		name := store.FileOf(c.module) + suffix
		if err := os.Rename(filepath.Join(c.DataDir, name), filepath.Join(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("move the copied file aside: %w", err)
		}
	}
	return to, errors.Join(disk.SyncDir(to), disk.SyncDir(c.DataDir))
}

// dryRunCopyToPostgres is a dry run of the copy to PostgreSQL. It reads and converts every row of the SQLite file, and changes nothing.
func (c *moduleCopy) dryRunCopyToPostgres(ctx context.Context) (err error) {
	if fileExists, err := c.hasSQLiteFile(); err != nil || !fileExists {
		return err
	}
	if c.result.StoreID, err = moduledb.RecordedStoreID(c.DataDir, c.module); err != nil {
		return err
	}
	if c.schemaState.StoreID != "" && c.result.StoreID != "" && c.schemaState.StoreID != c.result.StoreID {
		return &ExistsError{Module: c.module, Where: c.Server.Where(), StoreID: c.schemaState.StoreID, Server: true}
	}
	db, err := c.Store(c.module, c.DataDir, nil)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close(ctx) }() // it is never opened, so it has nothing to save
	tables, err := c.tablesAfterMigration(ctx, db)
	if err != nil {
		return err
	}
	return sqlite.ViewLocked(ctx, c.DataDir, c.module, func(ctx context.Context, file sqlconn.DBTX) error {
		if err := checkMigrated(ctx, db, file); err != nil {
			return err
		}
		compatible, err := matchTables(ctx, file, c.module, tables, false)
		return errors.Join(err, c.result.checkTables(ctx, file, compatible, sqliteSelectExpr, convertForPostgres))
	})
}

// tablesAfterMigration returns the tables that PostgreSQL will have after a copy has migrated the schema. It runs the migrations in a
// transaction, and rolls it back.
func (c *moduleCopy) tablesAfterMigration(ctx context.Context, db *moduledb.DB) (tables []*table, err error) {
	tx, err := c.conn.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, tx.Rollback()) }()
	if _, err := tx.ExecContext(ctx, "SET LOCAL lock_timeout = '5s'"); err != nil {
		return nil, err
	}
	if tables, err = postgresTables(ctx, tx, c.module); err != nil {
		return nil, err
	}
	switch {
	case c.schemaState.StoreID != "":
		return tables, nil
	case !c.schemaState.Schema:
		err = c.createSchema(ctx, tx)
	case len(tables) > 0: // left by an unfinished copy, perhaps with fewer migrations
		_, err = tx.ExecContext(ctx, "ALTER SCHEMA "+quoteName(c.schemaName())+" RENAME TO holon_rehearsal; CREATE SCHEMA "+quoteName(c.schemaName()))
	}
	if err != nil {
		return nil, err
	}
	if err := db.Rehearse(ctx, tx); err != nil {
		return nil, fmt.Errorf("try the migrations of module %s on the server, in one transaction: %w", c.module, err)
	}
	attached, err := db.Versions() // a rehearsal creates no version tables
	if err != nil {
		return nil, err
	}
	return postgresTables(ctx, tx, c.module, slices.Collect(maps.Keys(attached))...)
}
