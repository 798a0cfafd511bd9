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
	"holon/transport/wake"
)

func (c *moduleCopy) toFiles(ctx context.Context) (err error) {
	has, err := c.hasFile()
	if err != nil {
		return err
	}
	known, err := storage.RecordedStoreID(c.DataDir, c.module)
	if err != nil {
		return err
	}
	if c.serverState.StoreID == "" {
		if has {
			c.result.StoreID, c.result.Already = known, true
		}
		return nil
	}
	if c.result.StoreID = c.serverState.StoreID; !has && known != "" && known != c.result.StoreID {
		return &ExistsError{Module: c.module, Where: c.DataDir, StoreID: known}
	}
	if err := c.checkStopped(ctx); err != nil {
		return err
	}
	if err := c.checkMayRename(ctx); err != nil {
		return err
	}
	if has {
		id, err := c.prepare(ctx, c.DataDir, nil)
		if err == nil && id != c.result.StoreID {
			err = &ExistsError{Module: c.module, Where: c.DataDir, StoreID: id}
		}
		if err != nil {
			return err
		}
	}
	lock, err := storage.Acquire(storage.LockFile(c.DataDir, c.module), storage.ThisProcess(c.Node))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	if err := c.prepareInStage(ctx, new(c.server())); err != nil {
		return err
	}
	return within(ctx, c.conn, func(tx *sql.Tx) error {
		if err := c.keepNodesOut(ctx, tx); err != nil {
			return err
		}
		tables, err := lockTables(ctx, tx, c.module)
		if err != nil {
			return err
		}
		if has {
			c.Tell("comparing " + c.module + " with what an earlier copy has left in " + c.DataDir)
			c.result.Already = true
			c.result.Tables, err = c.compare(ctx, tx)
		} else {
			c.Tell("copying " + c.module)
			c.result.Tables, err = c.fillFile(ctx, tx, tables)
		}
		if err != nil {
			return err
		}
		if err := c.before("rename " + c.module); err != nil {
			return err
		}
		if c.result.Replaced, err = asideName(ctx, tx, c.schema()); err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, "ALTER SCHEMA "+quoted(c.schema())+" RENAME TO "+quoted(c.result.Replaced))
		return err
	})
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
func (c *moduleCopy) checkStopped(ctx context.Context) error {
	var first []presence.Node
	for began, told := time.Now(), false; ; {
		nodes, err := presence.Nodes(ctx, c.conn, c.schema())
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
			return c.running(nodes)
		}
		if late && !told {
			c.Tell("waiting for the lease of node " + strings.Join(presence.Names(nodes), ", ") + " to end")
			told = true
		}
		if err := wake.Sleep(ctx, lookEvery); err != nil {
			return err
		}
	}
}

func (c *moduleCopy) running(nodes []presence.Node) error {
	return &RunningError{Module: c.module, Where: c.Server.Where(), Nodes: len(presence.Names(nodes))}
}

// keepNodesOut keeps nodes from taking a lease until the transaction ends, and refuses if one has come since checkStopped.
func (c *moduleCopy) keepNodesOut(ctx context.Context, tx storage.DBTX) error {
	if _, err := tx.ExecContext(ctx, "LOCK TABLE "+presence.Table+" IN EXCLUSIVE MODE"); err != nil {
		return fmt.Errorf("keep nodes from starting: %w", err)
	}
	nodes, err := presence.Nodes(ctx, tx, c.schema())
	if nodes = slices.DeleteFunc(nodes, func(n presence.Node) bool { return n.Until.IsZero() }); err == nil && len(nodes) > 0 {
		return c.running(nodes)
	}
	return err
}

// checkMayRename finds out before the copy whether its last step is allowed.
func (c *moduleCopy) checkMayRename(ctx context.Context) error {
	var may bool
	var user, database string
	err := c.conn.QueryRowContext(ctx, `SELECT has_database_privilege(current_database(), 'CREATE'), current_user::text, current_database()::text`).
		Scan(&may, &user, &database)
	if err == nil && !may {
		err = fmt.Errorf("%s may not rename schemas on %s: have an administrator run GRANT CREATE ON DATABASE %s TO %s",
			user, c.Server.Where(), quoted(database), quoted(user))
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
func (c *moduleCopy) fillFile(ctx context.Context, server storage.DBTX, tables []*table) (done []Table, err error) {
	if err := c.prepareInStage(ctx, nil); err != nil {
		return nil, err
	}
	var sent []*sum
	err = storage.Fill(ctx, c.stage(), c.module, c.result.StoreID, func(ctx context.Context, file storage.DBTX) error {
		if tables, err = matchFile(ctx, file, c.module, tables, true); err != nil {
			return err
		}
		sent = make([]*sum, len(tables))
		for i, t := range tables {
			if err := c.before("fill " + t.name); err != nil {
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
	path := filepath.Join(c.stage(), storage.FileOf(c.module))
	if _, err := storage.Examine(ctx, path, c.module); err != nil {
		return nil, err
	}
	err = storage.View(ctx, path, c.module, func(ctx context.Context, file storage.DBTX) error {
		done, err = verify(ctx, file, fromFile, tables, sent)
		return err
	})
	if err == nil {
		err = c.place(path)
	}
	return done, err
}

// place puts a file where nodes find it.
func (c *moduleCopy) place(path string) error {
	if err := c.before("place " + c.module); err != nil {
		return err
	}
	heir, err := storage.FileOwnerOf(c.DataDir)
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
	if err := os.Rename(path, filepath.Join(c.DataDir, storage.FileOf(c.module))); err != nil {
		return fmt.Errorf("put the copy in its place: %w", err)
	}
	if err := storage.SyncDir(c.DataDir); err != nil {
		return err
	}
	return storage.RecordStore(c.DataDir, c.module, c.result.StoreID)
}

func (c *moduleCopy) checkToFiles(ctx context.Context) error {
	if c.result.StoreID = c.serverState.StoreID; c.result.StoreID == "" {
		return nil
	}
	known, err := storage.RecordedStoreID(c.DataDir, c.module)
	if err != nil {
		return err
	}
	if known != "" && known != c.result.StoreID {
		return &ExistsError{Module: c.module, Where: c.DataDir, StoreID: known}
	}
	db, err := c.Store(c.module, c.stage(), new(c.server()))
	if err != nil {
		return err
	}
	if err := c.prepareInStage(ctx, nil); err != nil {
		return err
	}
	return within(ctx, c.conn, func(tx *sql.Tx) error {
		if err := checkMigrated(ctx, db, tx); err != nil {
			return err
		}
		tables, err := serverTables(ctx, tx, c.module)
		if err != nil {
			return err
		}
		return storage.ViewLocked(ctx, c.stage(), c.module, func(ctx context.Context, file storage.DBTX) error {
			alike, err := matchFile(ctx, file, c.module, tables, true)
			return errors.Join(err, c.result.survey(ctx, tx, alike, fromServer, forFile))
		})
	})
}
