package move

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holon/modules/storage"
	"holon/modules/storage/internal/presence"
)

// ToFiles copies a module's data from the server to a file in the data dir, and gives the schema a name that no node looks for. A module
// without data has no effect.
//
// Errors: *RunningError when nodes use the data, *ExistsError when the data dir has, or had, other data of the module, *DifferError,
// *UnlikeError, *storage.LaterSchemaError, those of storage.DB.Open, and the server's.
func (m *Mover) ToFiles(ctx context.Context, module string) (r Result, err error) {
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
	known, err := storage.RecordedStoreID(m.DataDir, module)
	if err != nil {
		return r, err
	}
	if there.StoreID == "" {
		if has {
			r.StoreID, r.Already = known, true
		}
		return r, nil
	}
	if r.StoreID = there.StoreID; !has && known != "" && known != r.StoreID {
		return r, &ExistsError{Module: module, Where: m.DataDir, StoreID: known}
	}
	if err := m.checkStopped(ctx, conn, module); err != nil {
		return r, err
	}
	if err := m.checkMayRename(ctx, conn); err != nil {
		return r, err
	}
	if has {
		id, err := m.prepare(ctx, module, m.DataDir, nil)
		if err == nil && id != r.StoreID {
			err = &ExistsError{Module: module, Where: m.DataDir, StoreID: id}
		}
		if err != nil {
			return r, err
		}
	}
	lock, err := storage.Acquire(storage.LockFile(m.DataDir, module), storage.ThisProcess(m.Node))
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	if err := m.prepareServer(ctx, module, false); err != nil {
		return r, err
	}
	err = within(ctx, conn, func(tx *sql.Tx) error {
		if err := m.keepNodesOut(ctx, tx, module); err != nil {
			return err
		}
		tables, err := lockTables(ctx, tx, module)
		if err != nil {
			return err
		}
		if has {
			m.Tell("comparing " + module + " with what an earlier copy has left in " + m.DataDir)
			r.Already = true
			r.Tables, err = m.compare(ctx, module, tx)
		} else {
			m.Tell("copying " + module)
			r.Tables, err = m.fillFile(ctx, tx, module, r.StoreID, tables)
		}
		if err != nil {
			return err
		}
		if err := m.before("rename " + module); err != nil {
			return err
		}
		if r.Replaced, err = asideName(ctx, tx, m.schema(module)); err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, "ALTER SCHEMA "+quoted(m.schema(module))+" RENAME TO "+quoted(r.Replaced))
		return err
	})
	return r, err
}

// asideName returns the name for a schema that is moved out of the way now. If a copy in the same second has taken it, it has a later second.
func asideName(ctx context.Context, db storage.DBTX, schema string) (string, error) {
	for at := time.Now().UTC(); ; at = at.Add(time.Second) {
		name, taken := storage.ReplacedSchema(schema, storage.ReplacedPrefix+at.Format("20060102T150405Z")), false
		err := db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM pg_namespace WHERE nspname = $1)`, name).Scan(&taken)
		if err != nil || !taken {
			return name, err
		}
	}
}

// gone is how long the sessions of a node that was killed may still be there, and lookEvery the pause between two looks.
const (
	gone      = 4 * time.Second
	lookEvery = 100 * time.Millisecond
)

// checkStopped refuses a module that nodes have open. It waits for leases that nobody renews: those of nodes that were killed, and those
// that came with a dump.
func (m *Mover) checkStopped(ctx context.Context, db storage.DBTX, module string) error {
	var first []presence.Node
	for began, told := time.Now(), false; ; {
		nodes, err := presence.Nodes(ctx, db, m.schema(module))
		if err != nil || len(nodes) == 0 {
			return err
		}
		if first == nil {
			first = nodes
		}
		late := time.Since(began) > gone
		if slices.ContainsFunc(nodes, func(n presence.Node) bool {
			return n.Until.IsZero() && late || !n.Until.IsZero() && !slices.ContainsFunc(first, func(was presence.Node) bool { return was.Until.Equal(n.Until) })
		}) {
			return m.running(module, nodes)
		}
		if late && !told {
			m.Tell("waiting for the lease of node " + strings.Join(presence.Names(nodes), ", ") + " to end")
			told = true
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(lookEvery):
		}
	}
}

func (m *Mover) running(module string, nodes []presence.Node) error {
	return &RunningError{Module: module, Where: m.Server.Where(), Nodes: len(presence.Names(nodes))}
}

// keepNodesOut keeps nodes from taking a lease until the transaction ends, and refuses if one has come since checkStopped.
func (m *Mover) keepNodesOut(ctx context.Context, tx storage.DBTX, module string) error {
	if _, err := tx.ExecContext(ctx, "LOCK TABLE "+presence.Table+" IN EXCLUSIVE MODE"); err != nil {
		return fmt.Errorf("keep nodes from starting: %w", err)
	}
	nodes, err := presence.Nodes(ctx, tx, m.schema(module))
	if nodes = slices.DeleteFunc(nodes, func(n presence.Node) bool { return n.Until.IsZero() }); err == nil && len(nodes) > 0 {
		return m.running(module, nodes)
	}
	return err
}

// checkMayRename finds out before the copy whether its last step is allowed.
func (m *Mover) checkMayRename(ctx context.Context, db storage.DBTX) error {
	var may bool
	var user, database string
	err := db.QueryRowContext(ctx, `SELECT has_database_privilege(current_database(), 'CREATE'), current_user::text, current_database()::text`).
		Scan(&may, &user, &database)
	if err == nil && !may {
		err = fmt.Errorf("%s may not rename schemas on %s: have an administrator run GRANT CREATE ON DATABASE %s TO %s",
			user, m.Server.Where(), quoted(database), quoted(user))
	}
	return err
}

// lockTables keeps everybody from writing to the schema until the transaction ends, and returns the tables to copy.
func lockTables(ctx context.Context, tx storage.DBTX, module string) ([]*table, error) {
	tables, err := serverTables(ctx, tx, module)
	if err != nil {
		return nil, err
	}
	names := []string{"holon_store"} // which a node of a release without leases writes to when it starts
	for _, t := range tables {
		names = append(names, quoted(t.name))
	}
	if _, err := tx.ExecContext(ctx, "LOCK TABLE "+strings.Join(names, ", ")+" IN SHARE MODE"); err != nil {
		return nil, fmt.Errorf("keep others from writing: %w", err)
	}
	return tables, nil
}

// fillFile makes a file of the module, fills it, and puts it in its place when it is whole. The caller holds the module's lock.
func (m *Mover) fillFile(ctx context.Context, server storage.DBTX, module, storeID string, tables []*table) (done []Table, err error) {
	if err := m.makeEmptyFile(ctx, module); err != nil {
		return nil, err
	}
	var sent []*sum
	err = storage.Fill(ctx, m.stage(), module, storeID, func(ctx context.Context, file storage.DBTX) error {
		if tables, err = matchFile(ctx, file, module, tables, true); err != nil {
			return err
		}
		sent = make([]*sum, len(tables))
		for i, t := range tables {
			if err := m.before("fill " + t.name); err != nil {
				return err
			}
			if sent[i], err = toFile(ctx, server, file, t); err != nil {
				return err
			}
		}
		return carryCounters(ctx, file, server, tables, sequence.toFile)
	})
	if err != nil {
		return nil, err
	}
	path := filepath.Join(m.stage(), storage.FileOf(module))
	if _, err := storage.Examine(ctx, path, module); err != nil {
		return nil, err
	}
	err = storage.View(ctx, path, module, func(ctx context.Context, file storage.DBTX) error {
		done, err = verify(ctx, file, fromFile, tables, sent)
		return err
	})
	if err == nil {
		err = m.place(path, module, storeID)
	}
	return done, err
}

// makeEmptyFile leaves a migrated file of the module in the stage.
func (m *Mover) makeEmptyFile(ctx context.Context, module string) error {
	if err := m.makeStage(); err != nil {
		return err
	}
	_, err := m.prepare(ctx, module, m.stage(), nil)
	return err
}

// place puts a file where nodes find it.
func (m *Mover) place(path, module, storeID string) error {
	if err := m.before("place " + module); err != nil {
		return err
	}
	heir, err := storage.FileOwnerOf(m.DataDir)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(heir.Give(f), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(path, filepath.Join(m.DataDir, storage.FileOf(module))); err != nil {
		return fmt.Errorf("put the copy in its place: %w", err)
	}
	if err := storage.SyncDir(m.DataDir); err != nil {
		return err
	}
	return storage.RecordStore(m.DataDir, module, storeID)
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
	there, err := server.SchemaStateOf(ctx, conn, module)
	if r.StoreID = there.StoreID; err != nil || r.StoreID == "" {
		return r, err
	}
	known, err := storage.RecordedStoreID(m.DataDir, module)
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
		return storage.ViewLocked(ctx, m.stage(), module, func(ctx context.Context, file storage.DBTX) error {
			alike, err := matchFile(ctx, file, module, tables, true)
			return errors.Join(err, r.survey(ctx, tx, alike, fromServer, forFile))
		})
	})
	return r, err
}
