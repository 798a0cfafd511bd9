package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/sqlite/wal"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/db/write"
)

// errTransactionLost is the error of a write that was lost because SQLite rolled back the whole transaction, which the write shared
// with others.
var errTransactionLost = errors.New("the database rolled back the whole transaction")

// syncMode says when a transaction's commit reaches the disk. Its value is the setting of PRAGMA synchronous.
type syncMode string

const (
	// syncInCommit makes SQLite sync before the commit becomes visible.
	syncInCommit syncMode = "FULL"
	// syncAfterCommit leaves the sync to the syncer.
	syncAfterCommit syncMode = "NORMAL"
)

// transaction begins and ends transactions and savepoints on the write connection, with statements that are prepared once.
//
// It also guards against a surprise of SQLite. SQLite may roll back a whole transaction in the middle of a statement, for example on a
// full disk, out of memory or after an I/O error. Each further statement would then silently commit by itself, and a savepoint would
// begin a new transaction.
//
// So this type relies on SQLite's hooks instead of error codes. The rollback hook reports every rollback. The commit hook allows only
// commits by the method commit, so a write function cannot commit either.
type transaction struct {
	conn      *sqlconn.Pinned
	file      *databaseFile
	ownership *engine.OwnershipCheck
	syncer    *syncer
	// syncMode is the current setting of conn, or empty if that is unknown.
	syncMode syncMode

	beginStmt, commitStmt, rollbackStmt, savepointStmt, releaseStmt, undoStmt *sql.Stmt

	tail       *wal.Tail
	runTwice   bool // see moduledb.Params.Twice
	rolledBack bool // set by the rollback hook, cleared by begin
	committing bool // set while the commit hook must allow the commit
}

// hookRegistry is the part of the driver's connection that registers hooks.
type hookRegistry interface {
	RegisterCommitHook(sqlite.CommitHookFn)
	RegisterRollbackHook(sqlite.RollbackHookFn)
}

// prepare prepares the statements and registers the hooks.
func (t *transaction) prepare(ctx context.Context) error {
	for text, stmt := range map[string]**sql.Stmt{
		"BEGIN IMMEDIATE":    &t.beginStmt,
		"COMMIT":             &t.commitStmt,
		"ROLLBACK":           &t.rollbackStmt,
		"SAVEPOINT member":   &t.savepointStmt,
		"RELEASE member":     &t.releaseStmt,
		"ROLLBACK TO member": &t.undoStmt,
	} {
		var err error
		if *stmt, err = t.conn.PrepareContext(ctx, text); err != nil {
			return fmt.Errorf("prepare %s: %w", text, err)
		}
	}
	return t.conn.Raw(func(driver any) error {
		h, ok := driver.(hookRegistry)
		if !ok {
			return fmt.Errorf("the driver's connection %T has no hooks", driver)
		}
		h.RegisterRollbackHook(func() { t.rolledBack = true })
		h.RegisterCommitHook(func() int32 {
			if t.committing {
				return 0
			}
			return 1 // turns the commit into a rollback
		})
		return nil
	})
}

// beginIfWritable begins a transaction, unless the file is unusable or another node has taken over the module.
func (t *transaction) beginIfWritable(ctx context.Context, mode syncMode) error {
	if err := t.file.corruption.Load(); err != nil {
		return *err
	}
	if err := t.ownership.Run(ctx); err != nil {
		return err
	}
	err := t.begin(ctx, mode)
	if sqlitefile.PrimaryResultCode(err) == codes.SQLITE_BUSY {
		return store.UnavailableError("storage_busy", 1, err, "the storage of module %s is held by another program", t.file.module)
	}
	return err
}

// begin begins a transaction. If an earlier rollback has failed and left a transaction open, begin rolls that back first.
func (t *transaction) begin(ctx context.Context, mode syncMode) error {
	err := t.beginInMode(ctx, mode)
	if err != nil {
		if _, rollbackErr := t.rollbackStmt.ExecContext(ctx); rollbackErr == nil {
			err = t.beginInMode(ctx, mode)
		}
	}
	t.rolledBack = false
	if err == nil {
		t.tail.TransactionBegan()
	}
	return err
}

// beginInMode sets the mode, which SQLite allows only outside a transaction, and then begins a transaction.
func (t *transaction) beginInMode(ctx context.Context, mode syncMode) error {
	if mode != t.syncMode {
		t.syncMode = ""
		if _, err := t.conn.ExecContext(ctx, "PRAGMA synchronous = "+string(mode)); err != nil {
			return err
		}
		t.syncMode = mode
	}
	_, err := t.beginStmt.ExecContext(ctx)
	return err
}

// runWrite runs one write function in the open transaction. It sets a savepoint first, and rolls back to it if the function fails.
// noSavepoint skips both steps. writeErr is the function's own error, and fatal is set if the whole transaction cannot continue.
func (t *transaction) runWrite(ctx context.Context, r *write.Request, noSavepoint bool) (writeErr, fatal error) {
	t.tail.Writes++
	twice := t.mustRunTwice(r)
	noSavepoint = noSavepoint && !twice
	if !noSavepoint {
		if _, err := t.savepointStmt.ExecContext(ctx); err != nil {
			return nil, transactionLostError(err)
		}
	}
	if twice {
		writeErr = r.RunTrial(r.RunAndFlushTallies)
	} else {
		writeErr = r.RunAndFlushTallies()
	}
	if writeErr == nil && twice && !t.rolledBack {
		if _, err := t.undoStmt.ExecContext(ctx); err != nil {
			return writeErr, transactionLostError(err)
		}
		r.ResetForRun(r.Ctx)
		writeErr = r.RunAndFlushTallies()
	}
	switch {
	case t.rolledBack:
		return writeErr, transactionLostError(writeErr)
	case noSavepoint:
		return writeErr, nil
	case writeErr != nil:
		if _, err := t.undoStmt.ExecContext(ctx); err != nil {
			return writeErr, transactionLostError(err)
		}
	}
	if _, err := t.releaseStmt.ExecContext(ctx); err != nil {
		return writeErr, transactionLostError(err)
	}
	return writeErr, nil
}

// mustRunTwice reports whether a write function must be rolled back and run again, to expose its side effects.
func (t *transaction) mustRunTwice(r *write.Request) bool {
	if r.RunsTwice {
		return true
	}
	return t.runTwice && !r.RunsOnlyOnce()
}

// commit commits the transaction. If that fails, it rolls back and returns the error, so that no transaction stays open.
func (t *transaction) commit(ctx context.Context) error {
	return t.tail.EndTransaction(func() error {
		if t.syncMode == syncAfterCommit {
			t.syncer.beforeCommit()
			defer t.syncer.afterCommit()
		}
		t.committing = true
		_, err := t.commitStmt.ExecContext(ctx)
		t.committing = false
		if err != nil {
			t.rollbackIfActive(ctx)
			return fmt.Errorf("commit: %w", err)
		}
		return nil
	})
}

// rollback rolls back the transaction if it is still open. It ignores a failure, because the method begin retries the rollback before
// the next transaction.
func (t *transaction) rollback(ctx context.Context) {
	_ = t.tail.EndTransaction(func() error { t.rollbackIfActive(ctx); return nil })
}

func (t *transaction) rollbackIfActive(ctx context.Context) {
	if !t.rolledBack {
		_, _ = t.rollbackStmt.ExecContext(ctx)
	}
}

// transactionLostError returns the error for writes that were rolled back because another write in their transaction failed with err.
// It keeps only the SQLite error from err, because the rest concerns only the failed write.
func transactionLostError(err error) error {
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		return fmt.Errorf("%w: %w", errTransactionLost, e)
	}
	return errTransactionLost
}
