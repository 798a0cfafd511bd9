package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/sqlite/wal"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/db/writeflag"
)

const (
	// maxBytesKeptAtClose limits the memory for changed pages that a Follower has not read when its database closes. The Follower
	// copies those pages into memory, so that a backup can still get them.
	maxBytesKeptAtClose = 64 << 20
	// pagesPerQuery is how many pages one query reads.
	pagesPerQuery = 256
	// followerCacheSize is the SQLite page cache of the connection that reads changed pages. It is small, because each changed page is
	// read only once.
	followerCacheSize sqlitefile.CacheSize = 512 << 10
)

// ErrChangesLost reports that some changed pages of a database can no longer be read. The database was closed before its Follower
// could read or save them.
var ErrChangesLost = errors.New("the store was closed before its last changes were read")

var errFollowerClosed = errors.New("the follower is closed")

// Follower tracks which pages of a module's SQLite file have changed since ReadChanges last read them. holon uses it for the
// continuous backup, and to move a module to another node. It needs one bit for each page, no matter how long the pages stay unread.
type Follower struct {
	module   string
	pageSize int
	changed  wal.PageSet
	// storeWaiting asks a running ReadChanges to end early if its read is large. It is set while the database waits to close, or while
	// Continue waits to attach the reopened database.
	storeWaiting atomic.Bool

	// readMu is held during ReadChanges, and guards the fields below. Lock order: readMu first, then the lock of wal.Tail.
	readMu sync.Mutex
	engine *Engine
	file   *databaseFile
	set    *followerSet
	// pool supplies the connection that reads the changed pages. It is nil once the database or the Follower is closed.
	pool *sql.DB
	conn *sql.Conn
	// These fields are set when the database closes. closedFingerprint holds the file's inode, size and modification time, to detect
	// later changes. lastPages holds the changed pages that were not read yet. lastSize is the file's size in pages.
	closedFingerprint string
	lastPages         map[uint32][]byte
	lastSize          uint32
	// err is set if ReadChanges can no longer use this Follower: it is closed, has lost changes, or could not connect to its database.
	err error
}

// Continue resumes the tracking of changed pages after the module has restarted. e is the module's new engine, and the previous one must be
// closed. Changed pages from before the restart can still be read. If the file was modified while it was closed, all pages count as
// changed. After an error the Follower can only be closed.
func (f *Follower) Continue(ctx context.Context, e *Engine) error {
	f.storeWaiting.Store(true)
	f.readMu.Lock()
	closedFingerprint, followerClosed := f.closedFingerprint, errors.Is(f.err, errFollowerClosed)
	f.readMu.Unlock()
	if closedFingerprint == "" || followerClosed || e.file.module != f.module {
		return fmt.Errorf("follow the storage of %s: the follower does not belong to the module's previous run", e.file.module)
	}
	return f.attach(ctx, e, closedFingerprint)
}

// attach starts to track the changed pages of the started engine e. closedFingerprint describes the file as it was when it was last
// closed. If the file has been modified since, all pages count as changed.
func (f *Follower) attach(ctx context.Context, e *Engine, closedFingerprint string) error {
	if !e.parts.Gate.InFlight.Begin() {
		return e.parts.Gate.NotOpenError()
	}
	defer e.parts.Gate.InFlight.End()
	f.readMu.Lock()
	defer f.readMu.Unlock()
	f.engine = e
	f.file = e.file
	f.set = &e.followers
	f.closedFingerprint, f.lastPages, f.err = "", nil, nil
	f.storeWaiting.Store(false)
	if err := f.start(ctx, closedFingerprint); err != nil {
		f.err = fmt.Errorf("follow the storage of %s: %w", e.file.module, errors.Join(e.TranslateError(err), f.disconnect()))
	}
	return f.err
}

// start opens a read connection, and registers f to receive the page numbers of each commit. The caller holds readMu, and must call
// disconnect after an error.
func (f *Follower) start(ctx context.Context, closedFingerprint string) (err error) {
	if f.pool, err = sqlitefile.OpenPool(sqlitefile.ReaderDSN(f.file.path, followerCacheSize), 1); err != nil {
		return err
	}
	if f.conn, err = f.pool.Conn(ctx); err != nil {
		return err
	}
	var pageSize int
	if err := f.conn.QueryRowContext(ctx, "SELECT page_size FROM pragma_page_size").Scan(&pageSize); err != nil {
		return err
	}
	if err := f.set.tail.LockContext(ctx); err != nil {
		return err
	}
	defer f.set.tail.Unlock()
	if f.pageSize == 0 {
		// Size the set of changed pages for the database file. The write-ahead log may hold pages beyond the file's end, which
		// f.set.add adds below.
		f.pageSize = pageSize
		f.changed.Init(uint32(sqlitefile.FileSize(f.file.path) / int64(pageSize)))
	} else if f.pageSize != pageSize {
		return fmt.Errorf("the page size is %d bytes, but was %d", pageSize, f.pageSize)
	}
	if err := f.set.add(f); err != nil {
		return err
	}
	if closedFingerprint != fileFingerprint(f.file.path) || closedFingerprint == unknownFingerprint {
		f.changed.MarkAllPagesChanged()
	}
	return nil
}

// unknownFingerprint stands for the fingerprint of a file that cannot be examined. Such a file always counts as changed.
const unknownFingerprint = "unknown"

// fileFingerprint returns a fingerprint of a file: its inode, size and modification time. It changes whenever the file is written to or
// replaced.
func fileFingerprint(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return unknownFingerprint
	}
	inode, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return unknownFingerprint
	}
	return fmt.Sprintf("%d-%d-%d", inode.Ino, info.Size(), info.ModTime().UnixNano())
}

// Pending returns the size in bytes of the changed pages that are not read yet, and the time of the oldest such change. The time is
// zero if the only writes were health checks.
func (f *Follower) Pending() (bytes int64, since time.Time) {
	count, since := f.changed.UnreadPages()
	if count == 0 {
		return 0, time.Time{}
	}
	return int64(count) * int64(f.pageSize), since
}

// Close stops the tracking of changed pages. It may be called before or after the database is closed.
func (f *Follower) Close() error {
	f.readMu.Lock()
	defer f.readMu.Unlock()
	f.lastPages, f.err = nil, errFollowerClosed
	return f.disconnect()
}

// disconnect stops the recording of changed pages, and closes the follower's connection. The caller holds readMu.
func (f *Follower) disconnect() (err error) {
	f.set.remove(f)
	if f.conn != nil {
		err = f.conn.Close()
	}
	if f.pool != nil {
		err = errors.Join(err, f.pool.Close())
	}
	f.conn, f.pool = nil, nil
	return err
}

// beginRead begins a read transaction, and returns the size of the file in pages.
func (f *Follower) beginRead(ctx context.Context) (pageCount uint32, err error) {
	if _, err := f.conn.ExecContext(ctx, "BEGIN"); err != nil {
		return 0, err
	}
	err = f.conn.QueryRowContext(ctx, "PRAGMA page_count").Scan(&pageCount)
	return pageCount, err
}

func (f *Follower) endRead(ctx context.Context) {
	_, _ = f.conn.ExecContext(ctx, "ROLLBACK") // fails harmlessly if no transaction has begun
}

// readPages reads the database pages with the given numbers, and passes each page to the callback. A page's bytes are valid until the
// callback returns.
func (f *Follower) readPages(ctx context.Context, numbers []uint32, each func(number uint32, page []byte) error) error {
	if f.conn == nil {
		for _, n := range numbers {
			if err := each(n, f.lastPages[n]); err != nil {
				return err
			}
		}
		return nil
	}
	list := []byte{'['}
	for _, n := range numbers {
		list = append(strconv.AppendUint(list, uint64(n), 10), ',')
	}
	list[len(list)-1] = ']'
	rows, err := f.conn.QueryContext(ctx, "SELECT data FROM json_each(?) AS wanted CROSS JOIN sqlite_dbpage ON pgno = wanted.value", string(list))
	if err != nil {
		return f.file.translateError(err)
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	var page sql.RawBytes
	for _, n := range numbers {
		if !rows.Next() {
			return fmt.Errorf("page %d of module %s cannot be read: %w", n, f.module, errors.Join(f.file.translateError(rows.Err()), sql.ErrNoRows))
		}
		if err := rows.Scan(&page); err != nil {
			return err
		}
		if err := each(n, page); err != nil {
			return err
		}
	}
	return nil
}

// saveUnreadPagesAndDisconnect is called when the database closes. It copies the changed pages that were not read yet into memory, and
// closes the follower's connection. The caller holds readMu.
func (f *Follower) saveUnreadPagesAndDisconnect(ctx context.Context) {
	f.storeWaiting.Store(false)
	if f.conn == nil {
		return
	}
	if err := errors.Join(f.loadUnreadPages(ctx), f.disconnect()); err != nil {
		f.lastPages, f.err = nil, fmt.Errorf("%w: module %s: %w", ErrChangesLost, f.module, err)
	}
}

func (f *Follower) loadUnreadPages(ctx context.Context) (err error) {
	if bytes, _ := f.Pending(); bytes > maxBytesKeptAtClose {
		return fmt.Errorf("the unread pages take %d MiB, and at most %d MiB are kept", bytes>>20, maxBytesKeptAtClose>>20)
	}
	if err := f.engine.syncer.awaitSync(ctx); err != nil {
		return err
	}
	defer f.endRead(ctx)
	if f.lastSize, err = f.beginRead(ctx); err != nil {
		return err
	}
	numbers, _, _ := f.changed.TakeChangedPages(f.lastSize, 0)
	defer f.changed.FinishReadingPages(false)
	f.lastPages = make(map[uint32][]byte, len(numbers))
	for chunk := range slices.Chunk(numbers, pagesPerQuery) {
		if err := f.readPages(ctx, chunk, func(n uint32, page []byte) error { f.lastPages[n] = slices.Clone(page); return nil }); err != nil {
			return err
		}
	}
	return nil
}

// followerSet lists the trackers of changed pages (Follower) that are attached to one open SQLite file.
type followerSet struct {
	tail *wal.Tail
	// followers is guarded by the lock of the field tail. Holding that lock also blocks commits.
	followers []*Follower
}

// add registers f, so that f learns which pages each commit changes. The caller holds s.tail.Lock.
func (s *followerSet) add(f *Follower) error {
	if err := s.tail.AddPageSet(&f.changed, sqlitefile.JournalPath(f.file.path), f.pageSize); err != nil {
		return err
	}
	s.followers = append(s.followers, f)
	return nil
}

func (s *followerSet) remove(f *Follower) {
	s.tail.Lock()
	defer s.tail.Unlock()
	s.followers = slices.DeleteFunc(s.followers, func(other *Follower) bool { return other == f })
	s.tail.RemovePageSet(&f.changed)
}

// detachForClose keeps the changed pages readable after the database has closed. It is called after the last transaction. Each
// Follower first copies its unread pages into memory. detachForClose then runs checkpoint, and gives each Follower the fingerprint
// of the final file.
func (s *followerSet) detachForClose(ctx context.Context, checkpoint func(context.Context)) {
	s.tail.Lock()
	s.tail.ReadFinalCommits()
	followers := slices.Clone(s.followers)
	s.tail.Unlock()
	for _, f := range followers {
		f.storeWaiting.Store(true)
	}
	for _, f := range followers {
		f.readMu.Lock()
		defer f.readMu.Unlock()
		f.saveUnreadPagesAndDisconnect(context.WithoutCancel(ctx))
	}
	checkpoint(ctx)
	for _, f := range followers {
		f.closedFingerprint = fileFingerprint(f.file.path)
	}
}

// Changes holds the changed pages of one file, as they were at one instant. The pages can be read until ReadChanges returns.
type Changes struct {
	// At is the time of the snapshot from which the pages were read. Since is the time of the oldest change among them. Since is zero
	// if only health checks have written.
	At, Since time.Time
	// PageSize is the size of a database page in bytes. Pages is the size of the file in pages. Count is the number of changed pages
	// that Each yields.
	PageSize int
	Pages    uint32
	Count    int
	// Closed is a token that lets moduledb.DB.Follow resume from here after a restart. It is set only if the database is closed and these
	// are its last changed pages.
	Closed string

	each func(func(number uint32, page []byte) error) error
}

// Each calls fn for each page, in ascending order. A page is valid until fn returns. SQLite's lock page, which has no content, is left out.
func (c Changes) Each(fn func(pageNumber uint32, page []byte) error) error { return c.each(fn) }

const (
	// lockPageOffset is the byte offset of the page that SQLite uses only for locks.
	lockPageOffset = 1 << 30
	// initialCommitWait is how long ReadChanges at first waits for one database's commit, while it blocks the commits of the others.
	// After that time it unblocks them, and tries again with twice the limit. The limit must grow, because busy databases on a slow
	// disk might otherwise never all be blocked at once.
	initialCommitWait = 20 * time.Millisecond
)

// ReadChanges reads the changed pages of several SQLite databases, all as of one instant. It passes them to the callback read, as one
// [Changes] for each follower, in the same order. If the callback fails, the pages still count as changed. If maxBytes is above 0,
// each follower yields at most that many bytes, or one page if that is more. The next call continues after them.
//
// The callback must not wait for the network. While it runs, the write-ahead logs grow and the databases cannot close.
//
// Errors: ErrChangesLost; Unavailable if a database closes or restarts during a large read; ErrCorrupt; the error of a failed sync; and
// the errors of read and ctx.
func ReadChanges(ctx context.Context, followers []*Follower, maxBytes int64, read func([]Changes) error) (err error) {
	sorted := slices.SortedFunc(slices.Values(followers), func(a, b *Follower) int { return cmp.Compare(a.module, b.module) })
	r := changedPagesReader{followers: followers, limit: maxBytes}
	for _, f := range sorted {
		f.readMu.Lock()
		defer f.readMu.Unlock()
		if f.err != nil {
			return f.err
		}
		if f.conn != nil {
			r.open = append(r.open, f)
			f.file.openSnapshots.Add(1)
			defer f.file.openSnapshots.Add(-1)
		}
	}
	defer r.endSnapshots(ctx)
	if err := r.beginSnapshots(ctx); err != nil {
		return err
	}
	if err = r.awaitSyncs(ctx); err == nil {
		err = read(r.changes)
	}
	for _, f := range followers {
		f.changed.FinishReadingPages(err == nil)
	}
	return err
}

// changedPagesReader reads the changed pages of several SQLite databases as of one instant. It lives for one call of ReadChanges.
type changedPagesReader struct {
	followers []*Follower
	// open lists the followers whose database is still open. For a closed database, the changed pages come from a copy in memory.
	open    []*Follower
	limit   int64
	changes []Changes
}

// beginSnapshots starts a read transaction in every open database at the same instant. It also collects the numbers of the pages that
// have changed up to that instant.
func (r *changedPagesReader) beginSnapshots(ctx context.Context) error {
	for {
		if err := r.blockCommits(ctx); err != nil {
			return err
		}
		stale, err := r.takeChangedPages(ctx)
		for _, f := range r.open {
			f.set.tail.Unlock()
		}
		if stale == nil || err != nil {
			return err
		}
		// Another program has committed to the SQLite file, so it is unknown which pages have changed. Only this process's writer can
		// find that out reliably, at the start of a transaction. So run an empty write, and try again.
		r.endSnapshots(ctx)
		if err := stale.engine.writeOwnTables(write.MarkFreeing(writeflag.Upkeep.Set(ctx)), func(context.Context, sqlconn.DBTX) error { return nil }); err != nil {
			return err
		}
	}
}

// awaitSyncs waits until the commits in the snapshots are on disk, so that a copy never holds a commit that its database can still lose.
func (r *changedPagesReader) awaitSyncs(ctx context.Context) error {
	for _, f := range r.open {
		if err := f.engine.syncer.awaitSync(ctx); err != nil {
			return err
		}
	}
	return nil
}

// blockCommits takes the commit lock of every open database, so that all can be read at one instant. It waits only for running
// commits, not for whole transactions. If a commit is slow, it unlocks the other databases and starts again.
func (r *changedPagesReader) blockCommits(ctx context.Context) error {
	for held, timeout := 0, initialCommitWait; held < len(r.open); {
		waitCtx, cancel := ctx, func() {}
		if held > 0 {
			waitCtx, cancel = context.WithTimeout(ctx, timeout)
		}
		err := r.open[held].set.tail.LockContext(waitCtx)
		cancel()
		if err == nil {
			held++
			continue
		}
		for _, f := range r.open[:held] {
			f.set.tail.Unlock()
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		r.open[0], r.open[held], held = r.open[held], r.open[0], 0 // wait for the slow store first
		timeout *= 2
	}
	return nil
}

// takeChangedPages begins a read transaction in each database, and moves the numbers of the changed pages to r.changes. It cannot do
// so if another program has written to one of the files. It then moves nothing, and returns the Follower of that file.
func (r *changedPagesReader) takeChangedPages(ctx context.Context) (stale *Follower, err error) {
	noCancel := context.WithoutCancel(ctx) // a cancellable context costs a goroutine for each statement
	sizes := make([]uint32, len(r.followers))
	for i, f := range r.followers {
		if sizes[i] = f.lastSize; f.conn == nil {
			continue
		}
		if sizes[i], err = f.beginRead(noCancel); err != nil {
			return nil, f.file.translateError(err)
		}
		if f.set.tail.HasUnreadCommit() {
			return f, nil
		}
	}
	at := time.Now().UTC()
	for i, f := range r.followers {
		r.changes = append(r.changes, r.takeFollowerChanges(ctx, f, at, sizes[i]))
	}
	return nil, nil
}

// takeFollowerChanges returns up to r.limit bytes of the changed pages that f tracks, and removes them from f. at is the time of the snapshot,
// and pageCount is the file's size in pages at that time.
func (r *changedPagesReader) takeFollowerChanges(ctx context.Context, f *Follower, at time.Time, pageCount uint32) Changes {
	limit := 0
	if r.limit > 0 {
		limit = int(max(r.limit/int64(f.pageSize), 1))
	}
	numbers, since, left := f.changed.TakeChangedPages(pageCount, limit)
	c := Changes{At: at, Since: since, PageSize: f.pageSize, Pages: pageCount}
	if i, found := slices.BinarySearch(numbers, uint32(lockPageOffset/f.pageSize+1)); found {
		numbers = slices.Concat(numbers[:i], numbers[i+1:])
	}
	if c.Count = len(numbers); left == 0 {
		c.Closed = f.closedFingerprint
	}
	c.each = func(fn func(uint32, []byte) error) error {
		for chunk := range slices.Chunk(numbers, pagesPerQuery) {
			if err := errors.Join(ctx.Err(), r.abortIfDelayingClose(len(numbers)*f.pageSize)); err != nil {
				return err
			}
			if err := f.readPages(context.WithoutCancel(ctx), chunk, fn); err != nil {
				return err
			}
		}
		return nil
	}
	return c
}

// abortIfDelayingClose keeps a large read of changed pages from delaying a shutdown or restart. bytes is the size of the read. If that
// is large and a database is waiting to close or restart, the method returns an error.
func (r *changedPagesReader) abortIfDelayingClose(bytes int) error {
	for _, f := range r.followers {
		if bytes > maxBytesKeptAtClose/4 && f.storeWaiting.Load() {
			return f.engine.parts.Gate.NotOpenError()
		}
	}
	return nil
}

func (r *changedPagesReader) endSnapshots(ctx context.Context) {
	for _, f := range r.open {
		f.endRead(context.WithoutCancel(ctx))
	}
}
