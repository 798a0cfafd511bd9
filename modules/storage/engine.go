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
	explain(error) error
	// stop closes a started engine that nobody uses any more. release gives back what claim or a failed start has taken.
	stop(context.Context) error
	release() error

	// submit runs a write, as DB.submit says, and check is DB.Check. The caller is inside the gate.
	submit(context.Context, *request) (reusable bool, err error)
	check(context.Context) error
	// querier reads this package's own tables. The caller is inside the gate.
	querier() querier
	// sqlWriter is the connection of a running write function, and sqlReaders are the readers and their pool, for the handle of SQL.
	sqlWriter(*request) sqldriver.Conn
	sqlReaders() (sqldriver.Conn, *sql.DB)
	// settle is DB.Settle.
	settle(ctx context.Context, since time.Time, mark string) error
	// transactions counts those that have ended. It is nil where other nodes write too.
	transactions() *atomic.Uint64

	limitCache(bytes int64)

	stats() Stats
	// uses is the limit beyond which a write waits: the queue of a file's writer, or the write functions that run at once on a server.
	uses() (used, limit int)
	// diskFree is DB.Free, and fileFree DB.Reusable.
	diskFree() (int64, error)
	fileFree() int64
}

// read runs reads. It is not a method of engine, because a function that is passed to an interface moves to the heap with all that it
// captures: every read would allocate.
func read(ctx context.Context, e engine, work func(context.Context) error) error {
	if s, ok := e.(*server); ok {
		return s.explain(s.look(ctx, work))
	}
	return e.(*file).look(ctx, work)
}

// ownershipCheck runs the function that was passed to DB.Confirm, which fails once another node has taken over the module.
type ownershipCheck struct {
	module string
	// check is nil until DB.Confirm is called.
	check atomic.Pointer[func(context.Context) error]
}

func (o *ownershipCheck) confirm(ctx context.Context) error {
	with := o.check.Load()
	if with == nil {
		return nil
	}
	if err := (*with)(ctx); err != nil {
		return unavailable("module_unavailable", 1, err, "module %s is served by another node now", o.module)
	}
	return nil
}

// querier is a database or a transaction, to read from.
type querier interface {
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// pinned is the writer's connection. It remembers the statements prepared on it: database/sql closes those of a pool
// by itself but not those of a connection, and a connection with an open statement stays open, file and all.
type pinned struct {
	*sql.Conn

	mu    sync.Mutex
	stmts []*sql.Stmt
}

// PrepareContext prepares a statement that lives as long as the connection.
func (p *pinned) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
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
func (p *pinned) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for _, s := range p.stmts {
		errs = append(errs, s.Close())
	}
	p.stmts = nil
	return errors.Join(append(errs, p.Conn.Close())...)
}

func quoted(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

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
