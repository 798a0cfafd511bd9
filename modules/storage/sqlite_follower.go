package storage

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

	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/internal/upkeep"
	"holon/modules/storage/internal/wal"
)

const (
	// maxBytesKeptAtClose is how many bytes of unread pages a follower keeps in memory when its store closes.
	maxBytesKeptAtClose = 64 << 20
	// pagesPerQuery is how many pages one query reads.
	pagesPerQuery = 256
	// followerCacheSize is small, because a follower reads each page once.
	followerCacheSize sqlitefile.CacheSize = 512 << 10
)

// ErrChangesLost says that a store was closed before its follower could read or keep its last changes.
var ErrChangesLost = errors.New("the store was closed before its last changes were read")

var errFollowerClosed = errors.New("the follower is closed")

// Follower knows which pages of a module's file have changed since [ReadChanges] read them last. It takes one bit for each page, however
// long nobody reads. It is the kernel's, for backups and moves.
type Follower struct {
	module   string
	pageSize int
	changed  wal.PageSet
	// storeWaiting is set while the store waits for a read to end, to close or to start again.
	storeWaiting atomic.Bool

	// readMu is held during a read, and guards the fields below.
	readMu sync.Mutex
	db     *DB
	file   *sqliteFile
	set    *followerSet
	// internalQueries are the queries with which an empty write is made.
	internalQueries *Queries[DBTX]
	// pool is nil once the store or the follower is closed.
	pool *sql.DB
	conn *sql.Conn
	// closedStamp describes the file of a closed store. last has its unread pages, lastSize its size in pages, and lost why they are missing.
	closedStamp string
	lastPages   map[uint32][]byte
	lastSize    uint32
	err         error
}

// Continue goes on with the module's next run, after the store of f has closed. What had changed still counts as changed, and so does
// every page unless the file is as it was closed. After an error f can only be closed.
func (f *Follower) Continue(ctx context.Context, d *DB) error {
	f.storeWaiting.Store(true)
	f.readMu.Lock()
	closed, followerClosed := f.closedStamp, errors.Is(f.err, errFollowerClosed)
	f.readMu.Unlock()
	if closed == "" || followerClosed || d.module != f.module {
		return fmt.Errorf("follow the storage of %s: the follower does not belong to the module's previous run", d.module)
	}
	return f.attach(ctx, d, closed)
}

func (f *Follower) attach(ctx context.Context, d *DB, closed string) error {
	e, ok := d.engine.(*sqliteEngine)
	if !ok {
		return fmt.Errorf("module %s has no file to follow: a database server keeps its data", d.module)
	}
	if !d.inFlight.Begin() {
		return d.notOpenError()
	}
	defer d.inFlight.End()
	f.readMu.Lock()
	defer f.readMu.Unlock()
	f.db, f.file, f.set, f.internalQueries = d, e.file, &e.followers, e.internalQueries
	f.closedStamp, f.lastPages, f.err = "", nil, nil
	f.storeWaiting.Store(false)
	if err := f.start(ctx, closed); err != nil {
		f.err = fmt.Errorf("follow the storage of %s: %w", d.module, errors.Join(e.translateError(err), f.disconnect()))
	}
	return f.err
}

func (f *Follower) start(ctx context.Context, closed string) (err error) {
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
		// The pages of the file itself are the known ones. Those beyond it are in the journal.
		f.pageSize = pageSize
		f.changed.Init(uint32(sqlitefile.Size(f.file.path) / int64(pageSize)))
	} else if f.pageSize != pageSize {
		return fmt.Errorf("the page size is %d bytes, but was %d", pageSize, f.pageSize)
	}
	if err := f.set.add(f); err != nil {
		return err
	}
	if closed != fileStamp(f.file.path) || closed == unknownStamp {
		f.changed.AddAll()
	}
	return nil
}

const unknownStamp = "unknown"

// fileStamp changes when a file is written to or replaced.
func fileStamp(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return unknownStamp
	}
	inode, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return unknownStamp
	}
	return fmt.Sprintf("%d-%d-%d", inode.Ino, info.Size(), info.ModTime().UnixNano())
}

// Pending returns how many bytes of pages have changed and are not read yet, and the time of the oldest such change. The time is zero
// while only [DB.Check] has written.
func (f *Follower) Pending() (bytes int64, since time.Time) {
	count, since := f.changed.Pending()
	if count == 0 {
		return 0, time.Time{}
	}
	return int64(count) * int64(f.pageSize), since
}

// Close ends the follower. It may come before or after the Close of its store.
func (f *Follower) Close() error {
	f.readMu.Lock()
	defer f.readMu.Unlock()
	f.lastPages, f.err = nil, errFollowerClosed
	return f.disconnect()
}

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
func (f *Follower) beginRead(ctx context.Context) (pages uint32, err error) {
	if _, err := f.conn.ExecContext(ctx, "BEGIN"); err != nil {
		return 0, err
	}
	err = f.conn.QueryRowContext(ctx, "PRAGMA page_count").Scan(&pages)
	return pages, err
}

func (f *Follower) endRead(ctx context.Context) {
	_, _ = f.conn.ExecContext(ctx, "ROLLBACK") // it fails where none has begun
}

// readPages calls each for these pages. A page is valid until each returns.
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
	defer func() { _ = rows.Close() }() // rows.Err has told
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

// keepLastPages reads the pages that are left when the store closes. The caller holds reading.
func (f *Follower) keepLastPages(ctx context.Context) {
	f.storeWaiting.Store(false)
	if f.conn == nil {
		return
	}
	if err := errors.Join(f.readLastPages(ctx), f.disconnect()); err != nil {
		f.lastPages, f.err = nil, fmt.Errorf("%w: module %s: %w", ErrChangesLost, f.module, err)
	}
}

func (f *Follower) readLastPages(ctx context.Context) (err error) {
	if bytes, _ := f.Pending(); bytes > maxBytesKeptAtClose {
		return fmt.Errorf("the unread pages take %d MiB, and at most %d MiB are kept", bytes>>20, maxBytesKeptAtClose>>20)
	}
	defer f.endRead(ctx)
	if f.lastSize, err = f.beginRead(ctx); err != nil {
		return err
	}
	numbers, _, _ := f.changed.Take(f.lastSize, 0)
	defer f.changed.Finish(false)
	f.lastPages = make(map[uint32][]byte, len(numbers))
	for chunk := range slices.Chunk(numbers, pagesPerQuery) {
		if err := f.readPages(ctx, chunk, func(n uint32, page []byte) error { f.lastPages[n] = slices.Clone(page); return nil }); err != nil {
			return err
		}
	}
	return nil
}

// followerSet is the followers of one open database file.
type followerSet struct {
	tail *wal.Tail
	// followers is guarded by the lock of tail.
	followers []*Follower
}

// add starts to record changed pages for f. The caller holds the lock of the tail.
func (s *followerSet) add(f *Follower) error {
	if err := s.tail.Add(&f.changed, sqlitefile.JournalPath(f.file.path), f.pageSize); err != nil {
		return err
	}
	s.followers = append(s.followers, f)
	return nil
}

func (s *followerSet) remove(f *Follower) {
	s.tail.Lock()
	defer s.tail.Unlock()
	s.followers = slices.DeleteFunc(s.followers, func(other *Follower) bool { return other == f })
	s.tail.Remove(&f.changed)
}

// closeStore is called after the writer's last transaction. It has the followers keep their last pages while checkpoint moves the journal.
func (s *followerSet) closeStore(ctx context.Context, checkpoint func(context.Context)) {
	s.tail.Lock()
	s.tail.End()
	followers := slices.Clone(s.followers)
	s.tail.Unlock()
	for _, f := range followers {
		f.storeWaiting.Store(true)
	}
	for _, f := range followers {
		f.readMu.Lock()
		defer f.readMu.Unlock()
		f.keepLastPages(context.WithoutCancel(ctx))
	}
	checkpoint(ctx)
	for _, f := range followers {
		f.closedStamp = fileStamp(f.file.path)
	}
}

// Changes are the pages of one file that have changed, as they were at one instant. They can be read until ReadChanges returns.
type Changes struct {
	// At is the instant, and Since the time of the oldest change. Since is zero if there is none but those of [DB.Check].
	At, Since time.Time
	// PageSize is in bytes. Pages is the size of the file, and Count how many pages Each gives.
	PageSize int
	Pages    uint32
	Count    int
	// Closed is empty unless the store is closed and no pages follow these. Follow takes it to go on from here.
	Closed string

	each func(func(number uint32, page []byte) error) error
}

// Each calls fn for each page, in ascending order. A page is valid until fn returns. SQLite's lock page, which has no content, is left out.
func (c Changes) Each(fn func(number uint32, page []byte) error) error { return c.each(fn) }

const (
	// lockPageOffset is where the page begins that SQLite uses only for locks.
	lockPageOffset = 1 << 30
	// initialCommitWait is how long the commits of one file wait at first for a commit of another to end. Then they go on, and the instant is tried
	// again with twice the wait: on a slow disk, busy files would never be between commits together.
	initialCommitWait = 20 * time.Millisecond
)

// ReadChanges calls read with the changes of each follower, in their order, all as of one instant. If read returns an error, the pages
// still count as changed. With a limit above 0 each follower gives at most so many bytes, and the next call goes on behind them.
//
// Journals grow and stores cannot close while read runs, so it must not wait for the network.
//
// Errors: ErrChangesLost, Unavailable when a store closes or starts again during a large read, ErrCorrupt, read's and ctx's.
func ReadChanges(ctx context.Context, followers []*Follower, limit int64, read func([]Changes) error) (err error) {
	sorted := slices.SortedFunc(slices.Values(followers), func(a, b *Follower) int { return cmp.Compare(a.module, b.module) })
	r := changesRead{followers: followers, limit: limit}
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
	defer r.end(ctx)
	if err := r.begin(ctx); err != nil {
		return err
	}
	err = read(r.changes)
	for _, f := range followers {
		f.changed.Finish(err == nil)
	}
	return err
}

// changesRead is one call of ReadChanges.
type changesRead struct {
	followers []*Follower
	// open are the followers whose store is open.
	open    []*Follower
	limit   int64
	changes []Changes
}

// begin fixes the instant.
func (r *changesRead) begin(ctx context.Context) error {
	for {
		if err := r.blockCommits(ctx); err != nil {
			return err
		}
		stale, err := r.takePages(ctx)
		for _, f := range r.open {
			f.set.tail.Unlock()
		}
		if stale == nil || err != nil {
			return err
		}
		// Only a transaction of the writer can tell for sure what another program has committed.
		r.end(ctx)
		if err := stale.internalQueries.Write(Freeing(upkeep.Mark(ctx)), func(context.Context, DBTX) error { return nil }); err != nil {
			return err
		}
	}
}

// blockCommits takes the turn of every tail. A transaction that is under way holds up nobody, but a slow commit would.
func (r *changesRead) blockCommits(ctx context.Context) error {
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
		r.open[0], r.open[held], held = r.open[held], r.open[0], 0 // the slow one first
		timeout *= 2
	}
	return nil
}

// takePages begins the transactions and takes the changed pages, unless it returns a file that another program has written to.
func (r *changesRead) takePages(ctx context.Context) (stale *Follower, err error) {
	noCancel := context.WithoutCancel(ctx) // a context that can end costs a goroutine for each statement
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
		r.changes = append(r.changes, r.takeChanges(ctx, f, at, sizes[i]))
	}
	return nil, nil
}

func (r *changesRead) takeChanges(ctx context.Context, f *Follower, at time.Time, pages uint32) Changes {
	limit := 0
	if r.limit > 0 {
		limit = int(max(r.limit/int64(f.pageSize), 1))
	}
	numbers, since, left := f.changed.Take(pages, limit)
	c := Changes{At: at, Since: since, PageSize: f.pageSize, Pages: pages}
	if i, found := slices.BinarySearch(numbers, uint32(lockPageOffset/f.pageSize+1)); found {
		numbers = slices.Concat(numbers[:i], numbers[i+1:])
	}
	if c.Count = len(numbers); left == 0 {
		c.Closed = f.closedStamp
	}
	c.each = func(fn func(uint32, []byte) error) error {
		for chunk := range slices.Chunk(numbers, pagesPerQuery) {
			if err := errors.Join(ctx.Err(), r.abortIfStoreWaits(len(numbers)*f.pageSize)); err != nil {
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

// abortIfStoreWaits ends a read of so many bytes if it is a large one and a store waits for it.
func (r *changesRead) abortIfStoreWaits(bytes int) error {
	for _, f := range r.followers {
		if bytes > maxBytesKeptAtClose/4 && f.storeWaiting.Load() {
			return f.db.notOpenError()
		}
	}
	return nil
}

func (r *changesRead) end(ctx context.Context) {
	for _, f := range r.open {
		f.endRead(context.WithoutCancel(ctx))
	}
}
