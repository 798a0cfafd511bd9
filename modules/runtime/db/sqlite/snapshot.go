package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"modernc.org/sqlite"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/db/write"
)

// pauseTimeout is how long a snapshot of several databases waits for all their writers to pause. A transaction normally takes some
// milliseconds. The timeout is well below the usual timeout of a write, because the writers that have already paused stay blocked
// meanwhile.
const pauseTimeout = 2 * time.Second

// Cut is a set of snapshots of several SQLite databases, all taken at the same instant. So it is consistent across modules: if it
// contains the effect of a commit in another database, it also contains that commit.
type Cut struct {
	At        time.Time
	Held      time.Duration
	Snapshots []*Snapshot

	// gates belong to the databases of the snapshots.
	gates []*write.Gate
}

// TakeCut takes snapshots of several started engines at one instant, in the given order. moduledb.TakeCut has the rules.
func TakeCut(ctx context.Context, engines []*Engine) (_ *Cut, err error) {
	c := &Cut{}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close(ctx))
		}
	}()
	for _, e := range engines {
		s, err := newSnapshot(ctx, e) // do the slow work before any writer is paused
		if err != nil {
			return nil, err
		}
		s.cut = c
		c.Snapshots = append(c.Snapshots, s)
		c.gates = append(c.gates, s.gate)
	}
	if err := c.beginSnapshots(ctx); err != nil {
		return nil, err
	}
	// A backup must not hold a commit that its database can still lose. The writers are running again during this wait.
	for _, e := range engines {
		if err := e.syncer.awaitSync(ctx); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Close ends the snapshots that are still open.
func (c *Cut) Close(ctx context.Context) error {
	var errs []error
	for _, s := range c.Snapshots {
		errs = append(errs, s.Close(ctx))
	}
	return errors.Join(errs...)
}

// beginSnapshots pauses the writers of all databases, begins the snapshots, and resumes the writers. It first asks all writers to
// pause, and only then waits for them. This cannot deadlock, because no writer waits for another writer.
func (c *Cut) beginSnapshots(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	began := time.Now()
	pauses := make([]*pauseRequest, 0, len(c.Snapshots))
	defer func() {
		for i, p := range pauses {
			c.Snapshots[i].queue.endPause(p)
		}
		c.Held = time.Since(began)
	}()
	for _, s := range c.Snapshots {
		p := &pauseRequest{paused: make(chan struct{}), resume: make(chan struct{})}
		if !s.queue.requestPause(p) {
			return s.busyError(errors.New("another backup is being taken"))
		}
		pauses = append(pauses, p)
	}
	for i, p := range pauses {
		select {
		case <-p.paused:
		case <-ctx.Done():
			return c.Snapshots[i].busyError(fmt.Errorf("wait for its writer: %w", ctx.Err()))
		}
	}
	c.At = time.Now().UTC()
	for _, s := range c.Snapshots {
		if err := s.begin(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Snapshot is a read-only view of one SQLite database at the instant at which moduledb.TakeCut took it. It is not safe for concurrent use.
type Snapshot struct {
	gate  *write.Gate
	file  *databaseFile
	queue *writeQueue
	cut   *Cut
	pool  *sql.DB
	conn  *sql.Conn
}

// newSnapshot opens the connection for a snapshot of e, but does not begin its read transaction yet. moduledb.DB.Close waits until the
// snapshot is closed.
func newSnapshot(ctx context.Context, e *Engine) (_ *Snapshot, err error) {
	gate := &e.parts.Gate
	if !gate.InFlight.Begin() {
		return nil, gate.NotOpenError()
	}
	f := e.file
	f.openSnapshots.Add(1)
	s := &Snapshot{gate: gate, file: f, queue: &e.queue}
	defer func() {
		if err != nil {
			err = errors.Join(f.translateError(err), s.Close(ctx))
		}
	}()
	if s.pool, err = sqlitefile.OpenPool(sqlitefile.ReaderDSN(f.path, sqlitefile.ScanCacheSize), 1); err != nil {
		return nil, err
	}
	if s.conn, err = s.pool.Conn(ctx); err != nil {
		return nil, fmt.Errorf("connect to the storage of %s: %w", f.module, err)
	}
	// Load the schema now. Otherwise the snapshot would load it later, while all writers are paused.
	if err := s.readSchema(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// begin starts the read transaction. SQLite fixes the view at the first read and not at BEGIN, so begin also reads.
func (s *Snapshot) begin(ctx context.Context) error {
	if _, err := s.conn.ExecContext(ctx, "BEGIN"); err != nil {
		return s.file.translateError(fmt.Errorf("begin a snapshot of %s: %w", s.gate.Module, err))
	}
	return s.readSchema(ctx)
}

func (s *Snapshot) busyError(cause error) error {
	return store.UnavailableError("storage_busy", 1, cause, "the storage of module %s cannot be copied just now", s.gate.Module)
}

func (s *Snapshot) readSchema(ctx context.Context) error {
	var n int
	if err := s.conn.QueryRowContext(ctx, "SELECT count(*) FROM sqlite_schema").Scan(&n); err != nil {
		return s.file.translateError(fmt.Errorf("read the schema of %s: %w", s.gate.Module, err))
	}
	return nil
}

// Module returns the name of the module that owns the database.
func (s *Snapshot) Module() string { return s.gate.Module }

// Dir returns the data dir that holds the database.
func (s *Snapshot) Dir() string { return s.file.dir }

// Size returns the size in bytes of a copy of the snapshot.
func (s *Snapshot) Size(ctx context.Context) (bytes int64, err error) {
	err = s.Read(ctx, func(ctx context.Context, db sqlconn.DBTX) error {
		return db.QueryRowContext(ctx, "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size").Scan(&bytes)
	})
	return bytes, err
}

// Read runs fn with a connection that sees the snapshot and cannot write.
func (s *Snapshot) Read(ctx context.Context, fn func(context.Context, sqlconn.DBTX) error) error {
	return s.file.translateError(fn(ctx, s.conn))
}

// Close ends the snapshot, and checkpoints the journal that has grown because of it, even if ctx has ended. Closing twice does
// nothing.
func (s *Snapshot) Close(ctx context.Context) error {
	if s.gate == nil {
		return nil
	}
	var errs []error
	if s.conn != nil {
		errs = append(errs, s.conn.Close())
	}
	if s.pool != nil {
		errs = append(errs, s.pool.Close()) // closing the connection also ends its transaction
	}
	s.file.openSnapshots.Add(-1)
	s.file.checkpointAfterSnapshot(context.WithoutCancel(ctx))
	s.gate.InFlight.End()
	s.gate = nil
	return errors.Join(errs...)
}

const (
	// pagesPerCopyStep is how many pages are copied between two checks of the context: 1 MiB.
	pagesPerCopyStep = 256
	// stepsPerCopySync is how many MiB of a database are copied between two syncs of the new file. A single sync at the end could
	// block the commits of other databases on the same disk for seconds.
	stepsPerCopySync = 32
)

// Copy writes the snapshot to a new file at path. The file needs no journal, and is on disk when Copy returns. After an error the
// caller must remove the partial file.
//
// After each MiB, Copy calls progress with the bytes copied and the total. progress may be nil. An error from progress ends the copy.
//
// A shutdown must not wait for a copy. So Copy fails with Unavailable if any database from the same moduledb.TakeCut begins to close. That
// database would otherwise wait until all the snapshots are closed.
func (s *Snapshot) Copy(ctx context.Context, path string, progress func(done, total int64) error) error {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("make the copy of %s: %w", s.gate.Module, err)
	}
	var total int64
	if total, err = s.Size(ctx); err == nil {
		err = s.conn.Raw(func(driver any) error { return s.copyTo(ctx, driver, f, total, progress) })
	}
	if err == nil {
		_, err = f.WriteAt(rollbackJournalVersions, formatVersionsOffset)
	}
	if err == nil {
		err = f.Sync()
	}
	// Close f last, because closing any descriptor of a file releases SQLite's locks on it.
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("copy the storage of %s: %w", s.gate.Module, asCorruptError(s.gate.Module, s.file.path, err))
	}
	return nil
}

// copyTo copies the pages to f with SQLite's backup API. total is the size of the snapshot in bytes.
func (s *Snapshot) copyTo(ctx context.Context, driver any, f *os.File, total int64, progress func(done, total int64) error) (err error) {
	source, ok := driver.(interface {
		NewBackup(uri string) (*sqlite.Backup, error)
	})
	if !ok {
		return fmt.Errorf("the driver's connection %T has no backup API", driver)
	}
	b, err := source.NewBackup(sqlitefile.BackupCopyDSN(f.Name()))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Finish()) }()
	for step := 1; ; step++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		if i := slices.IndexFunc(s.cut.gates, func(g *write.Gate) bool { return g.InFlight.Closed() }); i >= 0 {
			return s.cut.gates[i].NotOpenError()
		}
		more, err := b.Step(pagesPerCopyStep)
		if err == nil && progress != nil && b.PageCount() > 0 {
			pageSize := total / int64(b.PageCount())
			err = progress(pageSize*int64(b.PageCount()-b.Remaining()), total)
		}
		if err != nil || !more {
			return err
		}
		if step%stepsPerCopySync == 0 {
			if err := f.Sync(); err != nil {
				return err
			}
		}
	}
}

// formatVersionsOffset is the offset of the write and read versions in an SQLite file's header. The source's header selects WAL mode.
// Copy overwrites the two bytes with rollbackJournalVersions, so that the copy opens without a WAL file.
const formatVersionsOffset = 18

var rollbackJournalVersions = []byte{1, 1}
