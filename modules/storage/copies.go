package storage

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"holon/modules/runtime/db/sqlite"
)

// Follower tracks which pages of a module's SQLite file have changed since [ReadChanges] last read them. holon uses it for the
// continuous backup, and to move a module to another node. It needs one bit for each page, no matter how long the pages stay unread.
type Follower struct{ pages *sqlite.Follower }

// Continue resumes the tracking of changed pages after the module has restarted. d is the module's new DB, and the previous DB must be
// closed. Changed pages from before the restart can still be read. If the file was modified while it was closed, all pages count as
// changed. After an error the Follower can only be closed.
func (f *Follower) Continue(ctx context.Context, d *DB) error {
	if d.sqlite == nil {
		return noFileToFollowError(d.module)
	}
	return f.pages.Continue(ctx, d.sqlite)
}

// Pending returns the size in bytes of the changed pages that are not read yet, and the time of the oldest such change. The time is
// zero if the only writes were health checks.
func (f *Follower) Pending() (bytes int64, since time.Time) { return f.pages.Pending() }

// Close stops the tracking of changed pages. It may be called before or after the database is closed.
func (f *Follower) Close() error { return f.pages.Close() }

func noFileToFollowError(module string) error {
	return fmt.Errorf("module %s has no file to follow: a database server keeps its data", module)
}

// ReadChanges reads the changed pages of several SQLite databases, all as of one instant. It passes them to the callback read, as one
// [Changes] for each follower, in the same order. If the callback fails, the pages still count as changed. If maxBytes is above 0,
// each follower yields at most that many bytes, or one page if that is more. The next call continues after them.
//
// The callback must not wait for the network. While it runs, the write-ahead logs grow and the databases cannot close.
//
// Errors: ErrChangesLost; Unavailable if a database closes or restarts during a large read; ErrCorrupt; and the errors of read and
// ctx.
func ReadChanges(ctx context.Context, followers []*Follower, maxBytes int64, read func([]Changes) error) (err error) {
	pages := make([]*sqlite.Follower, len(followers))
	for i, f := range followers {
		pages[i] = f.pages
	}
	return sqlite.ReadChanges(ctx, pages, maxBytes, read)
}

// Changes holds the changed pages of one file, as they were at one instant. The pages can be read until ReadChanges returns.
//
// Its fields are At, Since, PageSize, Pages, Count and Closed. Its method Each yields the pages.
type Changes = sqlite.Changes

// TakeCut takes snapshots of several SQLite databases at one instant. It pauses all their writers, begins a read transaction in each
// database, and resumes the writers. The caller must close the Cut, and may close each Snapshot earlier. A database's journal grows
// for as long as its snapshot is open.
//
// Errors: Unavailable if a database is not open, is being paused by another TakeCut, or does not pause within two seconds; ErrCorrupt;
// and ctx's error.
func TakeCut(ctx context.Context, dbs []*DB) (_ *Cut, err error) {
	var engines []*sqlite.Engine
	for _, d := range slices.SortedFunc(slices.Values(dbs), func(a, b *DB) int { return cmp.Compare(a.module, b.module) }) {
		if d.sqlite == nil {
			return nil, fmt.Errorf("a database server keeps the data of module %s: back it up there, with pg_dump", d.module)
		}
		engines = append(engines, d.sqlite)
	}
	cut, err := sqlite.TakeCut(ctx, engines)
	if err != nil {
		return nil, err
	}
	return newCut(cut), nil
}

// CutStopped takes snapshots of the SQLite files of stopped modules, and passes them to the callback use. The snapshots include
// everything that a killed node had committed. While use runs, CutStopped holds the modules' locks, so that no node can start with
// them. Afterwards it closes the snapshots. The DBs passed to use only identify the files, and cannot be read or written.
//
// Errors: *LockedError if a node has a module open, *UnfinishedRestoreError, *ForeignError, *OtherStoreError, *CorruptError, and
// errors of use, ctx and the file system.
func CutStopped(ctx context.Context, dataDir string, modules []string, use func([]*DB, *Cut) error) (err error) {
	var dbs []*DB
	var engines []*sqlite.Engine
	for _, module := range slices.Compact(slices.Sorted(slices.Values(modules))) {
		d := newDB(Params{Module: module, Dir: dataDir, Log: slog.New(slog.DiscardHandler)})
		dbs = append(dbs, d)
		engines = append(engines, d.sqlite)
	}
	return sqlite.CutStopped(ctx, engines, func(cut *sqlite.Cut) error { return use(dbs, newCut(cut)) })
}

// Cut is a set of snapshots of several SQLite databases, all taken at the same instant. So it is consistent across modules: if it
// contains the effect of a commit in another database, it also contains that commit.
type Cut struct {
	// At is the instant at which all snapshots were taken. Held is an upper bound on how long this blocked the writes of any database.
	At   time.Time
	Held time.Duration
	// Snapshots are in the order of their modules' names.
	Snapshots []*Snapshot

	cut *sqlite.Cut
}

func newCut(cut *sqlite.Cut) *Cut {
	c := &Cut{At: cut.At, Held: cut.Held, cut: cut}
	for _, s := range cut.Snapshots {
		c.Snapshots = append(c.Snapshots, &Snapshot{s})
	}
	return c
}

// Close ends the snapshots that are still open.
func (c *Cut) Close(ctx context.Context) error { return c.cut.Close(ctx) }

// Snapshot is a read-only view of one SQLite database at the instant at which storage.TakeCut took it. It is not safe for concurrent use.
type Snapshot struct{ snapshot *sqlite.Snapshot }

// Module returns the name of the module that owns the database.
func (s *Snapshot) Module() string { return s.snapshot.Module() }

// Dir returns the data dir that holds the database.
func (s *Snapshot) Dir() string { return s.snapshot.Dir() }

// Size returns the size in bytes of a copy of the snapshot.
func (s *Snapshot) Size(ctx context.Context) (bytes int64, err error) { return s.snapshot.Size(ctx) }

// Read runs fn with a connection that sees the snapshot and cannot write.
func (s *Snapshot) Read(ctx context.Context, fn func(context.Context, DBTX) error) error {
	return s.snapshot.Read(ctx, onInternalConn(fn))
}

// Close ends the snapshot, and checkpoints the journal that has grown because of it, even if ctx has ended. Closing twice does
// nothing.
func (s *Snapshot) Close(ctx context.Context) error { return s.snapshot.Close(ctx) }

// Copy writes the snapshot to a new file at path. The file needs no journal, and is on disk when Copy returns. After an error the
// caller must remove the partial file.
//
// After each MiB, Copy calls progress with the bytes copied and the total. progress may be nil. An error from progress ends the copy.
//
// A shutdown must not wait for a copy. So Copy fails with Unavailable if any database from the same storage.TakeCut begins to close. That
// database would otherwise wait until all the snapshots are closed.
func (s *Snapshot) Copy(ctx context.Context, path string, progress func(done, total int64) error) error {
	return s.snapshot.Copy(ctx, path, progress)
}
