package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/portable"
	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/internal/sqlscan"
	"holon/modules/storage/internal/upkeep"
	"holon/modules/storage/internal/wal"
)

// readers is how many reads of one module run at once. It is the same on every machine: each has a connection with a cache and
// files of its own, and a few keep many cores busy.
const readers = 8

// Files is how many files a database has open at most: two for each connection, its lock and the index of the journal, and
// those of a backup.
const Files = 2*(readers+1) + 2 + 2

// defaultCache is for a database by itself, in bytes.
const defaultCache = 48 << 20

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
	own       *Queries[DBTX]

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

func newFile(d *DB, p Params) *file {
	f := &file{
		migrations: &d.migrations, store: &d.store, ownership: &d.ownership, node: p.Node, twice: p.Twice,
		file:      &sqliteFile{module: p.Module, dir: p.Dir, path: fileIn(p.Dir, p.Module), log: p.Log, progress: &d.progress, diskFull: &d.diskFull},
		queue:     writeQueue{module: p.Module, metrics: d.metrics, batch: batchLimit, requests: make(chan *request, queueLimit)},
		space:     freeSpaceWatcher{log: p.Log, diskFull: &d.diskFull},
		followers: followerSet{tail: wal.NewTail()},
		own:       Bind(d, func(_ context.Context, db DBTX) (DBTX, error) { return db, nil }),
	}
	f.limitCache(defaultCache)
	return f
}

func (f *file) limitCache(bytes int64) {
	// The writer has a third of it, and the readers share the rest.
	f.writerCache, f.readerCache = sqlitefile.CacheSize(bytes/3), sqlitefile.CacheSize(bytes*2/3/readers)
}

func (f *file) claim() (err error) {
	if f.lock == nil {
		f.lock, err = Acquire(LockFile(f.file.dir, f.file.module), ThisProcess(f.node))
	}
	return err
}

func (f *file) start(ctx context.Context, binds []binding) (err error) {
	if err := f.prepareFile(ctx); err != nil {
		return err
	}
	if f.writer, err = f.newWriter(ctx); err != nil {
		return err
	}
	if f.read, err = f.openForModule(sqlitefile.ReaderDSN(f.file.path, f.readerCache), readers); err != nil {
		return err
	}
	for _, b := range binds {
		if err := b.bind(ctx, []DBTX{unnamed{f.conn}}, unnamed{f.read}, unnamed{f.read}); err != nil {
			return err
		}
	}
	f.preparedWrite, f.preparedRead = sqldriver.Preparing(f.conn), sqldriver.Preparing(f.read)
	if err := f.writer.tx.prepare(ctx); err != nil {
		return err
	}
	// Last: the file is on disk with its identity, and was taken for what it is.
	if err := f.store.remember(); err != nil {
		return err
	}
	go f.writer.loop(context.WithoutCancel(ctx))
	return nil
}

// prepareFile checks or creates the file, opens it for writing, and migrates it.
func (f *file) prepareFile(ctx context.Context) (err error) {
	f.file.corrupt.Store(nil) // by an earlier attempt; the file may have been restored since
	f.file.progress.doing("reading its journal", 0)
	if err := f.file.checkRestored(); err != nil {
		return err
	}
	setup := sqliteSetup{file: f.file, migrations: f.migrations, store: f.store}
	if setup.known, err = f.store.recall(); err != nil {
		return err
	}
	if err := setup.inspect(ctx); err != nil {
		return err
	}
	if err := f.file.spill(ctx); err != nil {
		return err
	}
	if f.write, err = f.openForModule(sqlitefile.WriterDSN(f.file.path), 1); err != nil {
		return err
	}
	if err := setup.identify(ctx, f.write); err != nil {
		return err
	}
	if f.opened, err = os.Stat(f.file.path); err != nil {
		return fmt.Errorf("look at database file: %w", err)
	}
	migrator := sqliteMigrator{file: f.file, migrations: f.migrations, pool: f.write}
	if err := migrator.migrate(ctx); err != nil {
		return err
	}
	return f.migrations.warnOfProblems(ctx, f.write)
}

// newWriter sets up the writer's connection after the migrations, and returns a writer whose loop does not run yet.
func (f *file) newWriter(ctx context.Context) (*writer, error) {
	conn, err := f.write.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("take the writer's connection: %w", err)
	}
	f.conn = &pinned{Conn: conn}
	// Until now runMigration has turned foreign keys on or off for each migration, and temporary data went to files because migrations sort
	// more than fits into memory. From now on SQLite would create such a file for the savepoints of every large transaction.
	for _, pragma := range []string{"foreign_keys = ON", "temp_store = MEMORY", f.writerCache.Pragma(), "wal_autocheckpoint = " + strconv.Itoa(journalPages)} {
		if _, err := conn.ExecContext(ctx, "PRAGMA "+pragma); err != nil {
			return nil, fmt.Errorf("set up the writer's connection: PRAGMA %s: %w", pragma, err)
		}
	}
	var vacuumMode int
	if err := conn.QueryRowContext(ctx, "PRAGMA auto_vacuum").Scan(&vacuumMode); err != nil {
		return nil, fmt.Errorf("ask whether the file can give space back: %w", err)
	}
	if err := f.space.start(ctx, f.conn, f.file.path); err != nil {
		return nil, err
	}
	tx := &transaction{conn: f.conn, file: f.file, ownership: f.ownership, tail: f.followers.tail, twice: f.twice}
	journal := &checkpointer{file: f.file, conn: f.conn, path: sqlitefile.JournalPath(f.file.path)}
	return &writer{
		queue: &f.queue, tx: tx, journal: journal, space: &f.space, transactions: &f.ended, stopped: make(chan struct{}),
		vacuumer: &vacuumer{tx: tx, journal: journal, space: &f.space, shrinks: vacuumMode == incremental, look: time.NewTimer(spaceLook)},
	}, nil
}

// openForModule opens connections that the module's own statements run on.
func (f *file) openForModule(dsn string, size int) (*sql.DB, error) {
	if f.migrations.portable() {
		return sqlitefile.OpenPool(dsn, size, portable.Wrap)
	}
	return sqlitefile.OpenPool(dsn, size)
}

func (f *file) submit(ctx context.Context, r *request) (reusable bool, err error) {
	if err := f.space.admit(ctx); err != nil {
		return true, err
	}
	reusable, err = f.queue.submit(ctx, r)
	return reusable, f.explain(err)
}

// No server is involved, and no other program.

// look runs reads.
func (f *file) look(ctx context.Context, work func(context.Context) error) error {
	err := work(ctx)
	if replaced := f.ownership.confirm(ctx); replaced != nil {
		return replaced // also where nothing was found: the other store may have it
	}
	return f.explain(err)
}

func (f *file) stop(ctx context.Context) error {
	close(f.queue.requests)
	<-f.writer.stopped
	f.followers.end(ctx, f.writer.journal.checkpoint)
	if err := f.release(); err != nil {
		return fmt.Errorf("close storage of %s: %w", f.file.module, err)
	}
	return nil
}

// release gives back all that start took, readers first: the last connection to close tidies up, and only the
// writer's can.
func (f *file) release() error {
	var errs []error
	if f.read != nil {
		errs = append(errs, f.read.Close())
	}
	if f.conn != nil {
		errs = append(errs, f.conn.Close())
	}
	if f.write != nil {
		errs = append(errs, f.write.Close())
	}
	if f.lock != nil {
		errs = append(errs, f.lock.Release())
	}
	f.read, f.conn, f.write, f.lock = nil, nil, nil, nil
	return errors.Join(errs...)
}

// probeEvery is for how long a probe answers for those that follow, so that eager probers cost one sync a second.
const probeEvery = time.Second

func (f *file) check(ctx context.Context) error {
	now := time.Now()
	if last := f.probed.Load(); last != nil && now.Sub(*last) < probeEvery {
		return nil
	}
	switch info, err := os.Stat(f.file.path); {
	case err != nil:
		return fmt.Errorf("look at database file: %w", err)
	case !os.SameFile(info, f.opened):
		return errors.New("database file " + f.file.path + " was replaced while open")
	}
	err := f.own.Write(upkeep.Mark(ctx), func(ctx context.Context, q DBTX) error {
		f.followers.tail.HasProbe = true
		_, err := q.ExecContext(ctx, `UPDATE holon_store SET probed_at = $1`, now.UnixMicro())
		return err
	})
	if err != nil {
		return err
	}
	f.probed.Store(&now)
	return nil
}

// maxMarks is how many are kept.
const maxMarks = 1000

func (f *file) settle(ctx context.Context, since time.Time, mark string) error {
	var first int64
	err := f.own.Write(upkeep.Mark(ctx), func(ctx context.Context, q DBTX) error {
		err := q.QueryRowContext(ctx, `UPDATE holon_store SET settled_at = coalesce(settled_at, $1) RETURNING settled_at`, since.UnixMicro()).Scan(&first)
		if err != nil {
			return err
		}
		if _, err := q.ExecContext(ctx, `INSERT INTO holon_marks (mark) VALUES ($1) ON CONFLICT DO NOTHING`, mark); err != nil {
			return err
		}
		_, err = q.ExecContext(ctx, `DELETE FROM holon_marks WHERE id <= (SELECT max(id) FROM holon_marks) - $1`, maxMarks)
		return err
	})
	if err != nil {
		return err
	}
	t := Tenure{Since: time.UnixMicro(first).UTC(), Marks: slices.Clone(f.store.current().tenure.Marks)}
	if !slices.Contains(t.Marks, mark) {
		t.Marks = append(t.Marks, mark)
	}
	f.store.identity.Store(&identity{storeID: f.store.current().storeID, tenure: t})
	return nil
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

func (f *file) querier() querier { return f.read }

func (f *file) transactions() *atomic.Uint64 { return &f.ended }

func (f *file) uses() (used, limit int) { return len(f.queue.requests), cap(f.queue.requests) }

func (f *file) sqlWriter(*request) sqldriver.Conn { return f.preparedWrite }

func (f *file) sqlReaders() (sqldriver.Conn, *sql.DB) { return f.preparedRead, f.read }

func (f *file) explain(err error) error { return f.file.explain(err) }

func (f *file) diskFree() (int64, error) { return Free(filepath.Dir(sqlitefile.Resolve(f.file.path))) }

func (f *file) fileFree() int64 { return f.space.reusable.Load() }

// unnamed prepares statements with their parameters $1, $2, … as plain question marks where they come in that order,
// each once. The database takes $1 for a name, and the driver looks every named parameter up at every execution, which
// is a tenth of a short statement. PostgreSQL, for which the text is written, knows no other form.
type unnamed struct{ DBTX }

// PrepareContext prepares the statement.
func (u unnamed) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return u.DBTX.PrepareContext(ctx, sqlscan.Unnumbered(query))
}
