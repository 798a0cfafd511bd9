package storage

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"

	"holon/modules/storage/internal/sqlitefile"
)

// Look runs fn on a module's file in a data dir, with what its journal holds; fn cannot write. The caller holds the module's lock.
func Look(ctx context.Context, dataDir, module string, fn func(context.Context, DBTX) error) error {
	_, e := unopened(dataDir, module)
	f := e.file
	pool, err := f.openToLook()
	if err != nil {
		return err
	}
	return corrupt(module, f.path, errors.Join(fn(ctx, pool), pool.Close()))
}

// Fill has fn write the data of another store to a new file of a module that nobody has open, and gives it that store's id. References
// between rows are not looked at: Examine does so afterwards. The file is on disk when Fill returns nil; else it is of no more use.
func Fill(ctx context.Context, dataDir, module, storeID string, fn func(context.Context, DBTX) error) (err error) {
	path := fileIn(dataDir, module)
	pool, err := sqlitefile.OpenPool(sqlitefile.DSN(path, url.Values{
		"mode": {"rw"}, "_txlock": {"immediate"}, "_foreign_keys": {"0"}, "_journal_mode": {"OFF"}, "_synchronous": {"OFF"},
		"_pragma": {"cache_size(-65536)"}, // of which each index takes a part
	}), 1)
	if err != nil {
		return err
	}
	err = func() error {
		tx, err := pool.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // after a commit there is nothing to roll back
		if err := fn(ctx, tx); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, `UPDATE holon_store SET store_id = $1`, storeID); err != nil {
			return err
		}
		return tx.Commit()
	}()
	if err = errors.Join(err, pool.Close()); err != nil {
		return fmt.Errorf("fill %s: %w", path, err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
