package engine

import (
	"context"
	"database/sql"

	"holon/modules/storage/internal/migrate"
	"holon/modules/storage/internal/sqlconn"
	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/internal/sqlrows"
	"holon/modules/storage/internal/write"
)

// holon leaves data on several nodes to PostgreSQL, and has no replication of its own. PostgreSQL has solved the hard problems, and teams
// know how to run it. The cost is one more server to operate, which a single node never needs, and a network round trip to the data.
//
// # Structure
//
// A store is one module's database, with an id that it keeps for life. A storage.DB opens a store for one run of its module (db.go). The DB holds
// everything that is the same on both databases: the bound queries (queries.go), the migrations (migrate.Set), the store's identity
// (store.Tracker) and the metrics. It leaves the rest to an engine: sqlite.Engine or pg.Engine. write.Request (request.go) describes
// the path of a write.
//
// The kernel calls storage.New, storage.DB.Claim, storage.DB.Validate, storage.DB.Open, storage.DB.RecordHome and storage.DB.Close, in that order. Close releases the lock or
// the lease and unregisters the metrics, so the module's next run can open a new DB at once, in the same process. The cost is that the
// module's storage counters start at 0 with each run. On PostgreSQL, Close also replaces the connections of the node's pool, because any of
// them may still show the module's name. Other modules reconnect, and none of their transactions fails.
//
// Tools that need no DB are in the folder internal: disk (locks, syncs and free space), sqlitefile (connections and checks) and wal (the
// pages that commits write).
//
// # Copies
//
// storage.TakeCut takes a storage.Snapshot of several SQLite stores at one instant, from which package backup makes its copies. A storage.Follower reads the
// pages that have changed, for the continuous backup and for moves. The functions in sqlite_offline.go work on files from outside a node.

// Engine is the interface through which a DB uses SQLite or PostgreSQL. What only one of them can do is a method of that engine alone.
type Engine interface {
	Lifecycle
	write.Runner
	Reader
	Reporter

	// TranslateError converts a driver's error into the error that the DB's callers get.
	TranslateError(error) error
	// DataOf returns the data of a module in the same data dir or PostgreSQL database, for use before Open.
	DataOf(module string) migrate.Data
}

// Lifecycle opens and closes an engine.
type Lifecycle interface {
	// Start migrates the database and prepares the module's queries.
	Start(context.Context, []QueryBinder) error
	// Stop closes a started engine after all reads and writes have ended.
	Stop(context.Context) error
	// ReleaseResources frees the lock and the connections of an engine that was never started, or whose start has failed.
	ReleaseResources() error
}

// Reader supplies connections for reading. The caller must be counted in write.Gate.InFlight, so that Close waits.
type Reader interface {
	// SQLReadConns returns the read connections behind the module's *sql.DB, and their pool.
	SQLReadConns() (sqldriver.Conn, *sql.DB)
	// InternalQuerier returns a pool for reading holon's own tables.
	InternalQuerier() sqlrows.Querier
}

// Reporter describes the state of an engine, for health checks and metrics.
type Reporter interface {
	// CheckWritable returns an error if the database is not writable. The caller must be counted in write.Gate.InFlight.
	CheckWritable(context.Context) error
	Stats() Stats
	// WriteCapacityUsage returns how many writes the engine holds, and the limit at which a new write must wait. On SQLite it counts the
	// queued writes, and on PostgreSQL the busy write sessions.
	WriteCapacityUsage() (used, limit int)
	// DiskFree returns the free bytes on the database's disk.
	DiskFree() (int64, error)
	// ReusableBytes returns the size of the free pages inside the SQLite file.
	ReusableBytes() int64
}

// QueryBinder prepares one set of a module's queries on each write connection, and on one read pool. That pool is readers, or readCommitted
// for queries from storage.BindReadCommitted.
type QueryBinder func(ctx context.Context, writers []sqlconn.DBTX, readers, readCommitted sqlconn.DBTX) error
