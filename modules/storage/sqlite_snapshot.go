package storage

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"modernc.org/sqlite"

	"holon/modules/storage/internal/sqlitefile"
)

// pauseTimeout is how long a cut waits until all writers stand still. Those that do wait with it, so it is well below what
// callers wait for their writes; a transaction takes some milliseconds.
const pauseTimeout = 2 * time.Second

// Cut is several databases as they all were at one instant: what one holds because of what another had committed is
// never there without it.
type Cut struct {
	// At is the instant, and Held how long the writers stood still for it at most.
	At   time.Time
	Held time.Duration
	// Snapshots are in the order of their modules' names.
	Snapshots []*Snapshot

	dbs []*DB
}

// TakeCut has the writers of all the databases stand still, begins a read transaction in each, and lets the writers
// go on. Close must be called, and each Snapshot may be closed before: as long as one is open the journal of its
// database grows.
//
// Errors: Unavailable when a database is not open, when one is being cut already, and when a writer does not stand
// still within two seconds; ErrCorrupt, and ctx's.
func TakeCut(ctx context.Context, dbs []*DB) (_ *Cut, err error) {
	c := &Cut{}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close(ctx))
		}
	}()
	for _, d := range slices.SortedFunc(slices.Values(dbs), func(a, b *DB) int { return cmp.Compare(a.module, b.module) }) {
		s, err := newSnapshot(ctx, d) // all that takes time is done before anybody is held up
		if err != nil {
			return nil, err
		}
		s.cut = c
		c.Snapshots, c.dbs = append(c.Snapshots, s), append(c.dbs, d)
	}
	if err := c.beginSnapshots(ctx); err != nil {
		return nil, err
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

// beginSnapshots asks all writers at once and waits for one after the other: none waits for another, so there is no order in
// which they could wait for each other for ever.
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

// Snapshot is a database as it was when its Cut was taken, whatever is written since. It is for one goroutine.
type Snapshot struct {
	db    *DB
	file  *sqliteFile
	queue *writeQueue
	cut   *Cut
	pool  *sql.DB
	conn  *sql.Conn
}

// connect lets the snapshot into the gate and prepares its connection.
func newSnapshot(ctx context.Context, d *DB) (_ *Snapshot, err error) {
	e, ok := d.engine.(*sqliteEngine)
	if !ok {
		return nil, fmt.Errorf("a database server keeps the data of module %s: back it up there, with pg_dump", d.module)
	}
	if !d.inFlight.Begin() {
		return nil, d.notOpenError()
	}
	f := e.file
	f.openSnapshots.Add(1)
	s := &Snapshot{db: d, file: f, queue: &e.queue}
	defer func() {
		if err != nil {
			err = errors.Join(f.translateError(err), s.Close(ctx))
		}
	}()
	if s.pool, err = sqlitefile.OpenPool(sqlitefile.ReaderDSN(f.path, sqlitefile.ScanCacheSize), 1); err != nil {
		return nil, err
	}
	if s.conn, err = s.pool.Conn(ctx); err != nil {
		return nil, fmt.Errorf("connect to the storage of %s: %w", d.module, err)
	}
	// Reads the schema, which would take time later.
	if err := s.readSchema(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// begin begins the transaction. It is the first read and not BEGIN that fixes what is seen.
func (s *Snapshot) begin(ctx context.Context) error {
	if _, err := s.conn.ExecContext(ctx, "BEGIN"); err != nil {
		return s.file.translateError(fmt.Errorf("begin a snapshot of %s: %w", s.db.module, err))
	}
	return s.readSchema(ctx)
}

func (s *Snapshot) busyError(cause error) error {
	return unavailableError("storage_busy", 1, cause, "the storage of module %s cannot be copied just now", s.db.module)
}

func (s *Snapshot) readSchema(ctx context.Context) error {
	var n int
	if err := s.conn.QueryRowContext(ctx, "SELECT count(*) FROM sqlite_schema").Scan(&n); err != nil {
		return s.file.translateError(fmt.Errorf("read the schema of %s: %w", s.db.module, err))
	}
	return nil
}

// Module returns the name of the module whose data this is.
func (s *Snapshot) Module() string { return s.db.module }

// Dir returns the data dir that holds the database.
func (s *Snapshot) Dir() string { return s.file.dir }

// Size returns how many bytes a copy takes.
func (s *Snapshot) Size(ctx context.Context) (bytes int64, err error) {
	err = s.Read(ctx, func(ctx context.Context, db DBTX) error {
		return db.QueryRowContext(ctx, "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size").Scan(&bytes)
	})
	return bytes, err
}

// Read runs fn with a connection that sees the snapshot and cannot write.
func (s *Snapshot) Read(ctx context.Context, fn func(context.Context, DBTX) error) error {
	return s.file.translateError(fn(ctx, s.conn))
}

// Close ends the snapshot, and has what the journal has gathered because of it moved into the file, also when ctx has
// ended. Closing twice does nothing.
func (s *Snapshot) Close(ctx context.Context) error {
	if s.db == nil {
		return nil
	}
	var errs []error
	if s.conn != nil {
		errs = append(errs, s.conn.Close())
	}
	if s.pool != nil {
		errs = append(errs, s.pool.Close()) // and with the connection its transaction
	}
	s.file.openSnapshots.Add(-1)
	s.file.checkpointAfterSnapshot(context.WithoutCancel(ctx))
	s.db.inFlight.End()
	s.db = nil
	return errors.Join(errs...)
}

const (
	// pagesPerCopyStep is how many pages are copied between two looks at the context: 1 MiB.
	pagesPerCopyStep = 256
	// stepsPerCopySync is how many steps are between two syncs of the copy. One sync of all of it at the end could keep the
	// disk from the commits of the others for seconds.
	stepsPerCopySync = 32
)

// Copy writes the snapshot to a new file at path, which becomes whole by itself, without a journal, and is on disk
// when Copy returns. progress, which may be nil, is told of bytes every MiB; an error of it ends the copy. What is left
// of the file after an error is the caller's to remove.
//
// A database of the same cut that is told to close ends the copy with Unavailable: it waits for its snapshot, which
// stays open as long as the cut does, and a stop must not wait for a copy.
func (s *Snapshot) Copy(ctx context.Context, path string, progress func(done, total int64) error) error {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("make the copy of %s: %w", s.db.module, err)
	}
	var total int64
	if total, err = s.Size(ctx); err == nil {
		err = s.conn.Raw(func(driver any) error {
			return s.copyTo(ctx, driver, f, func(done, totalPages int) error {
				if progress == nil || totalPages == 0 {
					return nil
				}
				return progress(total/int64(totalPages)*int64(done), total)
			})
		})
	}
	if err == nil {
		_, err = f.WriteAt(rollbackJournalVersions, formatVersionsOffset)
	}
	if err == nil {
		err = f.Sync()
	}
	// Closed last: it would take the database's locks along.
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("copy the storage of %s: %w", s.db.module, asCorruptError(s.db.module, s.file.path, err))
	}
	return nil
}

func (s *Snapshot) copyTo(ctx context.Context, driver any, f *os.File, progress func(pages, totalPages int) error) (err error) {
	source, ok := driver.(interface {
		NewBackup(uri string) (*sqlite.Backup, error)
	})
	if !ok {
		return fmt.Errorf("the driver's connection %T has no backup API", driver)
	}
	b, err := source.NewBackup(sqlitefile.CopyDSN(f.Name()))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Finish()) }()
	for step := 1; ; step++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		if i := slices.IndexFunc(s.cut.dbs, func(d *DB) bool { return d.inFlight.Closed() }); i >= 0 {
			return s.cut.dbs[i].notOpenError()
		}
		more, err := b.Step(pagesPerCopyStep)
		if err != nil {
			return err
		}
		if err := progress(b.PageCount()-b.Remaining(), b.PageCount()); err != nil || !more {
			return err
		}
		if step%stepsPerCopySync == 0 {
			if err := f.Sync(); err != nil {
				return err
			}
		}
	}
}

// A file says at formatVersionsOffset how it is to be written and read. The source's header says that it has a journal, which the
// copy does without.
const formatVersionsOffset = 18

var rollbackJournalVersions = []byte{1, 1}
