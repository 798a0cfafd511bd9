package write

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/modules/runtime/db/panics"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy/closedtenants"
	"holon/transport/status"
)

// Request holds the state and the result of one write, on SQLite or PostgreSQL.
//
// On SQLite the request waits in a queue. Either the writer goroutine takes it and runs it, or the caller gives up first. An atomic
// change of the field state decides which of the two happens.
//
// # The path of a write
//
// A module calls moduledb.Queries.Write, or moduledb.Rows.Update, which only converts the queries and calls moduledb.Queries.Write. Write
// wraps its function in a Request. Gate.Submit lets the Throttle delay it if subscribers are behind, counts it as in flight, so that Close
// waits for it, and passes it to the engine. sqlite.writer and pg.writer describe the further steps.
//
// Both engines run the function through Request.RunAndFlushTallies. If the function succeeds, that method flushes each storage.Tally that
// the function has used. So a Tally's changes are written after the function and before the commit, in the same transaction.
type Request struct {
	Gate  *Gate
	Ctx   context.Context // the context that Run gets: it refers to the transaction and is never cancelled
	Run   func(context.Context) error
	state atomic.Int32
	// Work checks the tenants of the write's statements. Gate.Submit sets it.
	Work *closedtenants.Work
	// WriteOptions are zero for a write of bound queries. IsInternal is set if those queries are holon's bookkeeping.
	sqldriver.WriteOptions
	IsInternal bool
	// MayDelay lets the PostgreSQL driver delay the statements of ExecOne and holon's own. RunsTwice makes the function run once more for a
	// test.
	MayDelay, RunsTwice bool
	// The caller sets QueuedAt. The engine sets BegunAt and Err before it signals Done.
	QueuedAt, BegunAt time.Time
	Err               error
	Done              chan struct{}
	// generation detects a context that is used after its write function has returned. It is incremented at each return, and the
	// function's context carries the value from the start of the call.
	generation atomic.Uint64
	// endMu is held to change generation or sqlTx. sqlTx tracks the statements that the write function runs through the module's
	// *sql.DB. It is nil before the first such statement.
	endMu sync.Mutex
	sqlTx *sqldriver.StoreTx
	// tallies hold changes that are collected in memory, such as counter increments, and are written when the write function returns.
	// The first sealedTallies entries are older than the latest savepoint, and accept no more changes.
	tallies       []unflushedTally
	sealedTallies int
	// AfterCommit holds the callbacks to run once the transaction has committed.
	AfterCommit []func()
	// CommitStatements are sent to PostgreSQL in the same round trip as the COMMIT. WithCommit adds them.
	CommitStatements []pgdriver.CommitStatement
	// Session is the write connection that the write function uses, and Slot is its index. Slot is always 0 on SQLite, which has only one.
	Session Session
	Slot    int
	// RunFirst makes the SQLite writer run this write before the others of its batch. It is set if the write's statements can be cancelled,
	// because a cancellation rolls back the whole transaction. IsFirst is set if no earlier write shares the transaction.
	RunFirst, IsFirst bool
	// trialSpans has the details of a running trial, by the ID of their parent span. It is nil outside [Request.RunTrial].
	trialSpans map[trace.SpanID]trace.Span
}

// Session is the connection on which a write function runs.
type Session interface {
	// SQLConn returns the connection for the statements of the module's *sql.DB.
	SQLConn() sqldriver.Conn
	// CleanUpAfter removes what the write function has left on the connection through tx, such as temporary tables.
	CleanUpAfter(ctx context.Context, tx *sqldriver.StoreTx) error
}

// RunsOnlyOnce reports whether the write function must not be repeated, neither after a conflict nor for a test.
func (r *Request) RunsOnlyOnce() bool { return r.Origin == sqldriver.FromBeginTx }

// UsesBoundQueries reports whether the write comes from moduledb.Queries.Write, and not from the module's *sql.DB.
func (r *Request) UsesBoundQueries() bool { return r.Origin == 0 }

// Isolation returns the isolation level of the write's transaction. ctx is the context of the write.
func (r *Request) Isolation(ctx context.Context) sql.IsolationLevel {
	switch {
	case r.Level != sql.LevelDefault:
		return r.Level
	case IsFreeing(ctx):
		return sql.LevelReadCommitted
	case r.isBookkeeping(ctx):
		return sql.LevelSerializable
	}
	return r.Gate.Isolation
}

// isBookkeeping reports whether the write runs only holon's own statements. A transaction of event handlers has holon's queries too, but
// also those of the module.
func (r *Request) isBookkeeping(ctx context.Context) bool {
	if writeflag.Upkeep.IsSet(ctx) {
		return true
	}
	return r.IsInternal && !runsEventHandlers(ctx)
}

// The states of a write in the SQLite queue: waiting, taken by the writer, or abandoned by its caller.
const (
	requestWaiting int32 = iota
	requestClaimed
	requestAbandoned
)

// TryClaimForWriter reserves a queued write for the goroutine that will run it. It returns false if the caller has already given up
// waiting.
func (r *Request) TryClaimForWriter() bool {
	return r.state.CompareAndSwap(requestWaiting, requestClaimed)
}

// Abandon withdraws the request, so that the writer never runs it. It returns false if the writer has already claimed the request.
func (r *Request) Abandon() bool {
	return r.state.CompareAndSwap(requestWaiting, requestAbandoned)
}

// Requeue lets the writer claim the request again, or its caller abandon it.
func (r *Request) Requeue() { r.state.Store(requestWaiting) }

// SignalDone wakes the goroutine that waits for this write's result. The engine must not touch the request afterwards.
func (r *Request) SignalDone() { r.Done <- struct{}{} }

// RunAndFlushTallies runs the write function, and converts a panic into an error. If the function succeeds, it also writes the changes
// that the function has collected in memory with a storage.Tally, in the same transaction.
func (r *Request) RunAndFlushTallies() (err error) {
	defer func() {
		err = r.detachContext(err)
		if v := recover(); v != nil {
			err = status.Wrap(fmt.Errorf("%w in a write function: %v\n%s", panics.Err, v, debug.Stack()))
		}
	}()
	if err := r.Run(r.Ctx); err != nil {
		return err
	}
	return r.flushTallies()
}

// unflushedTally holds the changes that one write function has collected in memory with a storage.Tally, and the callback that writes them
// to the database.
type unflushedTally struct {
	tally, value  any
	contextValues string
	write         func(context.Context) error
}

// FindTally returns the value in which the write function collects the changes of a tally with the given context values.
func (r *Request) FindTally(tally any, contextValues string) (value any, found bool) {
	for _, t := range r.tallies[r.sealedTallies:] {
		if t.tally == tally && t.contextValues == contextValues {
			return t.value, true
		}
	}
	return nil, false
}

// AddTally registers a value for FindTally, and the callback that writes it before the commit.
func (r *Request) AddTally(tally any, contextValues string, value any, write func(context.Context) error) {
	r.tallies = append(r.tallies, unflushedTally{tally: tally, value: value, contextValues: contextValues, write: write})
}

// flushTallies writes and removes the values of each storage.Tally.
func (r *Request) flushTallies() error {
	for i := 0; i < len(r.tallies); i++ { // writing a tally may append another
		if err := r.tallies[i].write(r.Ctx); err != nil {
			return err
		}
	}
	r.tallies = slices.Delete(r.tallies, 0, len(r.tallies))
	r.sealedTallies = 0
	return nil
}

// detachContext is called when the write function has returned writeErr, so that its context no longer gives access to the transaction.
// It returns an error if the function's changes must not be committed.
func (r *Request) detachContext(writeErr error) error {
	r.endMu.Lock()
	run := r.sqlTx
	r.sqlTx = nil
	r.generation.Add(1)
	r.endMu.Unlock()
	if run == nil {
		return writeErr
	}
	err := run.End(writeErr)
	return cmp.Or(err, r.Session.CleanUpAfter(r.Ctx, run))
}

// onSavepoint is called when the write function sets an SQL savepoint. The caller must call undo if it rolls back to that savepoint.
// undo drops the storage.Tally values, moduledb.WithCommit statements and storage.AfterCommit callbacks that were registered after the
// savepoint.
func (r *Request) onSavepoint() (undo func()) {
	callbacks := len(r.AfterCommit)
	statements := len(r.CommitStatements)
	tallies := len(r.tallies)
	r.sealedTallies = tallies
	return func() {
		r.AfterCommit = slices.Delete(r.AfterCommit, callbacks, len(r.AfterCommit))
		r.CommitStatements = slices.Delete(r.CommitStatements, statements, len(r.CommitStatements))
		r.tallies = slices.Delete(r.tallies, tallies, len(r.tallies))
		r.sealedTallies = tallies
	}
}

// ResetForRun prepares the write to run with the values of ctx, also after it was rolled back.
func (r *Request) ResetForRun(ctx context.Context) {
	r.AfterCommit = nil
	r.CommitStatements = nil
	r.tallies = nil
	r.sealedTallies = 0
	r.Ctx = callctx.WithinTransaction(context.WithoutCancel(ctx), transactionRef{r, r.generation.Load()})
}

// RunAfterCommitCallbacks calls the AfterCommit functions if the write has succeeded.
func (r *Request) RunAfterCommitCallbacks() {
	if r.Err == nil {
		for _, fn := range r.AfterCommit {
			fn()
		}
	}
}

// transactionRef is the context value that links a write function to its Request. A function may run several times. So the
// reference is valid only until the function returns, which changes the request's generation.
type transactionRef struct {
	request    *Request
	generation uint64
}

// FlushTallies lets the event log write the tallies before the next event of a key, whose handler may read their rows.
func (t transactionRef) FlushTallies() error { return t.request.flushTallies() }

// RequestOf returns the running write that ctx belongs to. It returns nil if ctx does not come from a write function, or if that
// function has returned.
func RequestOf(ctx context.Context) *Request {
	if ref, ok := callctx.TransactionOf(ctx).(transactionRef); ok && ref.generation == ref.request.generation.Load() {
		return ref.request
	}
	return nil
}

// ErrNoTransaction is returned by functions that need the context of a running write function.
var ErrNoTransaction = errors.New("not inside a transaction of this database")

type freesDiskSpaceKey struct{}

// MarkFreeing returns a context for writes that free disk space, as MarkFreeing describes.
func MarkFreeing(ctx context.Context) context.Context {
	return context.WithValue(ctx, freesDiskSpaceKey{}, true)
}

// IsFreeing reports whether ctx comes from MarkFreeing.
func IsFreeing(ctx context.Context) bool { return ctx.Value(freesDiskSpaceKey{}) != nil }

// NotBegunError wraps the context error of a caller that gave up before its write began.
func NotBegunError(module string, err error) error {
	return fmt.Errorf("write to the storage of %s was not begun: %w", module, err)
}

// MaxBatchSize is the most writes that share one transaction, and the most that SQLite's writer takes from its queue at once. It limits how
// long the first write of a shared transaction waits for the last. Larger batches would gain almost nothing.
const MaxBatchSize = 128
