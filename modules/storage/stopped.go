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
		f := unopened(dataDir, module)
		if f.lock, err = Acquire(LockFile(dataDir, module), ThisProcess("")); err != nil {
			return err
		}
		files, c.dbs = append(files, f), append(c.dbs, f.db)
	}
	c.At = time.Now().UTC()
	for _, f := range files {
		if err := f.checkStopped(ctx); err != nil {
			return f.explain(err)
		}
		f.db.gate.unlock()
		s, err := f.connect(ctx)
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

func unopened(dataDir, module string) *file {
	f := &file{db: &DB{module: module, dir: dataDir, log: slog.New(slog.DiscardHandler)}, path: fileIn(dataDir, module)}
	f.db.engine = f
	return f
}

// checkStopped refuses a file that a node would refuse at its start, whatever the node's release.
func (f *file) checkStopped(ctx context.Context) error {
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
	return unopened(dataDir, module).peek(ctx, func(ctx context.Context, db *sql.DB) error { return fn(ctx, db) })
}

func (f *file) peek(ctx context.Context, fn func(context.Context, *sql.DB) error) (err error) {
	if _, err := os.Stat(f.path); err != nil {
		return fmt.Errorf("look at database file: %w", err)
	}
	known, err := f.db.recall()
	if err != nil {
		return err
	}
	pool, err := f.openToLook()
	if err != nil {
		return err
	}
	defer func() { err = corrupt(f.db.module, f.path, errors.Join(err, pool.Close())) }()
	id, err := readIdentity(ctx, pool, f.path, f.db.module)
	if err == nil {
		err = f.recognise(known, id)
	}
	switch {
	case err != nil:
		return err
	case id == nil:
		return &ForeignError{Path: f.path, Module: f.db.module}
	}
	return fn(ctx, pool)
}
