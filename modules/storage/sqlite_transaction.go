package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/internal/wal"
)

// errTransactionLost is the error of a member whose transaction the database gave up.
var errTransactionLost = errors.New("the database rolled back the whole transaction")

// sqliteTransaction is the writer's connection and the statements that frame its work, prepared once.
//
// The database may give up a transaction in the middle of a statement: no room, no memory, an error of the disk. From
// then on it commits every statement by itself, without a word, and a savepoint would begin a transaction of its own.
// So its own hooks are asked instead of its error codes: one says that a rollback happened, the other forbids every
// commit but ours, those a write function might attempt among them.
type sqliteTransaction struct {
	conn      *pinnedConn
	file      *sqliteFile
	ownership *ownershipCheck

	beginStmt, commitStmt, rollbackStmt, savepointStmt, releaseStmt, undoStmt *sql.Stmt

	tail       *wal.Tail
	runTwice   bool // see Params.Twice
	rolledBack bool // a rollback happened since begin
	committing bool // the commit that comes is ours
}

// hookRegistry is the part of the driver's connection that is used here.
type hookRegistry interface {
	RegisterCommitHook(sqlite.CommitHookFn)
	RegisterRollbackHook(sqlite.RollbackHookFn)
}

// prepare prepares the statements and registers the hooks.
func (t *sqliteTransaction) prepare(ctx context.Context) error {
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
			return 1 // roll back instead
		})
		return nil
	})
}

// beginChecked is begin, but fails if the file is damaged or another node has taken over the module.
func (t *sqliteTransaction) beginChecked(ctx context.Context) error {
	if err := t.file.corruption.Load(); err != nil {
		return *err
	}
	if err := t.ownership.run(ctx); err != nil {
		return err
	}
	err := t.begin(ctx)
	if sqlitefile.PrimaryCode(err) == codes.SQLITE_BUSY {
		return unavailableError("storage_busy", 1, err, "the storage of module %s is held by another program", t.file.module)
	}
	return err
}

// begin begins a transaction. One that an earlier rollback could not end is ended first.
func (t *sqliteTransaction) begin(ctx context.Context) error {
	_, err := t.beginStmt.ExecContext(ctx)
	if err != nil {
		if _, rollbackErr := t.rollbackStmt.ExecContext(ctx); rollbackErr == nil {
			_, err = t.beginStmt.ExecContext(ctx)
		}
	}
	t.rolledBack = false
	if err == nil {
		t.tail.Began()
	}
	return err
}

// runWrite runs r within the transaction and undoes it alone when it fails. The first error is r's own; the second says
// why the transaction cannot go on.
func (t *sqliteTransaction) runWrite(ctx context.Context, r *writeRequest, noSavepoint bool) (writeErr, fatal error) {
	t.tail.Writes++
	twice := t.runTwice && !r.runOnce
	noSavepoint = noSavepoint && !twice
	if !noSavepoint {
		if _, err := t.savepointStmt.ExecContext(ctx); err != nil {
			return nil, transactionLostError(err)
		}
	}
	if writeErr = r.call(); writeErr == nil && twice && !t.rolledBack {
		if _, err := t.undoStmt.ExecContext(ctx); err != nil {
			return writeErr, transactionLostError(err)
		}
		r.resetForRerun()
		writeErr = r.call()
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

// commit commits, or rolls back and returns an error. There is no third way: a commit that failed for a reason that
// leaves the transaction open is rolled back here.
func (t *sqliteTransaction) commit(ctx context.Context) error {
	return t.tail.Finish(func() error {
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

// rollback ends the transaction if it still is one. An error is left to the next begin, which tries again.
func (t *sqliteTransaction) rollback(ctx context.Context) {
	_ = t.tail.Finish(func() error { t.rollbackIfActive(ctx); return nil })
}

func (t *sqliteTransaction) rollbackIfActive(ctx context.Context) {
	if !t.rolledBack {
		_, _ = t.rollbackStmt.ExecContext(ctx)
	}
}

// transactionLostError keeps of a member's error only what concerns its neighbours: what the database said.
func transactionLostError(err error) error {
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		return fmt.Errorf("%w: %w", errTransactionLost, e)
	}
	return errTransactionLost
}
