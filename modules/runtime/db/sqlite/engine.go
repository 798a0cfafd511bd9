package sqlite

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/rowsecurity"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/sqlite/sqliteconn"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/sqlite/wal"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/sqltrace"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/db/writeflag"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/tracedetail"
)

// maxReaders is how many reads of one module run at once. It does not grow with the machine, because each reader has its own cache
// and open files, and a few readers keep many cores busy.
const maxReaders = 8

// MaxOpenFiles is the most file descriptors that one SQLite database uses. Each connection needs two, and so does a backup. The lock
// file, the index of the write-ahead log and the syncer need one each.
const MaxOpenFiles = 2*(maxReaders+1) + 2 + 3

// defaultCacheSize is the total page cache in bytes, unless moduledb.DB.LimitCache sets another size.
const defaultCacheSize = 48 << 20

// Engine keeps a module's data in one SQLite file, with a single writer and a pool of readers. The engine itself only creates,
// wires and closes the types that do the work.
//
// At Open, fileSetup checks or creates the databaseFile, and migrator migrates it. Then
// writer runs all writes, and a pool of connections serves the reads. Between its transactions the writer runs the checkpointer, the
// freeSpaceWatcher and the vacuumer, which keep the files small. The syncer and the responder finish the commits of a busy writer.
type Engine struct {
	parts *engine.Parts

	writerCache, readerCache sqlitefile.CacheSize
	// policies is nil unless the module has tenants. Each start makes a new one.
	policies *rowsecurity.Enforcer

	file      *databaseFile
	queue     writeQueue
	syncer    syncer
	space     freeSpaceWatcher
	followers followerSet

	// The fields from here to openedFile are set and cleared under the lifecycle lock of moduledb.DB, while no read or write runs.
	lock      *disk.Lock
	writePool *sql.DB
	writeConn *sqlconn.Pinned
	readPool  *sqliteconn.Pool
	writer    *writer
	// sqlWriter is writeConn as the module's *sql.DB uses it.
	sqlWriter *sqldriver.SQLiteWriteConn
	// openedFile identifies the file that was opened, so that a health check can detect a replacement.
	openedFile os.FileInfo

	// endedTransactions counts the writer's transactions that were committed or rolled back.
	endedTransactions atomic.Uint64
	// lastProbe is when the test write of a health check last reached the disk. The time has a monotonic reading, so that setting the
	// wall clock back does not keep an old success valid.
	lastProbe atomic.Pointer[time.Time]
}

// New returns an engine that is not started yet, and touches no file.
func New(parts *engine.Parts) *Engine {
	c := parts.Config
	e := &Engine{
		parts:     parts,
		file:      &databaseFile{module: c.Module, dir: c.Dir, path: store.DatabasePath(c.Dir, c.Module), log: c.Log, progress: &parts.Progress, diskFull: &parts.DiskFull},
		queue:     writeQueue{module: c.Module, metrics: parts.Gate.Metrics, requests: make(chan *write.Request, maxQueuedWrites)},
		space:     freeSpaceWatcher{log: c.Log, diskFull: &parts.DiskFull},
		followers: followerSet{tail: wal.NewTail()},
	}
	e.file.hasTenants = c.Tenant != ""
	e.syncer = syncer{file: e.file, syncFile: (*os.File).Sync}
	e.LimitCache(defaultCacheSize)
	return e
}

// LimitCache sets the total size in bytes of the page caches of all connections.
func (e *Engine) LimitCache(bytes int64) {
	// The write connection gets a third of the page cache, and the read connections share the rest.
	e.writerCache = sqlitefile.CacheSize(bytes / 3)
	e.readerCache = sqlitefile.CacheSize(bytes * 2 / 3 / maxReaders)
}

// AcquireFileLock takes the file lock that keeps other processes from opening the database. A second call does nothing.
func (e *Engine) AcquireFileLock() (err error) {
	if e.lock == nil {
		e.lock, err = disk.Acquire(store.LockFile(e.file.dir, e.file.module), disk.ThisProcess(e.parts.Config.Node))
	}
	return err
}

func (e *Engine) Start(ctx context.Context, bindings []engine.QueryBinder) (err error) {
	if err := e.prepareFile(ctx); err != nil {
		return err
	}
	if e.writer, err = e.newWriter(ctx); err != nil {
		return err
	}
	if err := e.enforcePolicies(ctx); err != nil {
		return err
	}
	readConnector, err := sqlitefile.NewConnector(sqlitefile.ReaderDSN(e.file.path, e.readerCache), e.driverWrappers()...)
	if err != nil {
		return err
	}
	e.readPool = sqliteconn.NewPool(readConnector, maxReaders)
	readers := questionMarkParamsConn{e.readPool.DB}
	for _, bind := range bindings {
		if err := bind(ctx, []sqlconn.DBTX{questionMarkParamsConn{e.writeConn}}, readers, readers); err != nil {
			return err
		}
	}
	if err := e.writer.tx.prepare(ctx); err != nil {
		return err
	}
	if err := e.writer.session.readSchema(ctx); err != nil {
		return err
	}
	// Save the database's ID in the data dir last, when the file is on disk and has passed all checks.
	if err := e.parts.Store.UpdateStoreIDFile(); err != nil {
		return err
	}
	e.syncer.start()
	e.writer.responder.start(context.WithoutCancel(ctx))
	go e.writer.loop(context.WithoutCancel(ctx))
	return nil
}

// prepareFile checks or creates the file, opens it for writing, and migrates it.
func (e *Engine) prepareFile(ctx context.Context) (err error) {
	e.file.corruption.Store(nil) // an earlier attempt may have set it, and the file may have been restored since
	e.file.progress.SetStep("reading its journal", 0)
	if err := e.file.checkRestoreFinished(); err != nil {
		return err
	}
	setup := fileSetup{file: e.file, migrations: &e.parts.Migrations, store: &e.parts.Store}
	if setup.expected, err = e.parts.Store.ReadExpectedStoreID(); err != nil {
		return err
	}
	if err := setup.checkOrCreateFile(ctx); err != nil {
		return err
	}
	if err := e.file.setUpTempDir(ctx); err != nil {
		return err
	}
	if err := e.openWritePool(); err != nil {
		return err
	}
	if err := setup.loadIdentity(ctx, e.writePool); err != nil {
		return err
	}
	if e.openedFile, err = os.Stat(e.file.path); err != nil {
		return fmt.Errorf("stat database file: %w", err)
	}
	migrator := migrator{file: e.file, migrations: &e.parts.Migrations, pool: e.writePool}
	if err := migrator.migrate(ctx); err != nil {
		return err
	}
	return e.parts.Migrations.WarnAboutSchemaProblems(ctx, e.writePool)
}

// openWritePool opens the one connection that writes. Until enforcePolicies, its statements see all rows.
func (e *Engine) openWritePool() (err error) {
	if tenant := e.parts.Config.Tenant; tenant != "" {
		e.policies = rowsecurity.NewEnforcer(tenant)
	}
	e.writePool, err = sqlitefile.OpenPool(sqlitefile.WriterDSN(e.file.path, e.file.hasTenants), 1, e.driverWrappers()...)
	return err
}

// newWriter configures the write connection after the migrations, and returns the writer that uses it. The caller must start the
// goroutines of the writer and its responder.
func (e *Engine) newWriter(ctx context.Context) (*writer, error) {
	conn, err := e.writePool.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("take the writer's connection: %w", err)
	}
	e.writeConn = &sqlconn.Pinned{Conn: conn}
	// Switch from the settings for migrations to the settings for normal writes. Foreign keys are now always enforced. Migrations keep
	// temporary data in files, because they may sort more than fits into memory. Normal writes keep it in memory, or SQLite would
	// create a file for the savepoints of every large batch.
	pragmas := []string{
		"foreign_keys = ON", "temp_store = MEMORY", e.writerCache.Pragma(), "wal_autocheckpoint = " + strconv.Itoa(checkpointPages),
	}
	for _, pragma := range pragmas {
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
	if err := e.syncer.open(); err != nil {
		return nil, err
	}
	if e.sqlWriter, err = sqldriver.NewSQLiteWriteConn(conn); err != nil {
		return nil, err
	}
	tx := &transaction{conn: e.writeConn, file: e.file, ownership: &e.parts.Ownership, syncer: &e.syncer, tail: e.followers.tail, runTwice: e.parts.Config.Twice}
	cp := &checkpointer{file: e.file, conn: e.writeConn, journalPath: sqlitefile.JournalPath(e.file.path)}
	return &writer{
		queue: &e.queue, tx: tx, checkpointer: cp, space: &e.space, endedTransactions: &e.endedTransactions, stopped: make(chan struct{}),
		syncer:    &e.syncer,
		responder: &responder{syncer: &e.syncer, ownership: &e.parts.Ownership, space: &e.space, metrics: e.queue.metrics},
		session:   session{conn: e.writeConn, prepared: e.sqlWriter, separatesWrites: !e.parts.Gate.SharesCommits},
		vacuumer:  &vacuumer{tx: tx, checkpointer: cp, space: &e.space, canShrink: vacuumMode == autoVacuumIncremental, timer: time.NewTimer(vacuumInterval)},
	}, nil
}

// driverWrappers adapts the connections for the module's own statements, from the driver outwards. Those of a portable module have
// PostgreSQL's results, and then get their tenant's filters. If the node keeps its requests, they also trace the author's own SQL.
func (e *Engine) driverWrappers() []func(driver.Connector) driver.Connector {
	var wrappers []func(driver.Connector) driver.Connector
	if e.policies != nil {
		wrappers = append(wrappers, e.policies.WrapConnector)
	}
	if e.parts.Migrations.IsPortable() {
		wrappers = append(wrappers, e.parts.Migrations.PortableModule().WrapConnector)
	}
	if tracedetail.AnyEnabled() {
		wrappers = append(wrappers, sqltrace.WrapSQLite)
	}
	return wrappers
}

func (e *Engine) RunWrite(ctx context.Context, r *write.Request) error {
	if err := e.space.checkSpaceForWrite(ctx); err != nil {
		return err
	}
	return e.translateWorkError(e.queue.submit(ctx, r))
}

// writeOwnTables runs a write of the engine itself, which waits in the queue like those of the module.
func (e *Engine) writeOwnTables(ctx context.Context, fn func(context.Context, sqlconn.DBTX) error) error {
	r := &write.Request{Run: func(ctx context.Context) error { return fn(ctx, e.writeConn) }}
	return e.parts.Gate.Submit(e.parts.Config.Tenant.All().With(ctx), r, e)
}

// Read runs work, and waits until all that work may have seen is on disk. It then checks that no other node has taken over the module. So
// the caller may act on the results only after Read has returned.
func (e *Engine) Read(ctx context.Context, work func(context.Context) error) error {
	err := work(ctx)
	if syncErr := e.syncer.awaitSync(ctx); syncErr != nil {
		return syncErr
	}
	if ownershipErr := e.parts.Ownership.Run(ctx); ownershipErr != nil {
		return ownershipErr // even if work found nothing: the other node's database may have the row
	}
	return e.translateWorkError(err)
}

// translateWorkError converts the error of a read or write function only if it comes from SQLite. A full disk under one of the
// function's own files says nothing about the module's.
func (e *Engine) translateWorkError(err error) error {
	if sqlitefile.ExtendedResultCode(err) == 0 {
		return err
	}
	return e.TranslateError(err)
}

// Stop finishes the queued writes, checkpoints the write-ahead log and closes the file. Before the checkpoint, each reader of changed
// pages, such as the continuous backup, saves the pages that it has not read yet.
func (e *Engine) Stop(ctx context.Context) error {
	close(e.queue.requests)
	<-e.writer.stopped
	e.writer.responder.stop()
	e.syncer.stop()
	e.followers.detachForClose(ctx, e.writer.checkpointer.truncateJournal)
	if err := e.ReleaseResources(); err != nil {
		return fmt.Errorf("close storage of %s: %w", e.file.module, err)
	}
	return nil
}

// ReleaseResources closes the connections and releases the file lock. The write connection closes last, because the last connection
// must remove the journal files, and a read-only connection cannot.
func (e *Engine) ReleaseResources() error {
	e.syncer.close()
	var errs []error
	if e.readPool != nil {
		errs = append(errs, e.readPool.Close())
	}
	if e.sqlWriter != nil {
		errs = append(errs, e.sqlWriter.CloseStatements())
		e.sqlWriter = nil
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

// probeInterval is how long the result of a successful test write is reused. Frequent health checks therefore cost at most one disk
// sync a second.
const probeInterval = time.Second

func (e *Engine) CheckWritable(ctx context.Context) error {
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
	err := e.writeOwnTables(writeflag.Upkeep.Set(ctx), func(ctx context.Context, q sqlconn.DBTX) error {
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

// maxTenureMarks limits the rows of the table holon_marks. Its rows are unique tokens that tell copies of a database apart;
// moduledb.DB.RecordHome adds them. The oldest tokens are deleted first.
const maxTenureMarks = 1000

// RecordUseAsLiveDatabase records in the file that it is now the module's live database. since is the time of its first use, and mark is a
// unique token that tells copies of the file apart.
func (e *Engine) RecordUseAsLiveDatabase(ctx context.Context, since time.Time, mark string) error {
	var settledAt int64
	err := e.writeOwnTables(writeflag.Upkeep.Set(ctx), func(ctx context.Context, q sqlconn.DBTX) error {
		const settle = `UPDATE holon_store SET settled_at = coalesce(settled_at, $1), probed_at = $2 RETURNING settled_at` // see createLapseTrigger
		if err := q.QueryRowContext(ctx, settle, since.UnixMicro(), time.Now().UnixMicro()).Scan(&settledAt); err != nil {
			return err
		}
		if _, err := q.ExecContext(ctx, `INSERT INTO holon_marks (mark) VALUES ($1) ON CONFLICT DO NOTHING`, mark); err != nil {
			return err
		}
		_, err := q.ExecContext(ctx, `DELETE FROM holon_marks WHERE id <= (SELECT max(id) FROM holon_marks) - $1`, maxTenureMarks)
		return err
	})
	if err != nil {
		return err
	}
	t := store.Tenure{Since: time.UnixMicro(settledAt).UTC(), Marks: slices.Clone(e.parts.Store.CurrentIdentity().Tenure.Marks)}
	if !slices.Contains(t.Marks, mark) {
		t.Marks = append(t.Marks, mark)
	}
	e.parts.Store.SetIdentity(store.Identity{StoreID: e.parts.Store.CurrentIdentity().StoreID, Tenure: t})
	return nil
}

func (e *Engine) Stats() engine.Stats {
	s := engine.Stats{File: sqlitefile.FileSize(e.file.path), Journal: sqlitefile.FileSize(sqlitefile.JournalPath(e.file.path)), Queued: len(e.queue.requests)}
	var err error
	if s.Free, err = e.DiskFree(); err != nil {
		s.Free = -1
	}
	if err := e.file.corruption.Load(); err != nil {
		s.Corrupt = (*err).Error()
	}
	return s
}

func (e *Engine) InternalQuerier() sqlrows.Querier { return e.readPool.DB }

// Follow starts to track which pages of the open file change, as moduledb.DB.Follow describes.
func (e *Engine) Follow(ctx context.Context, resumeToken string) (*Follower, error) {
	f := &Follower{module: e.file.module}
	if err := f.attach(ctx, e, resumeToken); err != nil {
		return nil, err
	}
	return f, nil
}

func (e *Engine) DataOf(module string) migrate.Data {
	file := newOfflineEngine(e.file.dir, module).file
	file.hasTenants = e.file.hasTenants
	return unopened{e, file}
}

// EndedTransactionCounter returns the counter of committed and rolled-back transactions. A moduledb.Cache reads it to learn when a change is
// complete.
func (e *Engine) EndedTransactionCounter() *atomic.Uint64 { return &e.endedTransactions }

func (e *Engine) WriteCapacityUsage() (used, limit int) {
	return len(e.queue.requests), cap(e.queue.requests)
}

func (e *Engine) SQLReadPool() sqldriver.Pool {
	return sqldriver.NewSQLitePool(e.readPool, e.syncer.awaitSync)
}

func (e *Engine) TranslateError(err error) error { return e.file.translateError(err) }

func (e *Engine) DiskFree() (int64, error) {
	return disk.Free(filepath.Dir(sqlitefile.ResolveSymlinks(e.file.path)))
}

func (e *Engine) ReusableBytes() int64 { return e.space.reusableBytes.Load() }

// questionMarkParamsConn speeds up prepared statements on SQLite by rewriting the parameters $1, $2 and so on to ?. Modules write $1,
// because PostgreSQL has no other form. But SQLite treats $1 as a name, and looking up names takes a tenth of a short statement's
// time. A statement is rewritten only if each parameter occurs once and in order.
type questionMarkParamsConn struct{ sqlconn.DBTX }

// PrepareContext rewrites the parameters and prepares the statement.
func (u questionMarkParamsConn) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return u.DBTX.PrepareContext(ctx, sqlscan.ToQuestionMarkParameters(query))
}
