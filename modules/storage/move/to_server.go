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

// ToServer copies a module's data from its file to the server, and moves the file out of the way. A module without data has no effect.
//
// Errors: *storage.LockedError when a node has the file, *storage.NoSchemaError when this account may make none, *ExistsError and
// *storage.ForeignError when the server has something else there, *DifferError, *UnlikeError, *storage.LaterSchemaError, those of
// storage.DB.Open, and the server's.
func (m *Mover) ToServer(ctx context.Context, module string) (r Result, err error) {
	r.Module = module
	conn, end, err := m.connect(ctx, module)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, end()) }()
	there, err := m.server().SchemaStateOf(ctx, conn, module)
	if err != nil {
		return r, err
	}
	has, err := m.hasFile(module)
	if err != nil {
		return r, err
	}
	if !has {
		known, err := storage.RecordedStoreID(m.DataDir, module)
		if err != nil || known == "" || known == there.StoreID {
			r.StoreID, r.Already = known, known != ""
			return r, err
		} // else opening it says what is missing
	}
	if r.StoreID, err = m.prepare(ctx, module, m.DataDir, nil); err != nil {
		return r, err
	}
	lock, err := storage.Acquire(storage.LockFile(m.DataDir, module), storage.ThisProcess(m.Node))
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	switch there.StoreID {
	case r.StoreID:
		m.Tell("comparing " + module + " with what an earlier copy has left on the server")
		r.Already = true
		err = within(ctx, conn, func(tx *sql.Tx) (err error) {
			r.Tables, err = m.compare(ctx, module, tx)
			return err
		})
	case "":
		m.Tell("copying " + module)
		r.Tables, err = m.fillServer(ctx, conn, module, r.StoreID, there.Schema)
	default:
		err = &ExistsError{Module: module, Where: m.Server.Where(), StoreID: there.StoreID, Server: true}
	}
	if err == nil { // the commit of this copy or of an earlier one may have stopped waiting for the standby
		err = postgres.Session{Conn: conn}.Confirm(ctx)
	}
	if err != nil {
		return r, err
	}
	if err := m.before("move away " + module); err != nil {
		return r, err
	}
	r.Replaced, err = m.moveAway(module, r.StoreID)
	return r, err
}

// fillServer makes the module's schema and fills it. Nothing of it counts before the last statement is committed.
func (m *Mover) fillServer(ctx context.Context, conn *sql.Conn, module, storeID string, hasSchema bool) (done []Table, err error) {
	if !hasSchema {
		if err := m.makeSchema(ctx, conn, module); err != nil {
			return nil, err
		}
	}
	if err := m.prepareServer(ctx, module, true); err != nil {
		return nil, err
	}
	tables, err := serverTables(ctx, conn, module)
	if err != nil {
		return nil, err
	}
	err = within(ctx, conn, func(tx *sql.Tx) error {
		err := storage.ViewLocked(ctx, m.DataDir, module, func(ctx context.Context, file storage.DBTX) error {
			tables, err := matchFile(ctx, file, module, tables, false)
			if err != nil {
				return err
			}
			done, err = m.fillTables(ctx, file, conn, tx, tables)
			return err
		})
		for _, t := range tables { // by name: the database may have other applications' tables
			if err == nil {
				_, err = tx.ExecContext(ctx, "ANALYZE "+quoted(t.name))
			}
		}
		if err == nil {
			err = storage.CompleteCopy(ctx, tx, module, storeID)
		}
		if err == nil {
			err = m.before("commit " + module)
		}
		return err
	})
	return done, err
}

func (m *Mover) makeSchema(ctx context.Context, db storage.DBTX, module string) error {
	_, err := db.ExecContext(ctx, "CREATE SCHEMA "+quoted(m.schema(module)))
	if postgres.KindOf(err) == postgres.Refused {
		return &storage.NoSchemaError{Module: module, Where: m.Server.Where()}
	}
	if err != nil {
		return fmt.Errorf("make schema %s: %w", m.schema(module), err)
	}
	return nil
}

// fillTables copies all tables in a transaction of the connection. Foreign keys are checked at the end, as tables may refer to each other.
func (m *Mover) fillTables(ctx context.Context, file storage.DBTX, conn *sql.Conn, tx storage.DBTX, tables []*table) (done []Table, err error) {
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
		if err := m.before("fill " + t.name); err != nil {
			return nil, err
		}
		if sent[i], err = toServer(ctx, file, conn, t); err != nil {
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
func (m *Mover) moveAway(module, storeID string) (to string, err error) {
	if m.aside == "" {
		if m.aside, err = storage.MakeReplacedDir(m.DataDir); err != nil {
			return "", err
		}
	}
	to = filepath.Join(m.DataDir, m.aside)
	if err := storage.RecordServerStore(m.DataDir, module, storeID, m.Server.Where()); err != nil {
		return "", err
	}
	for _, suffix := range append(storage.Suffixes[:], "") {
		name := storage.FileOf(module) + suffix
		if err := os.Rename(filepath.Join(m.DataDir, name), filepath.Join(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("move away what was copied: %w", err)
		}
	}
	return to, errors.Join(storage.SyncDir(to), storage.SyncDir(m.DataDir))
}

// CheckToServer reads what ToServer would copy, and changes nothing. Nodes may be running. The result has the tables as they are now.
//
// Errors: an *UnlikeError for each column that the copy would refuse, joined; ErrBehind, *ExistsError, *storage.LaterSchemaError,
// *storage.NoSchemaError, and the server's.
func (m *Mover) CheckToServer(ctx context.Context, module string) (r Result, err error) {
	r.Module = module
	conn, end, err := m.connect(ctx, module)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, end()) }()
	there, err := m.server().SchemaStateOf(ctx, conn, module)
	if err != nil {
		return r, err
	}
	if has, err := m.hasFile(module); err != nil || !has {
		return r, err
	}
	if r.StoreID, err = storage.RecordedStoreID(m.DataDir, module); err != nil {
		return r, err
	}
	if there.StoreID != "" && r.StoreID != "" && there.StoreID != r.StoreID {
		return r, &ExistsError{Module: module, Where: m.Server.Where(), StoreID: there.StoreID, Server: true}
	}
	db, err := m.Store(module, m.DataDir, nil)
	if err != nil {
		return r, err
	}
	tables, err := m.futureTables(ctx, conn, db, there)
	if err != nil {
		return r, err
	}
	err = storage.ViewLocked(ctx, m.DataDir, module, func(ctx context.Context, file storage.DBTX) error {
		if err := checkMigrated(ctx, db, file); err != nil {
			return err
		}
		alike, err := matchFile(ctx, file, module, tables, false)
		return errors.Join(err, r.survey(ctx, file, alike, fromFile, forServer))
	})
	return r, err
}

// futureTables returns the tables that the server will have when the copy has migrated it.
func (m *Mover) futureTables(ctx context.Context, conn *sql.Conn, db *storage.DB, there storage.SchemaState) (tables []*table, err error) {
	module := db.Module()
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, tx.Rollback()) }()
	if _, err := tx.ExecContext(ctx, "SET LOCAL lock_timeout = '5s'"); err != nil {
		return nil, err
	}
	if tables, err = serverTables(ctx, tx, module); err != nil {
		return nil, err
	}
	switch {
	case there.StoreID != "":
		return tables, nil
	case !there.Schema:
		err = m.makeSchema(ctx, tx, module)
	case len(tables) > 0: // of a copy that did not finish, perhaps with fewer migrations
		_, err = tx.ExecContext(ctx, "ALTER SCHEMA "+quoted(m.schema(module))+" RENAME TO holon_rehearsal; CREATE SCHEMA "+quoted(m.schema(module)))
	}
	if err != nil {
		return nil, err
	}
	if err := db.Rehearse(ctx, tx); err != nil {
		return nil, fmt.Errorf("try the migrations of module %s on the server, in one transaction: %w", module, err)
	}
	return serverTables(ctx, tx, module)
}
