package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"holon/modules/storage/internal/sqlitefile"
)

// CutStopped is TakeCut for modules of a data dir that no node has open. It holds their locks while use runs, so no node can start
// with them meanwhile, and closes the cut afterwards. What a killed node had committed is in the cut. The databases that use gets
// tell where the files are, and cannot be read or written.
//
// Errors: *LockedError when a node has a module open, *UnfinishedRestoreError, *ForeignError, *OtherStoreError, *CorruptError,
// use's, ctx's, and those of the file system.
func CutStopped(ctx context.Context, dataDir string, modules []string, use func([]*DB, *Cut) error) (err error) {
	c := &Cut{}
	var files []*file
	defer func() {
		err = errors.Join(err, c.Close(ctx))
		for _, f := range files {
			err = errors.Join(err, f.release())
		}
	}()
	for _, module := range slices.Compact(slices.Sorted(slices.Values(modules))) {
		d, f := unopened(dataDir, module)
		if err := f.claim(); err != nil {
			return err
		}
		files, c.dbs = append(files, f), append(c.dbs, d)
	}
	c.At = time.Now().UTC()
	for i, f := range files {
		if err := f.file.checkStopped(ctx); err != nil {
			return f.explain(err)
		}
		c.dbs[i].inFlight.Open()
		s, err := newSnapshot(ctx, c.dbs[i])
		if err != nil {
			return err
		}
		s.cut, c.Snapshots = c, append(c.Snapshots, s)
		if err := s.begin(ctx); err != nil {
			return err
		}
	}
	return use(c.dbs, c)
}

// unopened returns a DB for a module's file that is never opened, and its engine.
func unopened(dataDir, module string) (*DB, *file) {
	d := newDB(Params{Module: module, Dir: dataDir, Log: slog.New(slog.DiscardHandler)})
	return d, d.engine.(*file)
}

// checkStopped refuses a file that a node would refuse at its start, whatever the node's release.
func (f *sqliteFile) checkStopped(ctx context.Context) error {
	if err := f.checkRestored(); err != nil {
		return err
	}
	if err := f.peek(ctx, func(context.Context, *sql.DB) error { return nil }); err != nil {
		return err
	}
	return f.checkUnclean(ctx, sqlitefile.Size(f.path))
}

// Peek runs fn on the file of a module in a data dir, with all that was committed to it. A node may have the file open, or may have
// been killed. fn cannot write.
//
// Errors: fs.ErrNotExist when the module has no file there, *ForeignError, *OtherStoreError, *CorruptError, fn's and ctx's.
func Peek(ctx context.Context, dataDir, module string, fn func(context.Context, DBTX) error) error {
	_, e := unopened(dataDir, module)
	return e.file.peek(ctx, func(ctx context.Context, db *sql.DB) error { return fn(ctx, db) })
}

func (f *sqliteFile) peek(ctx context.Context, fn func(context.Context, *sql.DB) error) (err error) {
	if _, err := os.Stat(f.path); err != nil {
		return fmt.Errorf("look at database file: %w", err)
	}
	known, err := readNote(f.dir, f.module)
	if err != nil {
		return err
	}
	pool, err := f.openToLook()
	if err != nil {
		return err
	}
	defer func() { err = corrupt(f.module, f.path, errors.Join(err, pool.Close())) }()
	id, err := readIdentity(ctx, pool, f.path, f.module)
	if err == nil {
		err = f.recognise(known, id)
	}
	switch {
	case err != nil:
		return err
	case id == nil:
		return &ForeignError{Path: f.path, Module: f.module}
	}
	return fn(ctx, pool)
}
