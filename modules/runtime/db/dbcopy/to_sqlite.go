package dbcopy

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

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/wake"
)

// copyToSQLite copies the module's PostgreSQL schema into a new SQLite file, and renames the schema. If an earlier attempt has already
// made the file, copyToSQLite only checks that both hold the same data before the rename.
func (c *moduleCopy) copyToSQLite(ctx context.Context) (err error) {
	fileExists, err := c.hasSQLiteFile()
	if err != nil {
		return err
	}
	recordedID, err := moduledb.RecordedStoreID(c.DataDir, c.module)
	if err != nil {
		return err
	}
	if c.schemaState.StoreID == "" {
		if fileExists {
			c.result.StoreID, c.result.Already = recordedID, true
		}
		return nil
	}
	if c.result.StoreID = c.schemaState.StoreID; !fileExists && recordedID != "" && recordedID != c.result.StoreID {
		return &ExistsError{Module: c.module, Where: c.DataDir, StoreID: recordedID}
	}
	if err := c.waitForNodesToStop(ctx); err != nil {
		return err
	}
	if err := c.checkRenamePrivilege(ctx); err != nil {
		return err
	}
	if fileExists {
		id, err := c.migrate(ctx, c.DataDir, nil)
		if err == nil && id != c.result.StoreID {
			err = &ExistsError{Module: c.module, Where: c.DataDir, StoreID: id}
		}
		if err != nil {
			return err
		}
	}
	lock, err := disk.Acquire(store.LockFile(c.DataDir, c.module), disk.ThisProcess(c.Node))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	if err := c.migrateInStagingDir(ctx, new(c.serverConfig())); err != nil {
		return err
	}
	return inTransaction(ctx, c.conn, func(tx *sql.Tx) error {
		if err := c.blockNewLeases(ctx, tx); err != nil {
			return err
		}
		tables, err := lockTables(ctx, tx, c.module)
		if err != nil {
			return err
		}
		if err := checkNothingWaits(ctx, tx, c.module); err != nil {
			return err
		}
		err = withoutForce(ctx, tx, func() (err error) {
			if fileExists {
				c.Tell("comparing " + c.module + " with an earlier copy in " + c.DataDir)
				c.result.Already = true
				c.result.Tables, err = c.compareTables(ctx, tx)
			} else {
				c.Tell("copying " + c.module)
				c.result.Tables, err = c.copyDataIntoSQLiteFile(ctx, tx, tables)
			}
			return err
		})
		if err != nil {
			return err
		}
		if err := c.beforeStep("rename " + c.module); err != nil {
			return err
		}
		if c.result.Replaced, err = replacedSchemaName(ctx, tx, c.schemaName()); err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, "ALTER SCHEMA "+quoteName(c.schemaName())+" RENAME TO "+quoteName(c.result.Replaced))
		return err
	})
}

// replacedSchemaName returns an unused name for a schema that is being replaced. The name contains the current time, or a later second
// if that name is taken.
func replacedSchemaName(ctx context.Context, db sqlconn.DBTX, schema string) (string, error) {
	for at := time.Now().UTC(); ; at = at.Add(time.Second) {
		name, taken := pg.ReplacedSchema(schema, store.ReplacedPrefix+at.Format("20060102T150405Z")), false
		err := db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM pg_namespace WHERE nspname = $1)`, name).Scan(&taken)
		if err != nil || !taken {
			return name, err
		}
	}
}

// deadSessionGrace is how long PostgreSQL may still list the sessions of a killed node. nodePollInterval is the pause between two
// checks for running nodes.
const (
	deadSessionGrace = 4 * time.Second
	nodePollInterval = 100 * time.Millisecond
)

// waitForNodesToStop makes sure that no node uses the module's schema. Killed nodes and restored dumps leave leases behind, so it
// waits until those have expired.
//
// It returns a *RunningError if a node is alive. A node counts as alive if it takes or renews a lease, or if its sessions stay open
// without a lease for longer than deadSessionGrace.
func (c *moduleCopy) waitForNodesToStop(ctx context.Context) error {
	var first []presence.Node
	for start, reported := time.Now(), false; ; {
		nodes, err := presence.NodesUsingSchema(ctx, c.conn, c.schemaName())
		if err != nil || len(nodes) == 0 {
			return err
		}
		if first == nil {
			first = nodes
		}
		graceOver := time.Since(start) > deadSessionGrace
		if slices.ContainsFunc(nodes, func(n presence.Node) bool {
			return n.Until.IsZero() && graceOver || !n.Until.IsZero() && !slices.ContainsFunc(first, func(was presence.Node) bool { return was.Until.Equal(n.Until) })
		}) {
			return c.newNodesRunningError(nodes)
		}
		if graceOver && !reported {
			c.Tell("waiting for the lease of node " + strings.Join(presence.DistinctNodeNames(nodes), ", ") + " to end")
			reported = true
		}
		if err := wake.Sleep(ctx, nodePollInterval); err != nil {
			return err
		}
	}
}

func (c *moduleCopy) newNodesRunningError(nodes []presence.Node) error {
	return &RunningError{Module: c.module, Where: c.Server.Where(), Nodes: len(presence.DistinctNodeNames(nodes))}
}

// blockNewLeases keeps nodes from starting to use the schema until the transaction ends. A node needs a lease for that. blockNewLeases
// fails if a node has already taken a lease since waitForNodesToStop returned.
func (c *moduleCopy) blockNewLeases(ctx context.Context, tx sqlconn.DBTX) error {
	if err := presence.BlockLeases(ctx, tx); err != nil {
		return err
	}
	nodes, err := presence.NodesUsingSchema(ctx, tx, c.schemaName())
	if nodes = slices.DeleteFunc(nodes, func(n presence.Node) bool { return n.Until.IsZero() }); err == nil && len(nodes) > 0 {
		return c.newNodesRunningError(nodes)
	}
	return err
}

// checkRenamePrivilege checks in advance that the database user may rename the schema, which is the last step of the copy.
func (c *moduleCopy) checkRenamePrivilege(ctx context.Context) error {
	var allowed bool
	var user, database string
	err := c.conn.QueryRowContext(ctx, `SELECT has_database_privilege(current_database(), 'CREATE'), current_user::text, current_database()::text`).
		Scan(&allowed, &user, &database)
	if err == nil && !allowed {
		err = fmt.Errorf("%s may not rename schemas on %s: have an administrator run GRANT CREATE ON DATABASE %s TO %s",
			user, c.Server.Where(), quoteName(database), quoteName(user))
	}
	return err
}

// lockTables returns the tables to copy. It blocks writes to them until the transaction ends.
func lockTables(ctx context.Context, tx sqlconn.DBTX, module string) ([]*table, error) {
	tables, err := postgresTables(ctx, tx, module)
	if err != nil {
		return nil, err
	}
	for _, t := range tables {
		if _, err := tx.ExecContext(ctx, "LOCK TABLE "+quoteName(t.name)+" IN SHARE MODE"); err != nil {
			return nil, fmt.Errorf("lock the tables against writes: %w", err)
		}
	}
	return tables, nil
}

// copyDataIntoSQLiteFile creates an SQLite file in the staging folder, fills and verifies it, and moves it into the data dir. The caller holds the
// module's lock.
func (c *moduleCopy) copyDataIntoSQLiteFile(ctx context.Context, server sqlconn.DBTX, tables []*table) (copied []Table, err error) {
	if err := c.migrateInStagingDir(ctx, nil); err != nil {
		return nil, err
	}
	var sourceSums []*checksum
	err = sqlite.Fill(ctx, c.stagingDir(), c.module, c.result.StoreID, func(ctx context.Context, file sqlconn.DBTX) error {
		if tables, err = matchTables(ctx, file, c.module, tables, true); err != nil {
			return err
		}
		sourceSums = make([]*checksum, len(tables))
		for i, t := range tables {
			if err := c.beforeStep("fill " + t.name); err != nil {
				return err
			}
			if sourceSums[i], err = copyTableToSQLite(ctx, server, file, t); err != nil {
				return err
			}
		}
		if err := copyErasureLock(ctx, server, file); err != nil {
			return err
		}
		return copyIDCounters(ctx, file, server, tables, sequence.copyToSQLite)
	})
	if err != nil {
		return nil, err
	}
	path := filepath.Join(c.stagingDir(), store.FileOf(c.module))
	if _, err := sqlite.Examine(ctx, path, c.module); err != nil {
		return nil, err
	}
	err = sqlite.View(ctx, path, c.module, func(ctx context.Context, file sqlconn.DBTX) error {
		copied, err = verifyTables(ctx, file, sqliteSelectExpr, tables, sourceSums)
		return err
	})
	if err == nil {
		err = c.installFile(path)
	}
	return copied, err
}

// installFile moves the finished SQLite file into the data dir, and saves the database's ID there.
func (c *moduleCopy) installFile(path string) error {
	if err := c.beforeStep("place " + c.module); err != nil {
		return err
	}
	owner, err := disk.FileOwnerOf(c.DataDir)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(owner.Give(f), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(path, filepath.Join(c.DataDir, store.FileOf(c.module))); err != nil {
		return fmt.Errorf("move the copy into the data dir: %w", err)
	}
	if err := disk.SyncDir(c.DataDir); err != nil {
		return err
	}
	return moduledb.RecordStore(c.DataDir, c.module, c.result.StoreID)
}

// dryRunCopyToSQLite is a dry run of the copy to SQLite. It reads and converts every row of the PostgreSQL schema, and changes no data.
func (c *moduleCopy) dryRunCopyToSQLite(ctx context.Context) error {
	if c.result.StoreID = c.schemaState.StoreID; c.result.StoreID == "" {
		return nil
	}
	recordedID, err := moduledb.RecordedStoreID(c.DataDir, c.module)
	if err != nil {
		return err
	}
	if recordedID != "" && recordedID != c.result.StoreID {
		return &ExistsError{Module: c.module, Where: c.DataDir, StoreID: recordedID}
	}
	db, err := c.Store(c.module, c.stagingDir(), new(c.serverConfig()))
	if err != nil {
		return err
	}
	defer func() { _ = db.Close(ctx) }() // it is never opened, so it has nothing to save
	if err := c.migrateInStagingDir(ctx, nil); err != nil {
		return err
	}
	return inTransaction(ctx, c.conn, func(tx *sql.Tx) error {
		if err := checkMigrated(ctx, db, tx); err != nil {
			return err
		}
		tables, err := postgresTables(ctx, tx, c.module)
		if err != nil {
			return err
		}
		if err := shadowForcedTables(ctx, tx, c.schemaName()); err != nil {
			return err
		}
		return sqlite.ViewLocked(ctx, c.stagingDir(), c.module, func(ctx context.Context, file sqlconn.DBTX) error {
			compatible, err := matchTables(ctx, file, c.module, tables, true)
			return errors.Join(err, c.result.checkTables(ctx, tx, compatible, postgresSelectExpr, convertForSQLite))
		})
	})
}
