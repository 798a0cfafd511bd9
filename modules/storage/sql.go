package storage

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"holon/modules/runtime/db/sqldriver"
)

// Transact runs fn in one transaction of the handle that [SQL] has returned. Statements and events that use fn's context are committed
// if fn returns nil. They are rolled back if it returns an error or panics, or if ctx has ended by then. Inside another transaction,
// such as that of an event handler, Transact sets a savepoint.
//
// fn may run more than once: after a conflict, in strict mode, and in modulestest. So it must set its results anew each time, and change
// nothing outside the database. It cannot call other modules.
//
// On PostgreSQL, a long SERIALIZABLE transaction fails if it is about to use up the server's predicate locks. For long work, use
// [TransactAt] with a lower level, BeginTx with ReadOnly, or several transactions.
func Transact(ctx context.Context, handle *sql.DB, fn func(ctx context.Context) error) error {
	return TransactAt(ctx, handle, sql.LevelDefault, fn)
}

// TransactAt is like [Transact], at the given isolation level instead of the module's. Inside another transaction it keeps the outer
// level, and fails if that is lower. On SQLite all levels behave as SERIALIZABLE.
func TransactAt(ctx context.Context, handle *sql.DB, level sql.IsolationLevel, fn func(ctx context.Context) error) error {
	h, ok := handle.Driver().(*sqldriver.Handle)
	if !ok {
		return errors.New("storage.Transact needs the *sql.DB that storage.SQL has returned")
	}
	return h.Transact(ctx, level, fn)
}

// ExecOne runs an INSERT, UPDATE or DELETE that must change exactly one row. If it changes another number of rows, the transaction of
// ctx fails with errNotOneRow, or with sql.ErrNoRows if that is nil. If the statement fails, the transaction fails with the statement's
// error. [Transact] then returns that error, whatever its function has returned. Without a transaction, ExecOne begins and commits one.
//
// In a transaction on PostgreSQL, ExecOne may return nil before it has sent the statement. So examine the error of Transact, and only
// return the error of ExecOne. Consecutive calls share a round trip. With modules.SharedCommits, transactions that do nothing but call
// ExecOne and publish events also share their commits.
func ExecOne(ctx context.Context, handle *sql.DB, errNotOneRow error, query string, args ...any) error {
	h, ok := handle.Driver().(*sqldriver.Handle)
	if !ok {
		return errors.New("storage.ExecOne needs the *sql.DB that storage.SQL has returned")
	}
	return h.ExecOne(ctx, cmp.Or(errNotOneRow, sql.ErrNoRows), query, args)
}

// OneRow adapts [ExecOne] to generated code, such as sqlc's: db.New(storage.OneRow(handle, errSoldOut)). Its ExecContext calls ExecOne,
// and its other methods are those of handle.
//
// The statement may not have run when ExecContext returns. So the methods of its sql.Result fail with errors.ErrUnsupported, on both
// engines. With sqlc, declare the statement as :exec.
func OneRow(handle *sql.DB, errNotOneRow error) DBTX { return oneRowDB{handle, errNotOneRow} }

type oneRowDB struct {
	*sql.DB
	errNotOneRow error
}

func (d oneRowDB) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return unknownResult{}, ExecOne(ctx, d.DB, d.errNotOneRow, query, args...)
}

// unknownResult is the result of a statement that may not have run yet.
type unknownResult struct{}

var errUnknownResult = fmt.Errorf("storage.OneRow reports no row count and no ID: use the *sql.DB itself: %w", errors.ErrUnsupported)

func (unknownResult) LastInsertId() (int64, error) { return 0, errUnknownResult }
func (unknownResult) RowsAffected() (int64, error) { return 0, errUnknownResult }

// InTx lets fn publish events within the existing transaction tx. It calls fn once, with a context that belongs to tx. Events that fn
// publishes with that context are committed or rolled back with tx.
//
// tx must come from the *sql.DB that [SQL] has returned: a *sql.Tx, a *sqlx.Tx, or tx.Statement.ConnPool of GORM. If InTx returns an
// error, roll tx back. For a transaction of another pool, use events.PublishIn.
func InTx(ctx context.Context, tx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}, fn func(ctx context.Context) error,
) error {
	return sqldriver.JoinTx(ctx, tx.ExecContext, fn)
}
