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

// engine is the part of a DB that depends on the database product: a *sqliteEngine or a *postgresEngine. The errors of submit and
// check are already translated for callers.
type engine interface {
	// acquireFileLock takes the file lock that keeps other processes from opening the database. A second call does nothing.
	acquireFileLock() error
	// start migrates the store and prepares the bound queries. translateError converts a database error, such as one from start, into
	// the error that callers get.
	start(context.Context, []boundQueries) error
	translateError(error) error
	// stop closes a started engine after all reads and writes have ended. releaseResources frees the lock and the connections of an
	// engine that was never started, or whose start has failed.
	stop(context.Context) error
	releaseResources() error

	// submit runs a write and waits for its result. checkWritable returns an error if the database is not writable. The caller of
	// either must have called DB.inFlight.Begin, so that Close waits.
	submit(context.Context, *writeRequest) (reusable bool, err error)
	checkWritable(context.Context) error
	// internalQuerier returns a pool for reading this package's own tables. The caller must have called DB.inFlight.Begin, so that
	// Close waits.
	internalQuerier() querier
	// sqlWriter returns the connection of a running write function, and sqlReaders returns the read connections and their pool. Both
	// serve the *sql.DB that [SQL] returns.
	sqlWriter(*writeRequest) sqldriver.Conn
	sqlReaders() (sqldriver.Conn, *sql.DB)
	// recordHome saves in an SQLite file that it is the module's live database, with the time of first use and a unique token.
	recordHome(ctx context.Context, since time.Time, mark string) error
	// endedTransactionCounter returns the counter of ended transactions, with which a [Cache] invalidates its keys. It returns nil on
	// PostgreSQL, where other nodes write too.
	endedTransactionCounter() *atomic.Uint64

	limitCache(bytes int64)

	stats() Stats
	// writeCapacity returns how much of the write capacity is in use: places in the queue on SQLite, sessions for writing on PostgreSQL.
	// At the limit a new write waits.
	writeCapacity() (used, limit int)
	// diskFree returns the free bytes on the database's disk. reusableBytes returns the size of the free pages inside the SQLite file.
	diskFree() (int64, error)
	reusableBytes() int64
}

// runRead runs work as a read on e. It is not a method of the interface, because a closure that is passed through an interface escapes
// to the heap, and every read would then allocate.
func runRead(ctx context.Context, e engine, work func(context.Context) error) error {
	if s, ok := e.(*postgresEngine); ok {
		return s.translateError(s.read(ctx, work))
	}
	return e.(*sqliteEngine).read(ctx, work)
}

// ownershipCheck runs the function that was passed to DB.SetOwnershipCheck, which fails once another node has taken over the module.
type ownershipCheck struct {
	module string
	// fn is nil until DB.SetOwnershipCheck is called.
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

// querier is a pool, a connection or a transaction that is used only for reading.
type querier interface {
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// pinnedConn is a connection that a writer keeps for its whole life. It tracks its prepared statements so that Close can close them.
// database/sql does that only for the statements of a pool, and an open statement would keep the connection and its file open.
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

// Close closes the statements and returns the connection to its pool.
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

// quoteName quotes an SQL identifier for both engines.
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
