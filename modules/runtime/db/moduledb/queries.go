package moduledb

import (
	"context"
	"fmt"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/write"
	"holon/transport/runtime/calls/callctx"
)

// Queries is a set of prepared queries of type Q, bound to a database by [Bind].
type Queries[Q any] struct {
	db      *DB
	prepare func(context.Context, sqlconn.DBTX) (Q, error)
	// readCommitted makes Read use READ COMMITTED instead of SERIALIZABLE on PostgreSQL.
	readCommitted bool

	// Open sets these fields before it accepts any read or write. bound is true once the queries are prepared. writers holds the
	// prepared queries of each write connection.
	bound   bool
	writers []Q
	readers Q
}

// Bind registers a set of prepared queries, such as sqlc's, with db. Open calls prepare once for each write connection, and once for
// the read-only pool. Bind must be called before Open, and not by two goroutines at once.
func Bind[Q any](db *DB, prepare func(context.Context, sqlconn.DBTX) (Q, error)) *Queries[Q] {
	q := &Queries[Q]{db: db, prepare: prepare}
	db.bindings = append(db.bindings, q.bind)
	return q
}

// BindReadCommitted is like [Bind], but on PostgreSQL its reads are READ COMMITTED instead of SERIALIZABLE. Such a read sees what was
// committed when it began, never causes a conflict, and never runs again. It is for the bookkeeping of components such as the event
// log. A module whose business rules depend on what it reads must use Bind.
func BindReadCommitted[Q any](db *DB, prepare func(context.Context, sqlconn.DBTX) (Q, error)) *Queries[Q] {
	q := Bind(db, prepare)
	q.readCommitted = true
	return q
}

// Write runs fn in a transaction, and returns when its outcome is durable. Each write has its own outcome, even if it shares a commit or
// a sync: if fn returns an error or panics, only its own writes are rolled back.
//
// The context of fn has the values of ctx and is never cancelled, because an interrupted statement would also roll back the writes
// that share its commit. If ctx ends while fn is still queued, Write returns ctx's error and fn never runs. Once fn has begun, Write waits
// for the outcome.
//
// On PostgreSQL with a synchronous standby, Write returns nil or fn's own error only when the standby has all that fn has read. Read
// does not guarantee that. So use Write to look up the result of an earlier request, if your response will say that it was done.
//
// After these errors, nothing that fn wrote is visible:
//   - fn's own error, unchanged
//   - ErrInTransaction inside a write function
//   - StorageFull when the disk is full
//   - Unavailable when the database is not open, busy or unreachable, or another program holds it
//   - ErrCorrupt
//   - Internal for a panic, a failed commit or a failed sync. Only in this case may the changes reappear, after a crash or a restart.
//
// On PostgreSQL, Write can also return DeadlineExceeded with the reason outcome_unknown. The commit was then sent but not confirmed,
// so fn's changes may or may not be stored.
func (q *Queries[Q]) Write(ctx context.Context, fn func(ctx context.Context, q Q) error) error {
	r := &write.Request{IsInternal: q.readCommitted}
	r.Run = func(ctx context.Context) error {
		if !q.bound {
			return q.unboundError()
		}
		return fn(ctx, q.writers[r.Slot])
	}
	return q.db.submit(ctx, r)
}

// Read runs fn with queries that cannot write. There is no transaction around them: each query sees all that was committed when it
// began, including every Write that has returned. Read waits for no open transaction, and every statement honours ctx.
//
// On SQLite, fn may see a commit that is not on disk yet, and Read then waits for the sync before it returns. So fn must only collect its
// results: act on them after Read has returned.
//
// Read takes a function so that Close can wait for readers, and so that Read can detect a damaged file. It fails inside a write
// function, whose writes it would not see.
//
// Errors: fn's own, ErrInTransaction, Unavailable when the database is not open, StorageFull when the disk is too full even for a
// read, ErrCorrupt, and Internal after a failed sync.
func (q *Queries[Q]) Read(ctx context.Context, fn func(ctx context.Context, q Q) error) error {
	if callctx.InTransaction(ctx) {
		return fmt.Errorf("read from the storage of %s: %w", q.db.module, write.ErrInTransaction)
	}
	if !q.db.gate.InFlight.Begin() {
		return q.db.gate.NotOpenError()
	}
	defer q.db.gate.InFlight.End()
	if !q.bound {
		return q.unboundError()
	}
	return q.db.runRead(ctx, func(ctx context.Context) error { return fn(ctx, q.readers) })
}

// Within returns the queries of the transaction that ctx belongs to, so that independent parts of a module can write together. ctx is the
// context of a write function, or derived from it. If a query fails, return its error: only the whole write function can be rolled back.
func (q *Queries[Q]) Within(ctx context.Context) (Q, error) {
	var none Q
	r := write.RequestOf(ctx)
	if r == nil || r.Gate != q.db.gate {
		return none, fmt.Errorf("join a write to the storage of %s: %w", q.db.module, write.ErrNoTransaction)
	}
	if !q.bound {
		return none, q.unboundError()
	}
	if err := r.Work.Check(ctx); err != nil {
		return none, err
	}
	return q.writers[r.Slot], nil
}

func (q *Queries[Q]) bind(ctx context.Context, writers []sqlconn.DBTX, readers, readCommitted sqlconn.DBTX) (err error) {
	q.writers = make([]Q, len(writers))
	for slot, conn := range writers {
		if q.writers[slot], err = q.prepare(ctx, conn); err != nil {
			return fmt.Errorf("prepare queries for the writer: %w", err)
		}
	}
	if q.readCommitted {
		readers = readCommitted
	}
	if q.readers, err = q.prepare(ctx, readers); err != nil {
		return fmt.Errorf("prepare queries for readers: %w", err)
	}
	q.bound = true
	return nil
}

func (q *Queries[Q]) unboundError() error {
	return fmt.Errorf("storage of %s: queries of type %T were bound after Open", q.db.module, q.readers)
}

// Rows runs transactions in which the module sees its own type R instead of the generated queries Q. R is typically a repository
// interface that the module's business logic declares.
type Rows[Q, R any] struct {
	queries *Queries[Q]
	convert func(Q) R
}

// As wraps generated queries in a module's own type R, such as a repository. The returned [Rows] calls the function convert before each
// read or write, to convert the queries Q to an R.
func As[Q, R any](q *Queries[Q], convert func(Q) R) *Rows[Q, R] {
	return &Rows[Q, R]{queries: q, convert: convert}
}

// View calls [Queries.Read] to run fn with queries that cannot write. fn gets the queries converted to an R.
func (r *Rows[Q, R]) View(ctx context.Context, fn func(context.Context, R) error) error {
	return r.queries.Read(ctx, func(ctx context.Context, q Q) error { return fn(ctx, r.convert(q)) })
}

// Update calls [Queries.Write] to run fn in a transaction, and returns when the outcome is durable. fn gets the queries converted to
// an R.
func (r *Rows[Q, R]) Update(ctx context.Context, fn func(context.Context, R) error) error {
	return r.queries.Write(ctx, func(ctx context.Context, q Q) error { return fn(ctx, r.convert(q)) })
}

// Join runs fn in the transaction that ctx belongs to.
func (r *Rows[Q, R]) Join(ctx context.Context, fn func(context.Context, R) error) error {
	q, err := r.queries.Within(ctx)
	if err != nil {
		return err
	}
	return fn(ctx, r.convert(q))
}
