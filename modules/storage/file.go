package storage

import (
	"context"
	"database/sql"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/internal/wal"
)

// queueLimit is how many writes may wait before the next waits for room: far more than there are callers in a healthy
// node, and few enough that a stuck disk shows as waiting callers and not as memory.
const queueLimit = 1024

// batchLimit is how many writes share one transaction at most. It bounds how long the first of them waits for the
// last; the gain of sharing a sync has flattened long before.
const batchLimit = 128

// file is the engine for SQLite: a database in one file, with one writer.
type file struct {
	// These belong to the DB.
	migrations *migrationSet
	store      *storeTracker
	ownership  *ownershipCheck

	node                     string
	twice                    bool
	writerCache, readerCache sqlitefile.CacheSize

	file      *sqliteFile
	queue     writeQueue
	space     freeSpaceWatcher
	followers followerSet
	own       *Queries[ownQueries]

	// DB.life guards the fields up to the next comment.
	lock   *Lock
	write  *sql.DB
	conn   *pinned
	read   *sql.DB
	writer *writer
	// preparedWrite and preparedRead are conn and read for the handle of SQL.
	preparedWrite, preparedRead sqldriver.Conn
	// opened is the opened file.
	opened os.FileInfo

	// ended is how many transactions of the writer have been committed or undone.
	ended atomic.Uint64
	// probed is when Check last saw a write reach the disk. It carries the monotonic clock: after the other was set back
	// a good answer must not hold for as long.
	probed atomic.Pointer[time.Time]
}

// sqliteFile is the SQLite file of a module on disk. It checks the file, records damage, and translates SQLite's errors. It keeps no
// connection, so it also serves commands that work on the data of a stopped node.
type sqliteFile struct {
	module, dir, path string
	log               *slog.Logger
	progress          *openProgress
	diskFull          *diskFullState

	// corrupt is set once by the first error that says the file is damaged.
	corrupt atomic.Pointer[error]
	// snapshots is how many are open. Each keeps the journal.
	snapshots atomic.Int32
}

func newFile(d *DB, p Params) *file {
	f := &file{
		migrations: &d.migrations, store: &d.store, ownership: &d.ownership, node: p.Node, twice: p.Twice,
		file:      &sqliteFile{module: p.Module, dir: p.Dir, path: fileIn(p.Dir, p.Module), log: p.Log, progress: &d.progress, diskFull: &d.diskFull},
		queue:     writeQueue{module: p.Module, metrics: d.metrics, batch: batchLimit, requests: make(chan *request, queueLimit)},
		space:     freeSpaceWatcher{log: p.Log, diskFull: &d.diskFull},
		followers: followerSet{tail: wal.NewTail()},
		own:       Bind(d, prepareOwn),
	}
	f.limitCache(defaultCache)
	return f
}

func (f *file) querier() querier             { return f.read }
func (f *file) transactions() *atomic.Uint64 { return &f.ended }
func (f *file) uses() (used, limit int)      { return len(f.queue.requests), cap(f.queue.requests) }

func (f *file) sqlWriter(*request) sqldriver.Conn     { return f.preparedWrite }
func (f *file) sqlReaders() (sqldriver.Conn, *sql.DB) { return f.preparedRead, f.read }

// No server is involved, and no other program.

// look runs reads.
func (f *file) look(ctx context.Context, work func(context.Context) error) error {
	err := work(ctx)
	if replaced := f.ownership.confirm(ctx); replaced != nil {
		return replaced // also where nothing was found: the other store may have it
	}
	return f.explain(err)
}

func (f *file) stats() Stats {
	s := Stats{File: sqlitefile.Size(f.file.path), Journal: sqlitefile.Size(sqlitefile.JournalPath(f.file.path)), Queued: len(f.queue.requests)}
	var err error
	if s.Free, err = f.diskFree(); err != nil {
		s.Free = -1
	}
	if err := f.file.corrupt.Load(); err != nil {
		s.Corrupt = (*err).Error()
	}
	return s
}

// readers is how many reads of one module run at once. It is the same on every machine: each has a connection with a cache and
// files of its own, and a few keep many cores busy.
const readers = 8

// Files is how many files a database has open at most: two for each connection, its lock and the index of the journal, and
// those of a backup.
const Files = 2*(readers+1) + 2 + 2

// defaultCache is for a database by itself, in bytes.
const defaultCache = 48 << 20

func (f *file) limitCache(bytes int64) {
	// The writer has a third of it, and the readers share the rest.
	f.writerCache, f.readerCache = sqlitefile.CacheSize(bytes/3), sqlitefile.CacheSize(bytes*2/3/readers)
}

func (f *file) explain(err error) error { return f.file.explain(err) }
