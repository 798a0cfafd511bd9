package storage

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"time"

	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/internal/upkeep"
)

// probeEvery is for how long a probe answers for those that follow, so that eager probers cost one sync a second.
const probeEvery = time.Second

// Check reports whether the storage is writable: it commits a time stamp of its own, through the queue and to the
// disk like every write, because nothing less notices a disk that is full, read-only or stuck. It also notices a file
// that was moved away or replaced while open. A good answer holds for a second.
func (d *DB) Check(ctx context.Context) error {
	if !d.inFlight.Begin() {
		return d.notOpen()
	}
	defer d.inFlight.End()
	return d.engine.check(ctx)
}

func (f *file) check(ctx context.Context) error {
	now := time.Now()
	if last := f.probed.Load(); last != nil && now.Sub(*last) < probeEvery {
		return nil
	}
	switch info, err := os.Stat(f.file.path); {
	case err != nil:
		return fmt.Errorf("look at database file: %w", err)
	case !os.SameFile(info, f.opened):
		return errors.New("database file " + f.file.path + " was replaced while open")
	}
	err := f.own.Write(upkeep.Mark(ctx), func(ctx context.Context, q ownQueries) error {
		f.followers.tail.HasProbe = true
		_, err := q.probe.ExecContext(ctx, now.UnixMicro())
		return err
	})
	if err != nil {
		return err
	}
	f.probed.Store(&now)
	return nil
}

// Examine reads all of a module's file that nobody has open and that has no journal, such as a copy, finds what is
// wrong with it, and returns what it holds. It writes nothing and looks at nothing but the file itself.
//
// Errors: *CorruptError, *ForeignError when it is not the module's, ctx's, and those of the file system.
func Examine(ctx context.Context, path, module string) (c Contents, err error) {
	pool, err := sqlitefile.OpenPool(sqlitefile.ImmutableDSN(path), 1)
	if err != nil {
		return Contents{}, err
	}
	defer func() { err = corrupt(module, path, errors.Join(err, pool.Close())) }()
	if err := sqlitefile.FindDamage(ctx, pool, "integrity_check"); err != nil {
		return Contents{}, err
	}
	if err := sqlitefile.FindOrphans(ctx, pool); err != nil {
		return Contents{}, err
	}
	return readContents(ctx, pool, path, module)
}

// View runs fn on a file as Examine takes it; fn cannot write.
func View(ctx context.Context, path, module string, fn func(context.Context, DBTX) error) error {
	pool, err := sqlitefile.OpenPool(sqlitefile.ImmutableDSN(path), 1)
	if err != nil {
		return err
	}
	return corrupt(module, path, errors.Join(fn(ctx, pool), pool.Close()))
}

// Edit runs fn in one transaction on a module's file that nobody has open and that has no journal. It is on disk when
// Edit returns nil; else nothing of fn is.
func Edit(ctx context.Context, path, module string, fn func(context.Context, DBTX) error) (err error) {
	pool, err := sqlitefile.OpenPool(sqlitefile.DSN(path, url.Values{
		"mode": {"rw"}, "_txlock": {"immediate"}, "_synchronous": {"FULL"}, "_foreign_keys": {"1"},
	}), 1)
	if err != nil {
		return err
	}
	defer func() { err = corrupt(module, path, errors.Join(err, pool.Close())) }()
	tx, err := pool.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("begin to change %s: %w", path, err)
	}
	defer func() { _ = tx.Rollback() }() // after a commit there is nothing to roll back
	if err := fn(ctx, tx); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("change %s: %w", path, err)
	}
	return nil
}
