package moduledb

import (
	"context"
	"time"

	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/store"
)

// Module returns the name of the module that owns the database.
func (d *DB) Module() string { return d.module }

// Dir returns the node's data directory.
func (d *DB) Dir() string { return d.parts.Store.Dir }

// Shared reports whether the module's data is on PostgreSQL, and not in an SQLite file. The name comes from the fact that several
// nodes can share a PostgreSQL schema.
func (d *DB) Shared() bool { return d.postgres != nil }

// StoreID returns the ID of the module's database, a UUIDv7 that was assigned at its creation. It returns "" before Open.
func (d *DB) StoreID() string { return d.parts.Store.CurrentIdentity().StoreID }

// LeaseID returns the ID under which other nodes see that this one has the open PostgreSQL schema in use. It returns "" on SQLite.
func (d *DB) LeaseID() string {
	if d.postgres == nil {
		return ""
	}
	return d.postgres.LeaseID()
}

// Progress describes the step that Open or Validate is running, and how far it has come. It returns "" while neither is running, and
// may be called at any time.
func (d *DB) Progress() string { return d.parts.Progress.String() }

// Check returns an error if the storage is not writable.
//
// On SQLite it commits a time stamp like any other write, because only a real write detects a disk that is full, read-only or stuck.
// It also detects a file that was moved or replaced while open. A success is cached for one second. On PostgreSQL the renewal of the
// node's lease serves as that write.
func (d *DB) Check(ctx context.Context) error {
	return d.gate.WhileOpen(func() error { return d.engine.CheckWritable(ctx) })
}

// AdoptedSchema returns the PostgreSQL schema whose tables the module has adopted, or "".
func (d *DB) AdoptedSchema() string { return d.adopted }

// Stats returns the current state of the database. It may be called at any time, and does not wait for reads or writes.
func (d *DB) Stats() engine.Stats { return d.engine.Stats() }

// Free returns how many bytes the disk that holds the database has left for this process.
func (d *DB) Free() (int64, error) { return d.engine.DiskFree() }

// Reusable returns the size in bytes of the free pages in the SQLite file. The module can store that much without growing the file.
func (d *DB) Reusable() int64 { return d.engine.ReusableBytes() }

// Tenure returns the record of when this SQLite file has served as the module's live database. The record survives restarts. Before
// Open it is the zero Tenure.
func (d *DB) Tenure() store.Tenure { return d.parts.Store.CurrentIdentity().Tenure }

// RecordHome records in the SQLite file that this node now runs the module with this file as its live database. uniqueToken is a unique
// token, which is appended to Tenure.Marks. The first call also saves since as Tenure.Since, to the microsecond. Later calls ignore
// since.
//
// On PostgreSQL, where any node can run the module, RecordHome does nothing.
func (d *DB) RecordHome(ctx context.Context, since time.Time, uniqueToken string) error {
	if d.sqlite == nil {
		return nil
	}
	return d.sqlite.RecordUseAsLiveDatabase(ctx, since, uniqueToken)
}

// Placed reports whether an operator has deliberately installed this database as a replacement, by a restore or with Params.NewStore.
// The cluster then prefers it to other databases of the module. Placed stays true until ClearPlaced is called.
func (d *DB) Placed() bool { return d.parts.Store.IsPlaced() }

// ClearPlaced ends the special status of a database that an operator has installed, for example by a restore. The cluster prefers such
// a database to the module's other databases until it has accepted it. Call ClearPlaced at that point. [DB.Placed] then returns false.
func (d *DB) ClearPlaced() { d.parts.Store.ClearPlaced() }
