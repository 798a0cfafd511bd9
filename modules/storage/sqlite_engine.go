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

// sqliteReaders is how many reads of one module run at once. It is the same on every machine: each has a connection with a cache and
// files of its own, and a few keep many cores busy.
const sqliteReaders = 8

// MaxOpenFiles is how many files a database has open at most: two for each connection, its lock and the index of the journal, and
// those of a backup.
const MaxOpenFiles = 2*(sqliteReaders+1) + 2 + 2

// defaultCacheSize is for a database by itself, in bytes.
const defaultCacheSize = 48 << 20

// sqliteEngine is the engine for SQLite: a database in one file, with one writer.
type sqliteEngine struct {
	// These belong to the DB.
	migrations *migrationSet
	store      *storeTracker
	ownership  *ownershipCheck

	node                     string
	runTwice                 bool
	writerCache, readerCache sqlitefile.CacheSize

	file            *sqliteFile
	queue           writeQueue
	space           freeSpaceWatcher
	followers       followerSet
	internalQueries *Queries[DBTX]

	// DB.life guards the fields up to the next comment.
	lock      *Lock
	writePool *sql.DB
	writeConn *pinnedConn
	readPool  *sql.DB
	writer    *sqliteWriter
	// preparedWrite and preparedRead are conn and read for the handle of SQL.
	preparedWrite, preparedRead sqldriver.Conn
	// openedFile is the opened file.
	openedFile os.FileInfo

	// endedTransactions is how many transactions of the writer have been committed or undone.
	endedTransactions atomic.Uint64
	// lastProbe is when Check last saw a write reach the disk. It carries the monotonic clock: after the other was set back
	// a good answer must not hold for as long.
	lastProbe atomic.Pointer[time.Time]
}

func newSQLiteEngine(d *DB, p Params) *sqliteEngine {
	e := &sqliteEngine{
		migrations: &d.migrations, store: &d.store, ownership: &d.ownership, node: p.Node, runTwice: p.Twice,
		file:            &sqliteFile{module: p.Module, dir: p.Dir, path: databasePath(p.Dir, p.Module), log: p.Log, progress: &d.progress, diskFull: &d.diskFull},
		queue:           writeQueue{module: p.Module, metrics: d.metrics, batchSize: maxBatchSize, requests: make(chan *writeRequest, maxQueuedWrites)},
		space:           freeSpaceWatcher{log: p.Log, diskFull: &d.diskFull},
		followers:       followerSet{tail: wal.NewTail()},
		internalQueries: Bind(d, func(_ context.Context, db DBTX) (DBTX, error) { return db, nil }),
	}
	e.limitCache(defaultCacheSize)
	return e
}

func (e *sqliteEngine) limitCache(bytes int64) {
	// The writer has a third of it, and the readers share the rest.
	e.writerCache, e.readerCache = sqlitefile.CacheSize(bytes/3), sqlitefile.CacheSize(bytes*2/3/sqliteReaders)
}

func (e *sqliteEngine) claim() (err error) {
	if e.lock == nil {
		e.lock, err = Acquire(LockFile(e.file.dir, e.file.module), ThisProcess(e.node))
	}
	return err
}

func (e *sqliteEngine) start(ctx context.Context, binds []binding) (err error) {
	if err := e.prepareFile(ctx); err != nil {
		return err
	}
	if e.writer, err = e.newWriter(ctx); err != nil {
		return err
	}
	if e.readPool, err = e.openForModule(sqlitefile.ReaderDSN(e.file.path, e.readerCache), sqliteReaders); err != nil {
		return err
	}
	for _, b := range binds {
		if err := b.bind(ctx, []DBTX{unnumberingConn{e.writeConn}}, unnumberingConn{e.readPool}, unnumberingConn{e.readPool}); err != nil {
			return err
		}
	}
	e.preparedWrite, e.preparedRead = sqldriver.Preparing(e.writeConn), sqldriver.Preparing(e.readPool)
	if err := e.writer.tx.prepare(ctx); err != nil {
		return err
	}
	// Last: the file is on disk with its identity, and was taken for what it is.
	if err := e.store.updateRecord(); err != nil {
		return err
	}
	go e.writer.loop(context.WithoutCancel(ctx))
	return nil
}

// prepareFile checks or creates the file, opens it for writing, and migrates it.
func (e *sqliteEngine) prepareFile(ctx context.Context) (err error) {
	e.file.corruption.Store(nil) // by an earlier attempt; the file may have been restored since
	e.file.progress.setStep("reading its journal", 0)
	if err := e.file.checkRestoreFinished(); err != nil {
		return err
	}
	setup := sqliteSetup{file: e.file, migrations: e.migrations, store: e.store}
	if setup.expected, err = e.store.expectedStore(); err != nil {
		return err
	}
	if err := setup.checkOrCreateFile(ctx); err != nil {
		return err
	}
	if err := e.file.useSpillDir(ctx); err != nil {
		return err
	}
	if e.writePool, err = e.openForModule(sqlitefile.WriterDSN(e.file.path), 1); err != nil {
		return err
	}
	if err := setup.loadIdentity(ctx, e.writePool); err != nil {
		return err
	}
	if e.openedFile, err = os.Stat(e.file.path); err != nil {
		return fmt.Errorf("stat database file: %w", err)
	}
	migrator := sqliteMigrator{file: e.file, migrations: e.migrations, pool: e.writePool}
	if err := migrator.migrate(ctx); err != nil {
		return err
	}
	return e.migrations.warnAboutProblems(ctx, e.writePool)
}

// newWriter sets up the writer's connection after the migrations, and returns a writer whose loop does not run yet.
func (e *sqliteEngine) newWriter(ctx context.Context) (*sqliteWriter, error) {
	conn, err := e.writePool.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("take the writer's connection: %w", err)
	}
	e.writeConn = &pinnedConn{Conn: conn}
	// Until now runMigration has turned foreign keys on or off for each migration, and temporary data went to files because migrations sort
	// more than fits into memory. From now on SQLite would create such a file for the savepoints of every large transaction.
	for _, pragma := range []string{"foreign_keys = ON", "temp_store = MEMORY", e.writerCache.Pragma(), "wal_autocheckpoint = " + strconv.Itoa(checkpointPages)} {
		if _, err := conn.ExecContext(ctx, "PRAGMA "+pragma); err != nil {
			return nil, fmt.Errorf("set up the writer's connection: PRAGMA %s: %w", pragma, err)
		}
	}
	var vacuumMode int
	if err := conn.QueryRowContext(ctx, "PRAGMA auto_vacuum").Scan(&vacuumMode); err != nil {
		return nil, fmt.Errorf("read the auto_vacuum mode: %w", err)
	}
	if err := e.space.start(ctx, e.writeConn, e.file.path); err != nil {
		return nil, err
	}
	tx := &sqliteTransaction{conn: e.writeConn, file: e.file, ownership: e.ownership, tail: e.followers.tail, runTwice: e.runTwice}
	journal := &checkpointer{file: e.file, conn: e.writeConn, journalPath: sqlitefile.JournalPath(e.file.path)}
	return &sqliteWriter{
		queue: &e.queue, tx: tx, checkpointer: journal, space: &e.space, endedTransactions: &e.endedTransactions, stopped: make(chan struct{}),
		vacuumer: &vacuumer{tx: tx, checkpointer: journal, space: &e.space, canShrink: vacuumMode == autoVacuumIncremental, timer: time.NewTimer(vacuumInterval)},
	}, nil
}

// openForModule opens connections that the module's own statements run on.
func (e *sqliteEngine) openForModule(dsn string, size int) (*sql.DB, error) {
	if e.migrations.isPortable() {
		return sqlitefile.OpenPool(dsn, size, portable.Wrap)
	}
	return sqlitefile.OpenPool(dsn, size)
}

func (e *sqliteEngine) submit(ctx context.Context, r *writeRequest) (reusable bool, err error) {
	if err := e.space.admit(ctx); err != nil {
		return true, err
	}
	reusable, err = e.queue.submit(ctx, r)
	return reusable, e.translateError(err)
}

// No server is involved, and no other program.

// read runs reads.
func (e *sqliteEngine) read(ctx context.Context, work func(context.Context) error) error {
	err := work(ctx)
	if ownershipErr := e.ownership.run(ctx); ownershipErr != nil {
		return ownershipErr // also where nothing was found: the other store may have it
	}
	return e.translateError(err)
}

func (e *sqliteEngine) stop(ctx context.Context) error {
	close(e.queue.requests)
	<-e.writer.stopped
	e.followers.closeStore(ctx, e.writer.checkpointer.truncateJournal)
	if err := e.release(); err != nil {
		return fmt.Errorf("close storage of %s: %w", e.file.module, err)
	}
	return nil
}

// release gives back all that start took, readers first: the last connection to close tidies up, and only the
// writer's can.
func (e *sqliteEngine) release() error {
	var errs []error
	if e.readPool != nil {
		errs = append(errs, e.readPool.Close())
	}
	if e.writeConn != nil {
		errs = append(errs, e.writeConn.Close())
	}
	if e.writePool != nil {
		errs = append(errs, e.writePool.Close())
	}
	if e.lock != nil {
		errs = append(errs, e.lock.Release())
	}
	e.readPool, e.writeConn, e.writePool, e.lock = nil, nil, nil, nil
	return errors.Join(errs...)
}

// probeInterval is for how long a probe answers for those that follow, so that eager probers cost one sync a second.
const probeInterval = time.Second

func (e *sqliteEngine) check(ctx context.Context) error {
	now := time.Now()
	if last := e.lastProbe.Load(); last != nil && now.Sub(*last) < probeInterval {
		return nil
	}
	switch info, err := os.Stat(e.file.path); {
	case err != nil:
		return fmt.Errorf("stat database file: %w", err)
	case !os.SameFile(info, e.openedFile):
		return errors.New("database file " + e.file.path + " was replaced while open")
	}
	err := e.internalQueries.Write(upkeep.Mark(ctx), func(ctx context.Context, q DBTX) error {
		e.followers.tail.HasProbe = true
		_, err := q.ExecContext(ctx, `UPDATE holon_store SET probed_at = $1`, now.UnixMicro())
		return err
	})
	if err != nil {
		return err
	}
	e.lastProbe.Store(&now)
	return nil
}

// maxTenureMarks is how many are kept.
const maxTenureMarks = 1000

func (e *sqliteEngine) recordHome(ctx context.Context, since time.Time, mark string) error {
	var settledAt int64
	err := e.internalQueries.Write(upkeep.Mark(ctx), func(ctx context.Context, q DBTX) error {
		err := q.QueryRowContext(ctx, `UPDATE holon_store SET settled_at = coalesce(settled_at, $1) RETURNING settled_at`, since.UnixMicro()).Scan(&settledAt)
		if err != nil {
			return err
		}
		if _, err := q.ExecContext(ctx, `INSERT INTO holon_marks (mark) VALUES ($1) ON CONFLICT DO NOTHING`, mark); err != nil {
			return err
		}
		_, err = q.ExecContext(ctx, `DELETE FROM holon_marks WHERE id <= (SELECT max(id) FROM holon_marks) - $1`, maxTenureMarks)
		return err
	})
	if err != nil {
		return err
	}
	t := Tenure{Since: time.UnixMicro(settledAt).UTC(), Marks: slices.Clone(e.store.current().tenure.Marks)}
	if !slices.Contains(t.Marks, mark) {
		t.Marks = append(t.Marks, mark)
	}
	e.store.identity.Store(&identity{storeID: e.store.current().storeID, tenure: t})
	return nil
}

func (e *sqliteEngine) stats() Stats {
	s := Stats{File: sqlitefile.Size(e.file.path), Journal: sqlitefile.Size(sqlitefile.JournalPath(e.file.path)), Queued: len(e.queue.requests)}
	var err error
	if s.Free, err = e.diskFree(); err != nil {
		s.Free = -1
	}
	if err := e.file.corruption.Load(); err != nil {
		s.Corrupt = (*err).Error()
	}
	return s
}

func (e *sqliteEngine) internalQuerier() querier { return e.readPool }

func (e *sqliteEngine) transactionCounter() *atomic.Uint64 { return &e.endedTransactions }

func (e *sqliteEngine) writeLoad() (used, limit int) {
	return len(e.queue.requests), cap(e.queue.requests)
}

func (e *sqliteEngine) sqlWriter(*writeRequest) sqldriver.Conn { return e.preparedWrite }

func (e *sqliteEngine) sqlReaders() (sqldriver.Conn, *sql.DB) { return e.preparedRead, e.readPool }

func (e *sqliteEngine) translateError(err error) error { return e.file.translateError(err) }

func (e *sqliteEngine) diskFree() (int64, error) {
	return Free(filepath.Dir(sqlitefile.Resolve(e.file.path)))
}

func (e *sqliteEngine) reusableBytes() int64 { return e.space.reusableBytes.Load() }

// unnumberingConn prepares statements with their parameters $1, $2, … as plain question marks where they come in that order,
// each once. The database takes $1 for a name, and the driver looks every named parameter up at every execution, which
// is a tenth of a short statement. PostgreSQL, for which the text is written, knows no other form.
type unnumberingConn struct{ DBTX }

// PrepareContext prepares the statement.
func (u unnumberingConn) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return u.DBTX.PrepareContext(ctx, sqlscan.Unnumbered(query))
}
