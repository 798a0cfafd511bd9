package sqldriver

import (
	"context"
	"database/sql"
	"errors"

	"holon/modules/runtime/db/postgres"
	"holon/transport/status"
)

// conflictRemedy is the advice for a conflict that only the module's isolation level has caused.
const conflictRemedy = "add modules.Isolation(sql.LevelReadCommitted) to the module for PostgreSQL's own level, or use storage.Transact"

// postgresTx is a top-level transaction from BeginTx on PostgreSQL, where it can lose a conflict with another transaction.
//
// If its first statement loses one, the caller has seen nothing yet, so the statement runs again in a new transaction. Nothing is repeated
// later: a rollback would release the locks of earlier statements, on which the caller's code may have relied.
type postgresTx struct {
	*topLevelTx
	// ctx and options are the arguments of BeginTx.
	ctx     context.Context
	options sql.TxOptions
	// wasUsed is true once the caller has run a statement, or has shared the transaction through a context.
	wasUsed bool
}

func (t *postgresTx) execute(ctx context.Context, c *statementCall) error {
	run := t.executeFirst
	if t.wasUsed {
		run = t.topLevelTx.execute
	}
	t.wasUsed = true
	err := run(ctx, c)
	if c.rows.isStreaming() {
		c.rows.translateError = func(err error) error { return t.explain(t.handle.store.TranslateError(err)) }
	}
	return t.explain(err)
}

// executeFirst runs the transaction's first statement, and begins the transaction again after each conflict.
func (t *postgresTx) executeFirst(ctx context.Context, c *statementCall) error {
	isAborted := false
	return t.handle.store.RetryConflicts(ctx, func() error {
		if isAborted {
			next, err := t.handle.beginTopLevelTx(t.ctx, t.options)
			if err != nil {
				return err
			}
			t.topLevelTx = next
		}
		err := t.topLevelTx.execute(ctx, c)
		isAborted = postgres.KindOf(err) == postgres.Conflict
		if isAborted {
			t.abort(err)
		}
		return err
	})
}

func (t *postgresTx) shareThroughContext() (contextValue any, runInTx func(func() error) error) {
	t.wasUsed = true
	return t.contextValue, func(work func() error) error { return t.explain(t.runInTx(work)) }
}

func (t *postgresTx) Commit() error { return t.explain(t.topLevelTx.Commit()) }

// explain adds conflictRemedy to a conflict that it would prevent, and returns other errors unchanged. It also logs the remedy, because
// nothing else logs a 503, and a handler may hide the message.
func (t *postgresTx) explain(err error) error {
	h := t.handle
	if !postgres.IsSerializationFailure(err) || t.options.Isolation != sql.LevelDefault || h.store.DefaultLevel() <= sql.LevelReadCommitted {
		return err
	}
	busy, ok := errors.AsType[*status.Error](err)
	if !ok || busy.Reason != "storage_busy" { // the function of storage.InTx has chosen its own error
		return err
	}
	h.conflictWarning.Do(func() {
		h.log.WarnContext(t.ctx, "a transaction from BeginTx has lost a conflict", "err", busy.Unwrap(), "hint", conflictRemedy)
	})
	explained := *busy
	explained.Message = "a transaction of module " + h.module + " has lost a conflict with another: " + conflictRemedy
	return &explained
}
