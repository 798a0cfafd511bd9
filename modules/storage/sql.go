package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/internal/writeflag"
	"holon/transport/contract"
)

// SQL returns the module's database as a *sql.DB, for database/sql, sqlx, GORM and the like. Call it in a constructor, and use the
// handle once the module has started. It is closed with the module: do not close it, and do not limit its connections.
//
// A statement whose context belongs to a transaction of the module runs in that transaction, and BeginTx sets a savepoint there. Event
// handlers get such a context, and so do the functions passed to [Transact], Write and Update. Any other statement commits by itself.
//
// BeginTx with any other context starts a transaction of the module, which is rolled back after 10 s without a statement. Use [InTx]
// to publish events in it. On PostgreSQL it can lose a conflict with another transaction, and fail as Unavailable: prefer [Transact].
//
// Parameters are written $1, $2 or ?, on both engines. In a statement with $1, a ? is left alone, because it is also an operator of
// PostgreSQL. The same holds for the queries of [Bind].
//
// A write that has waited 5 s for other transactions fails as Unavailable. The end of a context stops a read. A write that has begun runs
// to its end, because it may share its commit with other writes.
func SQL(db *DB) *sql.DB { return db.sql.get(db).DB }

// MayRepeat makes writes through the handle of [SQL] faster, above all on PostgreSQL. It declares what [Queries.MayRepeat] declares for
// bound queries: the functions passed to [Transact] and the module's event handlers can safely run more than once, and may first see a
// guessed result. Call it in a constructor, or write fx.Invoke(storage.MayRepeat).
//
// An INSERT, UPDATE or DELETE is then sent later, together with other statements. Until then it reports no error and one changed row.
// If that turns out to be wrong, nothing is committed, and the function runs again with the true results. A transaction from BeginTx
// is not affected.
func MayRepeat(db *DB) { db.sql.mayRepeat.Store(true) }

// Transact runs fn in one transaction of the handle that [SQL] has returned. Statements and events that use fn's context are committed
// if fn returns nil, and rolled back if it returns an error or panics. Inside another transaction, such as that of an event handler,
// it sets a savepoint.
//
// fn may run more than once: after a conflict on PostgreSQL, and in strict mode on SQLite. So it must set its results anew each time,
// and change nothing outside the database. It cannot call other modules.
func Transact(ctx context.Context, handle *sql.DB, fn func(ctx context.Context) error) error {
	h, ok := handle.Driver().(*sqldriver.Handle)
	if !ok {
		return errors.New("storage.Transact needs the *sql.DB that storage.SQL has returned")
	}
	return h.Transact(ctx, fn)
}

// InTx lets fn publish events within the existing transaction tx. It calls fn once, with a context that belongs to tx. Events that fn
// publishes with that context are committed or rolled back with tx.
//
// tx must come from the *sql.DB that [SQL] has returned: a *sql.Tx, a *sqlx.Tx, or tx.Statement.ConnPool of GORM. If InTx returns an
// error, roll tx back.
func InTx(ctx context.Context, tx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}, fn func(ctx context.Context) error,
) error {
	return sqldriver.JoinTx(ctx, tx.ExecContext, fn)
}

// lazySQLHandle holds the module's *sql.DB, which the function [SQL] creates on first use.
type lazySQLHandle struct {
	mu     sync.Mutex
	handle *sqldriver.Handle
	closed bool
	// opened is set when the database opens, and stays set after Close.
	opened    atomic.Bool
	mayRepeat atomic.Bool
}

func (s *lazySQLHandle) get(d *DB) *sqldriver.Handle {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.handle == nil {
		if s.handle = sqldriver.New(sqlDriverAdapter{d}, d.module, d.Shared(), d.log); s.closed { // Shared means on PostgreSQL
			s.handle.Shutdown()
		}
	}
	return s.handle
}

// stop shuts down the module's *sql.DB by calling stopHandle, if that *sql.DB has been created. If it is created later, it is shut
// down at once.
func (s *lazySQLHandle) stop(stopHandle func(*sqldriver.Handle)) {
	s.mu.Lock()
	h := s.handle
	s.closed = true
	s.mu.Unlock()
	if h != nil {
		stopHandle(h)
	}
}

// sqlDriverAdapter adapts a DB to the interface that package sqldriver needs.
type sqlDriverAdapter struct{ db *DB }

func (s sqlDriverAdapter) WasOpened() bool { return s.db.sql.opened.Load() }

func (s sqlDriverAdapter) NotOpenError() error { return s.db.notOpenError() }

func (s sqlDriverAdapter) TranslateError(err error) error { return s.db.engine.translateError(err) }

func (s sqlDriverAdapter) RetryConflicts(ctx context.Context, work func() error) error {
	return s.db.engine.(*postgresEngine).retrier.run(ctx, work)
}

func (s sqlDriverAdapter) ReserveStream() (done func(), ok bool) {
	if !s.db.Shared() { // not on PostgreSQL
		return func() {}, true
	}
	_, pool := s.db.engine.sqlReadConns()
	return pgdriver.ReserveStreamingConn(pool)
}

func (s sqlDriverAdapter) Join(ctx context.Context) (*sqldriver.StoreTx, error) {
	ref, inside := contract.TransactionOf(ctx).(transactionRef)
	if !inside {
		return nil, nil
	}
	r := ref.request
	r.endMu.Lock()
	defer r.endMu.Unlock()
	switch {
	case ref.generation != r.generation.Load():
		return nil, sqldriver.ErrTxEnded
	case r.db != s.db:
		return nil, fmt.Errorf("use the storage of %s in a transaction of %s: %w", s.db.module, r.db.module, ErrInTransaction)
	case r.sqlTx == nil:
		if !s.db.sql.mayRepeat.Load() {
			r.stopGuessingResults()
		}
		r.sqlTx = &sqldriver.StoreTx{Conn: s.db.engine.sqlWriteConn(r), OnSavepoint: r.onSavepoint, Interruptible: writeflag.Interruptible.IsSet(r.ctx)}
	}
	return r.sqlTx, nil
}

func (s sqlDriverAdapter) Write(ctx context.Context, neverRetry bool, fn func(context.Context) error) error {
	r := &writeRequest{run: fn, done: make(chan struct{}, 1), neverRetry: neverRetry, mayRepeat: !neverRetry && s.db.sql.mayRepeat.Load()}
	_, err := s.db.submit(ctx, r)
	return err
}

func (s sqlDriverAdapter) Read(ctx context.Context, fn func(context.Context, sqldriver.Conn) error) error {
	return s.db.whileOpen(func() error {
		readers, _ := s.db.engine.sqlReadConns()
		return runRead(ctx, s.db.engine, func(ctx context.Context) error { return fn(ctx, readers) })
	})
}

func (s sqlDriverAdapter) ReadOnce(ctx context.Context, fn func(*sql.DB) error) error {
	return s.db.whileOpen(func() error {
		if err := s.db.ownership.run(ctx); err != nil {
			return err
		}
		_, pool := s.db.engine.sqlReadConns()
		return s.TranslateError(fn(pool))
	})
}
