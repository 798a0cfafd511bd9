package storage

import (
	"context"
	"time"
)

// Module returns the name of the module whose data this is.
func (d *DB) Module() string { return d.module }

// Dir returns the data dir.
func (d *DB) Dir() string { return d.store.dir }

// Shared reports whether the data is on a database server, where several nodes may use it at once.
func (d *DB) Shared() bool { return d.store.server != nil }

// StoreID returns the UUIDv7 that was given to the file when it was made, "" before Open.
func (d *DB) StoreID() string { return d.store.current().storeID }

// Progress says which step Open is at and how far that is, and is empty while nothing is opened. It may be asked at any time.
func (d *DB) Progress() string { return d.progress.String() }

// Check reports whether the storage is writable: it commits a time stamp of its own, through the queue and to the
// disk like every write, because nothing less notices a disk that is full, read-only or stuck. It also notices a file
// that was moved away or replaced while open. A good answer holds for a second.
func (d *DB) Check(ctx context.Context) error {
	return d.whileOpen(func() error { return d.engine.check(ctx) })
}

// Stats is what is known of a database without asking it.
type Stats struct {
	// File and Journal are bytes on disk, 0 when there is no such file.
	File, Journal int64
	// Queued is how many writes wait for the writer.
	Queued int
	// Free is how many bytes the disk has left, -1 when it would not say.
	Free int64
	// Corrupt says what is wrong with the file, "" as long as nothing is known to be.
	Corrupt string
	// Server is there for a database that a server keeps, which has no file.
	Server *ServerStats
}

// ServerStats tell how a database stands with its server.
type ServerStats struct {
	// At is the server's address and the database's name.
	At string
	// Schema has the module's tables.
	Schema string
	// Writers is how many write functions run at once at most, Busy how many do now, and Retries how many were run again because another
	// one had come first, or after a wrong guess.
	Writers, Busy int
	Retries       int64
}

// Stats returns the state of the database now. It may be asked at any time and waits for nobody.
func (d *DB) Stats() Stats { return d.engine.stats() }

// Free returns how many bytes the disk that holds the database has left for this process.
func (d *DB) Free() (int64, error) { return d.engine.diskFree() }

// Reusable returns how many bytes the module can store without taking any from the disk: they are free in its file.
func (d *DB) Reusable() int64 { return d.engine.reusableBytes() }

// Tenure is what a store keeps of the homes that it was.
type Tenure struct {
	// Since is when the store first was one, in whole microseconds; zero when it never was.
	Since time.Time
	// Marks are the last thousand that it was given, oldest first. They tell two copies of one store apart: a copy has none
	// that was given after it was made.
	Marks []string
}

// Tenure returns what was settled up to now, nothing before Open.
func (d *DB) Tenure() Tenure { return d.store.current().tenure }

// RecordHome records that this store is the home of its module since a time, to the microsecond, and gives it a mark. Of times
// only the first counts: it is the home's age. On a server, where a module has no home, it does nothing.
func (d *DB) RecordHome(ctx context.Context, since time.Time, mark string) error {
	return d.engine.recordHome(ctx, since, mark)
}

// Placed reports whether somebody has put the store here on purpose, in the place of another, and it was not Accepted since.
func (d *DB) Placed() bool { return d.store.placed.Load() }

// ClearPlaced notes that all know this store as the module's. From now on it has no more right than any other.
func (d *DB) ClearPlaced() {
	if !d.store.placed.Swap(false) {
		return
	}
	if err := d.store.writeRecord(false); err != nil {
		d.log.Warn("cannot record that the cluster has accepted the store", "err", err) // it is taken for new once more, and no worse
	}
}
