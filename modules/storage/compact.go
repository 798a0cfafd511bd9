package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"

	"holon/modules/storage/internal/sqlitefile"
)

// Compacted is what Compact has done to a file, which had Before bytes with its journal and has After now.
type Compacted struct {
	Module string `json:"module"`
	Before int64  `json:"before_bytes"`
	After  int64  `json:"after_bytes"`
}

// Compact writes the file of a module anew, without what is free in it, and has it give space back by itself from then
// on, which files of early releases do not. Meanwhile the disk needs room for two copies of what the module has. A crash
// leaves the file as it was.
//
// Errors: *LockedError when a node has the module open, *UnfinishedRestoreError, *ForeignError, *CorruptError,
// StorageFull, ctx's, and those of the file system.
func Compact(ctx context.Context, dataDir, module string) (c Compacted, err error) {
	_, e := unopened(dataDir, module)
	f := e.file
	defer func() {
		if err = errors.Join(err, e.release()); err != nil {
			err = fmt.Errorf("compact the storage of %s: %w", module, f.explain(err))
		}
	}()
	if _, err := os.Stat(f.path); err != nil {
		return c, err
	}
	if err := e.claim(); err != nil {
		return c, err
	}
	if err := errors.Join(f.checkRestored(), f.checkWhole(ctx)); err != nil {
		return c, err
	}
	c = Compacted{Module: module, Before: sqlitefile.Size(f.path) + sqlitefile.Size(sqlitefile.JournalPath(f.path))}
	if err := f.spill(ctx); err != nil {
		return c, err
	}
	if e.write, err = sqlitefile.OpenPool(sqlitefile.WriterDSN(f.path), 1); err != nil {
		return c, err
	}
	for _, statement := range []string{"PRAGMA auto_vacuum = INCREMENTAL", "VACUUM", "PRAGMA wal_checkpoint(TRUNCATE)"} {
		if _, err := e.write.ExecContext(ctx, statement); err != nil {
			return c, fmt.Errorf("%s: %w", statement, err)
		}
	}
	c.After = sqlitefile.Size(f.path)
	return c, nil
}

// checkWhole refuses a file that is damaged or belongs to another store: rewriting it would hide that.
func (f *sqliteFile) checkWhole(ctx context.Context) error {
	return f.peek(ctx, func(ctx context.Context, db *sql.DB) error { return sqlitefile.FindDamage(ctx, db, "integrity_check") })
}
