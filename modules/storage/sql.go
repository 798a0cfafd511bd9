package storage

import (
	"context"
	"database/sql"
	"errors"

	"holon/modules/storage/internal/sqldriver"
)

// SQL returns the module's database as a *sql.DB, for database/sql, sqlx, GORM and the like. Call it in a constructor, and use the
// handle once the module has started. It is closed with the module: do not close it, and do not limit its connections.
//
// A statement whose context belongs to a transaction of the module runs in that transaction, and BeginTx sets a savepoint there. Such
// a context is what the function of [Transact], Write or Update gets, and an event handler. Any other statement commits by itself.
//
// BeginTx with any other context starts a transaction of the module. It is rolled back after 10 s without a statement. [InTx]
// announces events in it. On PostgreSQL it can lose a conflict with another transaction, and fail as Unavailable: prefer [Transact].
//
// Parameters are written $1, $2 or ?, on both engines. A write that has waited 5 s for other transactions fails as Unavailable.
func SQL(db *DB) *sql.DB { return db.sql.get(db).DB }

// Transact runs fn in one transaction of the handle that [SQL] has returned. Statements and events that use fn's context are committed
// if fn returns nil, and rolled back if it returns an error or panics. Inside another transaction, such as that of an event handler,
// it sets a savepoint.
//
// fn may run more than once: after a conflict on PostgreSQL, and always in strict mode. So it must set its results anew each time, and
// change nothing outside the database. It cannot call other modules.
func Transact(ctx context.Context, handle *sql.DB, fn func(ctx context.Context) error) error {
	h, ok := handle.Driver().(*sqldriver.Handle)
	if !ok {
		return errors.New("storage.Transact needs the *sql.DB that storage.SQL has returned")
	}
	return h.Transact(ctx, fn)
}

// InTx calls fn once, with a context that belongs to tx. Events that fn announces with it are committed or rolled back with tx.
// tx is a transaction of the handle that [SQL] has returned: a *sql.Tx, a *sqlx.Tx, or tx.Statement.ConnPool of GORM. If InTx returns an
// error, roll tx back.
func InTx(ctx context.Context, tx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}, fn func(ctx context.Context) error,
) error {
	return sqldriver.Within(ctx, tx.ExecContext, fn)
}
