package moduledb

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"holon/modules/runtime/db/sqlite"
)

func noFileToFollowError(module string) error {
	return fmt.Errorf("module %s has no file to follow: a database server keeps its data", module)
}

// TakeCut takes snapshots of several SQLite databases at one instant. It pauses all their writers, begins a read transaction in each
// database, and resumes the writers. The caller must close the Cut, and may close each Snapshot earlier. A database's journal grows
// for as long as its snapshot is open.
//
// Errors: Unavailable if a database is not open, is being paused by another TakeCut, or does not pause within two seconds; ErrCorrupt;
// and ctx's error.
func TakeCut(ctx context.Context, dbs []*DB) (*sqlite.Cut, error) {
	var engines []*sqlite.Engine
	for _, d := range slices.SortedFunc(slices.Values(dbs), func(a, b *DB) int { return cmp.Compare(a.module, b.module) }) {
		if d.sqlite == nil {
			return nil, fmt.Errorf("a database server keeps the data of module %s: back it up there, with pg_dump", d.module)
		}
		engines = append(engines, d.sqlite)
	}
	return sqlite.TakeCut(ctx, engines)
}

// CutStopped takes snapshots of the SQLite files of stopped modules, and passes them to the callback use. The snapshots include
// everything that a killed node had committed. While use runs, CutStopped holds the modules' locks, so that no node can start with
// them. Afterwards it closes the snapshots. The DBs passed to use only identify the files, and cannot be read or written.
//
// Errors: *LockedError if a node has a module open, *UnfinishedRestoreError, *ForeignError, *OtherStoreError, *CorruptError, and
// errors of use, ctx and the file system.
func CutStopped(ctx context.Context, dataDir string, modules []string, use func([]*DB, *sqlite.Cut) error) (err error) {
	var dbs []*DB
	var engines []*sqlite.Engine
	for _, module := range slices.Compact(slices.Sorted(slices.Values(modules))) {
		d := newDB(Params{Module: module, Dir: dataDir, Log: slog.New(slog.DiscardHandler)})
		dbs = append(dbs, d)
		engines = append(engines, d.sqlite)
	}
	return sqlite.CutStopped(ctx, engines, func(cut *sqlite.Cut) error { return use(dbs, cut) })
}

// ContinueFollowing resumes the tracking of changed pages after the module has restarted. d is the module's new DB, and the previous DB
// must be closed. Changed pages from before the restart can still be read. If the file was modified while it was closed, all pages count
// as changed. After an error f can only be closed.
func (d *DB) ContinueFollowing(ctx context.Context, f *sqlite.Follower) error {
	if d.sqlite == nil {
		return noFileToFollowError(d.module)
	}
	return f.Continue(ctx, d.sqlite)
}
