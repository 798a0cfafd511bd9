package move

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"holon/modules/storage"
)

// ErrBehind is in the error of a check when the data has not had all migrations. A copy runs them first, and a check must not.
var ErrBehind = errors.New("this release has migrations that the data has not had")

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
	there, err := m.server().StandingOf(ctx, conn, module)
	if err != nil {
		return r, err
	}
	if has, err := m.hasFile(module); err != nil || !has {
		return r, err
	}
	if r.StoreID, err = storage.Remembered(m.DataDir, module); err != nil {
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
	err = storage.Look(ctx, m.DataDir, module, func(ctx context.Context, file storage.DBTX) error {
		if err := checkMigrated(ctx, db, file); err != nil {
			return err
		}
		alike, err := matchFile(ctx, file, module, tables, false)
		return errors.Join(err, r.survey(ctx, file, alike, fromFile, forServer))
	})
	return r, err
}

// futureTables returns the tables that the server will have when the copy has migrated it.
func (m *Mover) futureTables(ctx context.Context, conn *sql.Conn, db *storage.DB, there storage.Standing) (tables []*table, err error) {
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

// CheckToFiles is CheckToServer for ToFiles.
func (m *Mover) CheckToFiles(ctx context.Context, module string) (r Result, err error) {
	r.Module = module
	conn, end, err := m.connect(ctx, module)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, end()) }()
	server := m.server()
	there, err := server.StandingOf(ctx, conn, module)
	if r.StoreID = there.StoreID; err != nil || r.StoreID == "" {
		return r, err
	}
	known, err := storage.Remembered(m.DataDir, module)
	if err != nil {
		return r, err
	}
	if known != "" && known != r.StoreID {
		return r, &ExistsError{Module: module, Where: m.DataDir, StoreID: known}
	}
	db, err := m.Store(module, m.stage(), &server)
	if err != nil {
		return r, err
	}
	if err := m.makeEmptyFile(ctx, module); err != nil {
		return r, err
	}
	err = within(ctx, conn, func(tx *sql.Tx) error {
		if err := checkMigrated(ctx, db, tx); err != nil {
			return err
		}
		tables, err := serverTables(ctx, tx, module)
		if err != nil {
			return err
		}
		return storage.Look(ctx, m.stage(), module, func(ctx context.Context, file storage.DBTX) error {
			alike, err := matchFile(ctx, file, module, tables, true)
			return errors.Join(err, r.survey(ctx, tx, alike, fromServer, forFile))
		})
	})
	return r, err
}

func checkMigrated(ctx context.Context, db *storage.DB, data storage.DBTX) error {
	behind, err := db.Behind(ctx, data)
	if behind {
		return fmt.Errorf("module %s cannot be checked: %w", db.Module(), ErrBehind)
	}
	return err
}

// survey reads all tables, also after one with values that are refused.
func (r *Result) survey(ctx context.Context, db storage.DBTX, tables []*table, as func(column) string, convert converter) (refused error) {
	for _, t := range tables {
		s, err := sumOf(ctx, db, t, as, convert)
		if _, unlike := errors.AsType[*UnlikeError](err); err != nil && !unlike {
			return err
		}
		refused = errors.Join(refused, err)
		r.Tables = append(r.Tables, Table{t.name, s.rows, s.String()})
	}
	return refused
}
