package storage

import (
	"context"
	"time"
)

// Module returns the name of the module that owns the database.
func (d *DB) Module() string { return d.module }

// Dir returns the node's data directory.
func (d *DB) Dir() string { return d.parts.store.dir }

// Shared reports whether the module's data is on PostgreSQL, and not in an SQLite file. The name comes from the fact that several
// nodes can share a PostgreSQL schema.
func (d *DB) Shared() bool { return d.postgres != nil }

// StoreID returns the ID of the module's database, a UUIDv7 that was assigned at its creation. It returns "" before Open.
func (d *DB) StoreID() string { return d.parts.store.currentIdentity().storeID }

// Progress describes the step that Open or Validate is running, and how far it has come. It returns "" while neither is running, and
// may be called at any time.
func (d *DB) Progress() string { return d.parts.progress.String() }

// Check returns an error if the storage is not writable.
//
// On SQLite it commits a time stamp like any other write, because only a real write detects a disk that is full, read-only or stuck.
// It also detects a file that was moved or replaced while open. A success is cached for one second. On PostgreSQL the renewal of the
// node's lease serves as that write.
func (d *DB) Check(ctx context.Context) error {
	return d.gate.whileOpen(func() error { return d.engine.checkWritable(ctx) })
}

// LikeWarnings describes each statement whose LIKE would have had another result on PostgreSQL; see Params.Testing. Only holon itself
// calls it.
func (d *DB) LikeWarnings() []string {
	if d.sqlite == nil {
		return nil
	}
	return d.sqlite.likeWarnings()
}

// Stats describes the state of a database, as far as it is known without a query.
type Stats struct {
	// File and Journal are the sizes in bytes of the SQLite file and of its journal, or 0 if they do not exist.
	File, Journal int64
	// Queued is the number of writes that wait for the SQLite writer.
	Queued int
	// Free is the free space on the disk in bytes, or -1 if it is unknown.
	Free int64
	// Corrupt describes the damage that was found in the file. It is empty if none was found.
	Corrupt string
	// Server is nil unless the database is on PostgreSQL.
	Server *ServerStats
}

// ServerStats describes a module's use of its PostgreSQL server.
type ServerStats struct {
	// At is the server's address and the database's name.
	At string
	// Schema is the name of the schema that holds the module's tables.
	Schema string
	// Adopted is the schema of the existing tables that the module has adopted, or "".
	Adopted string
	// Writers is the maximum number of write functions that can run at once, and Busy is the number that are running. Retries counts
	// the reads and writes that had to run again. The cause is a conflict, or a batched statement that did not change exactly one row
	// as assumed.
	Writers, Busy int
	Retries       int64
}

// AdoptedSchema returns the PostgreSQL schema whose tables the module has adopted, or "".
func (d *DB) AdoptedSchema() string { return d.adopted }

// Stats returns the current state of the database. It may be called at any time, and does not wait for reads or writes.
func (d *DB) Stats() Stats { return d.engine.stats() }

// Free returns how many bytes the disk that holds the database has left for this process.
func (d *DB) Free() (int64, error) { return d.engine.diskFree() }

// Reusable returns the size in bytes of the free pages in the SQLite file. The module can store that much without growing the file.
func (d *DB) Reusable() int64 { return d.engine.reusableBytes() }

// Tenure records when an SQLite file has served as its module's live database. Only one node may run a module on SQLite. If several
// nodes have a file for the same module, the cluster compares these records to choose between the files.
//
// The cluster refuses an old copy of a store, because the copy lacks the latest marks. An operator who wants the old copy must pass
// --new-store. The cost is one more synced write at each start and stop. The marks miss two cases:
//   - A copy of a running node's file has every mark if the original node then crashes.
//   - Copies on both sides of a network partition are found only when the partition heals.
type Tenure struct {
	// Since is when the file first became its module's live database, in whole microseconds. It is zero if that never happened.
	Since time.Time
	// Marks help to tell which of two copies of a database is outdated. Each call of RecordHome adds a unique token, so a copy lacks
	// the tokens that were added after it was made. Marks holds the last 1,000 tokens, oldest first.
	Marks []string
}

// Tenure returns the record of when this SQLite file has served as the module's live database. The record survives restarts. Before
// Open it is the zero Tenure.
func (d *DB) Tenure() Tenure { return d.parts.store.currentIdentity().tenure }

// RecordHome records in the SQLite file that this node now runs the module with this file as its live database. uniqueToken is a unique
// token, which is appended to Tenure.Marks. The first call also saves since as Tenure.Since, to the microsecond. Later calls ignore
// since.
//
// On PostgreSQL, where any node can run the module, RecordHome does nothing.
func (d *DB) RecordHome(ctx context.Context, since time.Time, uniqueToken string) error {
	if d.sqlite == nil {
		return nil
	}
	return d.sqlite.recordUseAsLiveDatabase(ctx, since, uniqueToken)
}

// Placed reports whether an operator has deliberately installed this database as a replacement, by a restore or with Params.NewStore.
// The cluster then prefers it to other databases of the module. Placed stays true until ClearPlaced is called.
func (d *DB) Placed() bool { return d.parts.store.isPlaced() }

// ClearPlaced ends the special status of a database that an operator has installed, for example by a restore. The cluster prefers such
// a database to the module's other databases until it has accepted it. Call ClearPlaced at that point. [DB.Placed] then returns false.
func (d *DB) ClearPlaced() { d.parts.store.clearPlaced() }
