package storage

import (
	"context"
	"time"
)

// Module returns the name of the module that owns the database.
func (d *DB) Module() string { return d.module }

// Dir returns the data dir.
func (d *DB) Dir() string { return d.store.dir }

// Shared reports whether the data is on PostgreSQL, where several nodes may use it at once.
func (d *DB) Shared() bool { return d.store.server != nil }

// StoreID returns the UUIDv7 that the store got when it was created. It returns "" before Open.
func (d *DB) StoreID() string { return d.store.current().storeID }

// Progress describes the step that Open or Validate is running, and how far it has come. It returns "" while neither is running, and
// may be called at any time.
func (d *DB) Progress() string { return d.progress.String() }

// Check returns an error if the storage is not writable.
//
// On SQLite it commits a time stamp like any other write, because only a real write detects a disk that is full, read-only or stuck.
// It also detects a file that was moved or replaced while open. A success is cached for one second. On PostgreSQL the renewal of the
// node's lease serves as that write.
func (d *DB) Check(ctx context.Context) error {
	return d.whileOpen(func() error { return d.engine.check(ctx) })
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
	// Writers is the maximum number of write functions that run at once, and Busy is the current number. Retries counts the reads and
	// writes that ran again after a conflict or a wrong speculation.
	Writers, Busy int
	Retries       int64
}

// Stats returns the current state of the database. It may be called at any time, and does not wait for reads or writes.
func (d *DB) Stats() Stats { return d.engine.stats() }

// Free returns how many bytes the disk that holds the database has left for this process.
func (d *DB) Free() (int64, error) { return d.engine.diskFree() }

// Reusable returns the size in bytes of the free pages in the SQLite file. The module can store that much without growing the file.
func (d *DB) Reusable() int64 { return d.engine.reusableBytes() }

// Tenure is a store's record of having been its module's home. A home is the one node that runs a module on SQLite.
type Tenure struct {
	// Since is when the store first became the home, in whole microseconds. It is zero if the store never was the home.
	Since time.Time
	// Marks are the last 1,000 marks that were passed to RecordHome, oldest first. They distinguish two copies of one store, because a
	// copy lacks all marks that were added after it was made.
	Marks []string
}

// Tenure returns what RecordHome has recorded so far, also in earlier runs. Before Open it returns the zero Tenure.
func (d *DB) Tenure() Tenure { return d.store.current().tenure }

// RecordHome records that this store is its module's home, and adds mark to Tenure.Marks. The first call also sets Tenure.Since, to
// the microsecond. Later calls ignore since, so that Tenure.Since gives the home's age. On PostgreSQL, where a module has no home,
// RecordHome does nothing.
func (d *DB) RecordHome(ctx context.Context, since time.Time, mark string) error {
	return d.engine.recordHome(ctx, since, mark)
}

// Placed reports whether an operator has deliberately put this store in the place of another, by a restore or with Params.NewStore. It
// stays true until ClearPlaced.
func (d *DB) Placed() bool { return d.store.placed.Load() }

// ClearPlaced records that the cluster has accepted this store as the module's. From then on the store has no precedence over other
// stores.
func (d *DB) ClearPlaced() {
	if !d.store.placed.Swap(false) {
		return
	}
	if err := d.store.writeRecord(false); err != nil {
		// harmless: the next start treats the store as placed once more
		d.log.Warn("cannot record that the cluster has accepted the store", "err", err)
	}
}
