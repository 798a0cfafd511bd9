package storage

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"sync/atomic"

	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/internal/sqlrows"
)

// holon leaves data on several nodes to PostgreSQL, and has no replication of its own. PostgreSQL has solved the hard problems, and teams
// know how to run it. The cost is one more server to operate, which a single node never needs, and a network round trip to the data.
//
// # Structure
//
// A store is one module's database, with an id that it keeps for life. A [DB] opens a store for one run of its module (db.go). The DB holds
// everything that is the same on both databases: the bound queries (queries.go), the migrations (migrationSet), the store's identity
// (storeIDTracker) and the metrics. It leaves the rest to an engine: sqliteEngine or postgresEngine. writeRequest (request.go) describes
// the path of a write.
//
// The kernel calls [New], [DB.Claim], [DB.Validate], [DB.Open], [DB.RecordHome] and [DB.Close], in that order. Close releases the lock or
// the lease and unregisters the metrics, so the module's next run can open a new DB at once, in the same process. The cost is that the
// module's storage counters start at 0 with each run. On PostgreSQL, Close also replaces the connections of the node's pool, because any of
// them may still show the module's name. Other modules reconnect, and none of their transactions fails.
//
// Tools that need no DB are in the folder internal: disk (locks, syncs and free space), sqlitefile (connections and checks) and wal (the
// pages that commits write).
//
// # Copies
//
// [TakeCut] takes a [Snapshot] of several SQLite stores at one instant, from which package backup makes its copies. A [Follower] reads the
// pages that have changed, for the continuous backup and for moves. The functions in sqlite_offline.go work on files from outside a node.

// engine is the interface through which a DB uses SQLite or PostgreSQL. What only one of them can do is a method of that engine alone.
type engine interface {
	engineLifecycle
	writeRunner
	engineReader
	engineReporter

	// translateError converts a driver's error into the error that the DB's callers get.
	translateError(error) error
	// dataOf returns the data of a module in the same data dir or PostgreSQL database, for use before Open.
	dataOf(module string) unopenedEngine
}

// engineLifecycle opens and closes an engine.
type engineLifecycle interface {
	// start migrates the database and prepares the module's queries.
	start(context.Context, []queryBinder) error
	// stop closes a started engine after all reads and writes have ended.
	stop(context.Context) error
	// releaseResources frees the lock and the connections of an engine that was never started, or whose start has failed.
	releaseResources() error
}

// engineReader supplies connections for reading. The caller must be counted in writeGate.inFlight, so that Close waits.
type engineReader interface {
	// sqlReadConns returns the read connections behind the module's *sql.DB, and their pool.
	sqlReadConns() (sqldriver.Conn, *sql.DB)
	// internalQuerier returns a pool for reading holon's own tables.
	internalQuerier() querier
}

// engineReporter describes the state of an engine, for health checks and metrics.
type engineReporter interface {
	// checkWritable returns an error if the database is not writable. The caller must be counted in writeGate.inFlight.
	checkWritable(context.Context) error
	stats() Stats
	// writeCapacityUsage returns how many writes the engine holds, and the limit at which a new write must wait. On SQLite it counts the
	// queued writes, and on PostgreSQL the busy write sessions.
	writeCapacityUsage() (used, limit int)
	// diskFree returns the free bytes on the database's disk.
	diskFree() (int64, error)
	// reusableBytes returns the size of the free pages inside the SQLite file.
	reusableBytes() int64
}

// queryBinder prepares one set of a module's queries on each write connection, and on one read pool. That pool is readers, or readCommitted
// for queries from storage.BindReadCommitted.
type queryBinder func(ctx context.Context, writers []DBTX, readers, readCommitted DBTX) error

// ownershipCheck runs the function that was passed to DB.SetOwnershipCheck, which fails once another node has taken over the module.
type ownershipCheck struct {
	module string
	// fn is nil until DB.SetOwnershipCheck is called.
	fn atomic.Pointer[func(context.Context) error]
}

// set makes check the function that run calls.
func (o *ownershipCheck) set(check func(context.Context) error) { o.fn.Store(&check) }

// run returns Unavailable if another node has taken over the module.
func (o *ownershipCheck) run(ctx context.Context) error {
	check := o.fn.Load()
	if check == nil {
		return nil
	}
	if err := (*check)(ctx); err != nil {
		return unavailableError("module_unavailable", 1, err, "module %s is served by another node now", o.module)
	}
	return nil
}

// querier is a pool, a connection or a transaction that is used only for reading.
type querier = sqlrows.Querier

// pinnedConn is a connection that a writer keeps for its whole life. It tracks its prepared statements so that Close can close them.
// database/sql does that only for the statements of a pool, and an open statement would keep the connection and its file open.
type pinnedConn struct {
	*sql.Conn

	mu    sync.Mutex
	stmts []*sql.Stmt
}

// PrepareContext prepares a statement that lives as long as the connection.
func (p *pinnedConn) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	s, err := p.Conn.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stmts = append(p.stmts, s)
	return s, nil
}

// Close closes the statements and returns the connection to its pool.
func (p *pinnedConn) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for _, s := range p.stmts {
		errs = append(errs, s.Close())
	}
	p.stmts = nil
	return errors.Join(append(errs, p.Conn.Close())...)
}

// quoteName quotes an SQL identifier for both engines.
func quoteName(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// withTx runs fn in a transaction of db, and commits it if fn returns nil.
func withTx(ctx context.Context, db *sql.DB, fn func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	if err := fn(tx); err != nil {
		return err
	}
	return tx.Commit()
}
