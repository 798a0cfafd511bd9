package storage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"
)

// CutStopped is TakeCut for modules of a data dir that no node has open. It holds their locks while use runs, so no node can start
// with them meanwhile, and closes the cut afterwards. What a killed node had committed is in the cut. The databases that use gets
// tell where the files are, and cannot be read or written.
//
// Errors: *LockedError when a node has a module open, *UnfinishedRestoreError, *ForeignError, *OtherStoreError, *CorruptError,
// use's, ctx's, and those of the file system.
func CutStopped(ctx context.Context, dataDir string, modules []string, use func([]*DB, *Cut) error) (err error) {
	c := &Cut{}
	defer func() {
		err = errors.Join(err, c.Close(ctx))
		for _, d := range c.dbs {
			err = errors.Join(err, d.release())
		}
	}()
	for _, module := range slices.Compact(slices.Sorted(slices.Values(modules))) {
		d := unopened(dataDir, module)
		if d.lock, err = Acquire(LockFile(dataDir, module), ThisProcess("")); err != nil {
			return err
		}
		c.dbs = append(c.dbs, d)
	}
	c.At = time.Now().UTC()
	for _, d := range c.dbs {
		if err := d.checkStopped(ctx); err != nil {
			return d.explain(err)
		}
		d.gate.unlock()
		s, err := d.connect(ctx)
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

func unopened(dataDir, module string) *DB {
	return &DB{module: module, dir: dataDir, path: fileIn(dataDir, module), log: slog.New(slog.DiscardHandler)}
}

// checkStopped refuses a file that a node would refuse at its start, whatever the node's release.
func (d *DB) checkStopped(ctx context.Context) error {
	if err := d.checkRestored(); err != nil {
		return err
	}
	if err := d.peek(ctx, func(context.Context, DBTX) error { return nil }); err != nil {
		return err
	}
	return d.checkUnclean(ctx, sizeOf(d.path))
}

// Peek runs fn on the file of a module in a data dir, with all that was committed to it. A node may have the file open, or may have
// been killed. fn cannot write.
//
// Errors: fs.ErrNotExist when the module has no file there, *ForeignError, *OtherStoreError, *CorruptError, fn's and ctx's.
func Peek(ctx context.Context, dataDir, module string, fn func(context.Context, DBTX) error) error {
	return unopened(dataDir, module).peek(ctx, fn)
}

func (d *DB) peek(ctx context.Context, fn func(context.Context, DBTX) error) (err error) {
	if _, err := os.Stat(d.path); err != nil {
		return fmt.Errorf("look at database file: %w", err)
	}
	known, err := d.recall()
	if err != nil {
		return err
	}
	pool, err := d.openToLook()
	if err != nil {
		return err
	}
	defer func() { err = corrupt(d.module, d.path, errors.Join(err, pool.Close())) }()
	id, err := readIdentity(ctx, pool, d.path, d.module)
	if err == nil {
		err = d.recognise(known, id)
	}
	switch {
	case err != nil:
		return err
	case id == nil:
		return &ForeignError{Path: d.path, Module: d.module}
	}
	return fn(ctx, pool)
}
