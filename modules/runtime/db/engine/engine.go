package engine

import (
	"context"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/tenanttables"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/deploy/migrate"
)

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
	// SQLReadPool returns the read connections behind the module's *sql.DB.
	SQLReadPool() sqldriver.Pool
	// InternalQuerier returns a pool for reading holon's own tables.
	InternalQuerier() sqlrows.Querier
	// TenantTables says whose rows each table has. The module must have tenants.
	TenantTables(context.Context) (tenanttables.Declarations, error)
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
// for queries from moduledb.BindReadCommitted.
type QueryBinder func(ctx context.Context, writers []sqlconn.DBTX, readers, readCommitted sqlconn.DBTX) error
