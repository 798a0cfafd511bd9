package move

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"holon/modules/storage"
	"holon/modules/storage/postgres"
)

func (c *moduleCopy) toServer(ctx context.Context) (err error) {
	has, err := c.hasFile()
	if err != nil {
		return err
	}
	if !has {
		known, err := storage.RecordedStoreID(c.DataDir, c.module)
		if err != nil || known == "" || known == c.serverState.StoreID {
			c.result.StoreID, c.result.Already = known, known != ""
			return err
		} // else opening it says what is missing
	}
	if c.result.StoreID, err = c.prepare(ctx, c.DataDir, nil); err != nil {
		return err
	}
	lock, err := storage.Acquire(storage.LockFile(c.DataDir, c.module), storage.ThisProcess(c.Node))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	switch c.serverState.StoreID {
	case c.result.StoreID:
		c.Tell("comparing " + c.module + " with what an earlier copy has left on the server")
		c.result.Already = true
		err = within(ctx, c.conn, func(tx *sql.Tx) (err error) {
			c.result.Tables, err = c.compare(ctx, tx)
			return err
		})
	case "":
		c.Tell("copying " + c.module)
		c.result.Tables, err = c.fillServer(ctx)
	default:
		err = &ExistsError{Module: c.module, Where: c.Server.Where(), StoreID: c.serverState.StoreID, Server: true}
	}
	if err == nil { // the commit of this copy or of an earlier one may have stopped waiting for the standby
		err = postgres.Session{Conn: c.conn}.Confirm(ctx)
	}
	if err != nil {
		return err
	}
	if err := c.before("move away " + c.module); err != nil {
		return err
	}
	c.result.Replaced, err = c.moveAway()
	return err
}

// fillServer makes the module's schema and fills it. Nothing of it counts before the last statement is committed.
func (c *moduleCopy) fillServer(ctx context.Context) (done []Table, err error) {
	if !c.serverState.Schema {
		if err := c.makeSchema(ctx, c.conn); err != nil {
			return nil, err
		}
	}
	server := c.server()
	server.Copy = true
	if err := c.prepareInStage(ctx, &server); err != nil {
		return nil, err
	}
	tables, err := serverTables(ctx, c.conn, c.module)
	if err != nil {
		return nil, err
	}
	err = within(ctx, c.conn, func(tx *sql.Tx) error {
		err := storage.ViewLocked(ctx, c.DataDir, c.module, func(ctx context.Context, file storage.DBTX) error {
			tables, err := matchFile(ctx, file, c.module, tables, false)
			if err != nil {
				return err
			}
			done, err = c.fillTables(ctx, file, tx, tables)
			return err
		})
		for _, t := range tables { // by name: the database may have other applications' tables
			if err == nil {
				_, err = tx.ExecContext(ctx, "ANALYZE "+quoted(t.name))
			}
		}
		if err == nil {
			err = storage.CompleteCopy(ctx, tx, c.module, c.result.StoreID)
		}
		if err == nil {
			err = c.before("commit " + c.module)
		}
		return err
	})
	return done, err
}

func (c *moduleCopy) makeSchema(ctx context.Context, db storage.DBTX) error {
	_, err := db.ExecContext(ctx, "CREATE SCHEMA "+quoted(c.schema()))
	if postgres.KindOf(err) == postgres.Refused {
		return &storage.NoSchemaError{Module: c.module, Where: c.Server.Where()}
	}
	if err != nil {
		return fmt.Errorf("make schema %s: %w", c.schema(), err)
	}
	return nil
}

// fillTables copies all tables in a transaction of the connection. Foreign keys are checked at the end, as tables may refer to each other.
func (c *moduleCopy) fillTables(ctx context.Context, file, tx storage.DBTX, tables []*table) (done []Table, err error) {
	var dropKeys, addKeys string
	err = tx.QueryRowContext(ctx, `SELECT coalesce(string_agg(format('ALTER TABLE %s DROP CONSTRAINT %I;', conrelid::regclass, conname), ''), ''),
			coalesce(string_agg(format('ALTER TABLE %s ADD CONSTRAINT %I %s;', conrelid::regclass, conname, pg_get_constraintdef(k.oid)), ''), '')
		FROM pg_constraint k JOIN pg_namespace n ON n.oid = k.connamespace WHERE contype = 'f' AND n.nspname = current_schema()`).Scan(&dropKeys, &addKeys)
	if err != nil {
		return nil, fmt.Errorf("read foreign keys: %w", err)
	}
	if _, err := tx.ExecContext(ctx, dropKeys); err != nil {
		return nil, fmt.Errorf("put foreign keys aside: %w", err)
	}
	for _, t := range tables {
		if _, err := tx.ExecContext(ctx, "TRUNCATE "+quoted(t.name)); err != nil { // of what migrations have put there
			return nil, fmt.Errorf("empty table %s: %w", t.name, err)
		}
	}
	sent := make([]*sum, len(tables))
	for i, t := range tables {
		if err := c.before("fill " + t.name); err != nil {
			return nil, err
		}
		if sent[i], err = toServer(ctx, file, c.conn, t); err != nil {
			return nil, err
		}
	}
	if _, err := tx.ExecContext(ctx, "SET CONSTRAINTS ALL IMMEDIATE;"+addKeys); err != nil {
		return nil, fmt.Errorf("check foreign keys: %w", err)
	}
	if err := carryCounters(ctx, file, tx, tables, sequence.toServer); err != nil {
		return nil, err
	}
	return verify(ctx, tx, fromServer, tables, sent)
}

// moveAway has the data dir remember that the server has the module's store now, and moves its file to where no node looks. The caller
// holds the module's lock.
func (c *moduleCopy) moveAway() (to string, err error) {
	if to, err = c.replacedDir(); err != nil {
		return "", err
	}
	if err := storage.RecordServerStore(c.DataDir, c.module, c.result.StoreID, c.Server.Where()); err != nil {
		return "", err
	}
	for _, suffix := range append(storage.Suffixes[:], "") {
		name := storage.FileOf(c.module) + suffix
		if err := os.Rename(filepath.Join(c.DataDir, name), filepath.Join(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("move away what was copied: %w", err)
		}
	}
	return to, errors.Join(storage.SyncDir(to), storage.SyncDir(c.DataDir))
}

func (c *moduleCopy) checkToServer(ctx context.Context) (err error) {
	if has, err := c.hasFile(); err != nil || !has {
		return err
	}
	if c.result.StoreID, err = storage.RecordedStoreID(c.DataDir, c.module); err != nil {
		return err
	}
	if c.serverState.StoreID != "" && c.result.StoreID != "" && c.serverState.StoreID != c.result.StoreID {
		return &ExistsError{Module: c.module, Where: c.Server.Where(), StoreID: c.serverState.StoreID, Server: true}
	}
	db, err := c.Store(c.module, c.DataDir, nil)
	if err != nil {
		return err
	}
	tables, err := c.futureTables(ctx, db)
	if err != nil {
		return err
	}
	return storage.ViewLocked(ctx, c.DataDir, c.module, func(ctx context.Context, file storage.DBTX) error {
		if err := checkMigrated(ctx, db, file); err != nil {
			return err
		}
		alike, err := matchFile(ctx, file, c.module, tables, false)
		return errors.Join(err, c.result.survey(ctx, file, alike, fromFile, forServer))
	})
}

// futureTables returns the tables that the server will have when the copy has migrated it.
func (c *moduleCopy) futureTables(ctx context.Context, db *storage.DB) (tables []*table, err error) {
	tx, err := c.conn.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, tx.Rollback()) }()
	if _, err := tx.ExecContext(ctx, "SET LOCAL lock_timeout = '5s'"); err != nil {
		return nil, err
	}
	if tables, err = serverTables(ctx, tx, c.module); err != nil {
		return nil, err
	}
	switch {
	case c.serverState.StoreID != "":
		return tables, nil
	case !c.serverState.Schema:
		err = c.makeSchema(ctx, tx)
	case len(tables) > 0: // of a copy that did not finish, perhaps with fewer migrations
		_, err = tx.ExecContext(ctx, "ALTER SCHEMA "+quoted(c.schema())+" RENAME TO holon_rehearsal; CREATE SCHEMA "+quoted(c.schema()))
	}
	if err != nil {
		return nil, err
	}
	if err := db.Rehearse(ctx, tx); err != nil {
		return nil, fmt.Errorf("try the migrations of module %s on the server, in one transaction: %w", c.module, err)
	}
	return serverTables(ctx, tx, c.module)
}
