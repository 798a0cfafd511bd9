package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"holon/transport/contract"
)

// DBTX is what generated code prepares its statements on.
type DBTX interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// Queries are generated queries bound to a database.
type Queries[Q any] struct {
	db      *DB
	prepare func(context.Context, DBTX) (Q, error)
	// loose has Read look beside the one order that transactions of a server are in.
	loose bool
	// repeats says that write functions may run more than once.
	repeats bool
	calls   sync.Pool

	// Set by Open, before the gate opens. There is one of writers for each connection that writes.
	ready   bool
	writers []Q
	reads   Q
}

// binding is any Queries, as Open sees them.
type binding interface {
	// room makes room for a number of connections that write.
	room(writers int)
	bindWriter(ctx context.Context, slot int, on DBTX) error
	// bindReaders is called last. loose is where the queries of a part read, beside the order of all else.
	bindReaders(ctx context.Context, on, loose DBTX) error
}

// Bind makes queries usable on db. Open calls prepare twice: with the writer's connection and with the read pool,
// whose connections refuse to write. Bind must be called before Open, and not by two goroutines at once.
func Bind[Q any](db *DB, prepare func(context.Context, DBTX) (Q, error)) *Queries[Q] {
	q := &Queries[Q]{db: db, prepare: prepare}
	q.calls.New = func() any { return newCall(q) }
	db.binds = append(db.binds, q)
	return q
}

// BindLoose is Bind for what a part keeps for itself, such as an event log: on a server its reads see what was committed when
// they began, keep no writer from committing, and never have to run again. A module whose rules depend on what it reads uses Bind.
func BindLoose[Q any](db *DB, prepare func(context.Context, DBTX) (Q, error)) *Queries[Q] {
	q := Bind(db, prepare)
	q.loose = true
	return q
}

// Write runs fn in a transaction and returns when its outcome is durable. Several writes share one transaction, each
// with its own outcome: when fn returns an error or panics, what it wrote is undone and the others go on.
//
// The context fn gets carries ctx's values and is never cancelled, because a statement that is interrupted would take
// the neighbours' work with it. A ctx that ends while fn still waits for its turn makes Write return ctx's error, and
// fn never runs; once fn has begun, Write waits for the outcome.
//
// On a server with a synchronous standby, Write returns nil or fn's own error only when the standby has all that fn has read. Read gives
// no such promise: look for the result of an earlier request with Write, if the answer says that it was done.
//
// Errors: fn's own, as it is; ErrInTransaction from within a write function, StorageFull when there is no room,
// Unavailable when the database is not open or another program holds it, ErrCorrupt, and Internal for a panic and for
// a commit that failed. After any of them nothing of fn is visible; only after an Internal one may a crash of the
// machine still bring it back.
func (q *Queries[Q]) Write(ctx context.Context, fn func(ctx context.Context, q Q) error) error {
	c := q.calls.Get().(*call[Q])
	c.fn = fn
	mine, err := q.db.submit(ctx, &c.request)
	if mine {
		c.fn, c.ctx, c.err = nil, nil, nil
		q.calls.Put(c)
	}
	return err
}

// Read runs fn with queries that cannot write. Each query of fn sees all that was committed when it began, by itself:
// there is no transaction around them. It waits for no writer, honours ctx in every statement, and sees what a Write
// that has returned wrote.
//
// It takes a function, where handing out the queries would do, so that Close can wait for those who read, a damaged
// file is recognised here and not in every store, and a read from within a write function, which would not see what
// that function wrote, is refused.
//
// Errors: fn's own, ErrInTransaction, Unavailable when the database is not open, StorageFull when the disk has no room
// even for what a read needs, ErrCorrupt.
func (q *Queries[Q]) Read(ctx context.Context, fn func(ctx context.Context, q Q) error) error {
	if contract.InTransaction(ctx) {
		return fmt.Errorf("read from the storage of %s: %w", q.db.module, ErrInTransaction)
	}
	if !q.db.gate.enter() {
		return q.db.notOpen()
	}
	defer q.db.gate.leave()
	if !q.ready {
		return q.unbound()
	}
	return read(ctx, q.db.engine, func(ctx context.Context) error { return fn(ctx, q.reads) })
}

// MayRepeat says that a write function of these queries may run more than once before its outcome counts, as it may on a server: it
// leaves nothing behind outside of the database, or begins anew with it. Then writes that share a transaction cost less.
// It must be called before Open.
//
// On a server, an INSERT, UPDATE or DELETE is then not sent at once, and reports one changed row. If that turns out to be wrong, the function
// runs again with true results. This also goes for handlers of events, as long as they join only queries that may repeat.
func (q *Queries[Q]) MayRepeat() *Queries[Q] {
	q.repeats = true
	return q
}

func (q *Queries[Q]) room(writers int) { q.writers = make([]Q, writers) }

func (q *Queries[Q]) bindWriter(ctx context.Context, slot int, on DBTX) (err error) {
	if q.writers[slot], err = q.prepare(ctx, on); err != nil {
		return fmt.Errorf("prepare queries for the writer: %w", err)
	}
	return nil
}

func (q *Queries[Q]) bindReaders(ctx context.Context, on, loose DBTX) (err error) {
	if q.loose {
		on = loose
	}
	if q.reads, err = q.prepare(ctx, on); err != nil {
		return fmt.Errorf("prepare queries for readers: %w", err)
	}
	q.ready = true
	return nil
}

func (q *Queries[Q]) unbound() error {
	return fmt.Errorf("storage of %s: queries of type %T were bound after Open", q.db.module, q.reads)
}

// call is a request with its typed half. Calls are reused, so that a write allocates none of this.
type call[Q any] struct {
	request
	queries *Queries[Q]
	fn      func(context.Context, Q) error
}

func newCall[Q any](q *Queries[Q]) *call[Q] {
	c := &call[Q]{queries: q}
	c.done = make(chan struct{}, 1)
	c.run = c.invoke
	c.repeats = q.repeats
	return c
}

func (c *call[Q]) invoke(ctx context.Context) error {
	if !c.queries.ready {
		return c.queries.unbound()
	}
	return c.fn(ctx, c.queries.writers[c.slot])
}

// Rows are a module's own words for its queries: what its core asks of a store, over what was generated from SQL.
type Rows[Q, R any] struct {
	queries *Queries[Q]
	as      func(Q) R
}

// As puts a module's words over its queries.
func As[Q, R any](q *Queries[Q], as func(Q) R) *Rows[Q, R] { return &Rows[Q, R]{queries: q, as: as} }

// View is Read.
func (r *Rows[Q, R]) View(ctx context.Context, fn func(context.Context, R) error) error {
	return r.queries.Read(ctx, func(ctx context.Context, q Q) error { return fn(ctx, r.as(q)) })
}

// Update is Write.
func (r *Rows[Q, R]) Update(ctx context.Context, fn func(context.Context, R) error) error {
	return r.queries.Write(ctx, func(ctx context.Context, q Q) error { return fn(ctx, r.as(q)) })
}

// Join runs fn in the transaction that ctx belongs to.
func (r *Rows[Q, R]) Join(ctx context.Context, fn func(context.Context, R) error) error {
	q, err := r.queries.Within(ctx)
	if err != nil {
		return err
	}
	return fn(ctx, r.as(q))
}

// unnamed prepares statements with their parameters $1, $2, … as plain question marks where they come in that order,
// each once. The database takes $1 for a name, and the driver looks every named parameter up at every execution, which
// is a tenth of a short statement. PostgreSQL, for which the text is written, knows no other form.
type unnamed struct{ DBTX }

// PrepareContext prepares the statement.
func (u unnamed) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return u.DBTX.PrepareContext(ctx, unname(query))
}

// parameter also finds the strings, names and comments that a $ in them is no parameter of.
var parameter = regexp.MustCompile(`\$[0-9]+|'[^']*'|"[^"]*"|--[^\n]*|/\*(?s:.*?)\*/`)

// question finds the parameters of the other form.
var question = regexp.MustCompile(`\?[0-9]*|'[^']*'|"[^"]*"|--[^\n]*|/\*(?s:.*?)\*/`)

func unname(query string) string {
	if !strings.Contains(query, "$") {
		return query
	}
	next := 1
	inOrder := true
	plain := parameter.ReplaceAllStringFunc(query, func(found string) string {
		number, isParameter := strings.CutPrefix(found, "$")
		if !isParameter {
			return found
		}
		inOrder = inOrder && number == strconv.Itoa(next)
		next++
		return "?"
	})
	if !inOrder {
		return query
	}
	return plain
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

var (
	_ DBTX = (*pinned)(nil)
	_ DBTX = (*sql.DB)(nil)
)
