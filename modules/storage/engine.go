package storage

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/sqldriver"
)

// engine keeps the data of a DB: it is a *file for SQLite and a *server for PostgreSQL. The errors that its writes, reads and checks
// return have their meaning for callers already.
type engine interface {
	// claim takes what keeps other processes out. A second call does nothing.
	claim() error
	// start migrates the data and prepares the bound queries. explain gives its error a meaning for callers.
	start(context.Context, []binding) error
	translateError(error) error
	// stop closes a started engine that nobody uses any more. release gives back what claim or a failed start has taken.
	stop(context.Context) error
	release() error

	// submit runs a write, as DB.submit says, and check is DB.Check. The caller is inside the gate.
	submit(context.Context, *writeRequest) (reusable bool, err error)
	check(context.Context) error
	// internalQuerier reads this package's own tables. The caller is inside the gate.
	internalQuerier() querier
	// sqlWriter is the connection of a running write function, and sqlReaders are the readers and their pool, for the handle of SQL.
	sqlWriter(*writeRequest) sqldriver.Conn
	sqlReaders() (sqldriver.Conn, *sql.DB)
	// recordHome is DB.Settle.
	recordHome(ctx context.Context, since time.Time, mark string) error
	// transactionCounter counts those that have ended. It is nil where other nodes write too.
	transactionCounter() *atomic.Uint64

	limitCache(bytes int64)

	stats() Stats
	// writeLoad is the limit beyond which a write waits: the queue of a file's writer, or the write functions that run at once on a server.
	writeLoad() (used, limit int)
	// diskFree is DB.Free, and reusableBytes DB.Reusable.
	diskFree() (int64, error)
	reusableBytes() int64
}

// runRead runs reads. It is not a method of engine, because a function that is passed to an interface moves to the heap with all that it
// captures: every read would allocate.
func runRead(ctx context.Context, e engine, work func(context.Context) error) error {
	if s, ok := e.(*postgresEngine); ok {
		return s.translateError(s.read(ctx, work))
	}
	return e.(*sqliteEngine).read(ctx, work)
}

// ownershipCheck runs the function that was passed to DB.Confirm, which fails once another node has taken over the module.
type ownershipCheck struct {
	module string
	// fn is nil until DB.Confirm is called.
	fn atomic.Pointer[func(context.Context) error]
}

func (o *ownershipCheck) run(ctx context.Context) error {
	check := o.fn.Load()
	if check == nil {
		return nil
	}
	if err := (*check)(ctx); err != nil {
		return unavailableError("module_unavailable", 1, err, "module %s is served by another node now", o.module)
	}
	return nil
}

// querier is a database or a transaction, to read from.
type querier interface {
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// pinnedConn is the writer's connection. It remembers the statements prepared on it: database/sql closes those of a pool
// by itself but not those of a connection, and a connection with an open statement stays open, file and all.
type pinnedConn struct {
	*sql.Conn

	mu    sync.Mutex
	stmts []*sql.Stmt
}

// PrepareContext prepares a statement that lives as long as the connection.
func (p *pinnedConn) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	s, err := p.Conn.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stmts = append(p.stmts, s)
	return s, nil
}

// Close closes the statements and gives the connection back to its pool.
func (p *pinnedConn) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for _, s := range p.stmts {
		errs = append(errs, s.Close())
	}
	p.stmts = nil
	return errors.Join(append(errs, p.Conn.Close())...)
}

func quoteName(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// forEachRow runs a query. For each row it scans the columns into dest, and then calls fn.
func forEachRow(ctx context.Context, db querier, query string, args, dest []any, fn func()) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		fn()
	}
	return rows.Err()
}

// withTx runs fn in a transaction of db, and commits it if fn returns nil.
func withTx(ctx context.Context, db *sql.DB, fn func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	if err := fn(tx); err != nil {
		return err
	}
	return tx.Commit()
}
