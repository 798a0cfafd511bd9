package storage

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

	"holon/modules/internal/writeflag"
	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/postgres"
	"holon/transport/contract"
	"holon/transport/status"
)

// writeRequest holds the state and the result of one write, on SQLite or PostgreSQL.
//
// On SQLite the request waits in a queue. Either the writer goroutine takes it and runs it, or the caller gives up first. An atomic
// change of the field state decides which of the two happens.
//
// # The path of a write
//
// A module calls [Queries.Write], or [Rows.Update], which only converts the queries and calls Queries.Write. Write wraps its function in a
// writeRequest. writeGate.submit lets the writeThrottle delay it if subscribers are behind, counts it as in flight, so that Close waits for it,
// and passes it to the engine. sqliteWriter and postgresWriter describe the further steps.
//
// Both engines run the function through writeRequest.runAndFlushTallies. If the function succeeds, that method flushes each [Tally] that
// the function has used. So a Tally's changes are written after the function and before the commit, in the same transaction.
type writeRequest struct {
	gate  *writeGate
	ctx   context.Context // the context that run gets: it refers to the transaction and is never cancelled
	run   func(context.Context) error
	state atomic.Int32
	// WriteOptions are zero for a write of bound queries. isInternal is set if those queries are holon's bookkeeping.
	sqldriver.WriteOptions
	isInternal bool
	// mayDelay lets the PostgreSQL driver delay the statements of ExecOne and holon's own. runsTwice makes the function run once more for a
	// test.
	mayDelay, runsTwice bool
	// The caller sets queuedAt. The writer sets begunAt and err before it signals done.
	queuedAt, begunAt time.Time
	err               error
	done              chan struct{}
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
	// afterCommit holds the callbacks to run once the transaction has committed.
	afterCommit []func()
	// commitStatements are sent to PostgreSQL in the same round trip as the COMMIT. WithCommit adds them.
	commitStatements []pgdriver.CommitStatement
	// session is the write connection that the write function uses, and slot is its index. slot is always 0 on SQLite, which has only one.
	session requestSession
	slot    int
	// runFirst makes the SQLite writer run this write before the others in the same transaction. It is set if the write's statements
	// can be cancelled, because a cancellation rolls back the whole transaction. isFirst is set if the write does run first.
	runFirst, isFirst bool
}

// requestSession is the connection on which a write function runs.
type requestSession interface {
	// sqlConn returns the connection for the statements of the module's *sql.DB.
	sqlConn() sqldriver.Conn
	// cleanUpAfter removes what the write function has left on the connection through tx, such as temporary tables.
	cleanUpAfter(ctx context.Context, tx *sqldriver.StoreTx) error
}

// runsOnlyOnce reports whether the write function must not be repeated, neither after a conflict nor for a test.
func (r *writeRequest) runsOnlyOnce() bool { return r.Origin == sqldriver.FromBeginTx }

// isolation returns the isolation level of the write's transaction. ctx is the context of the write.
func (r *writeRequest) isolation(ctx context.Context) sql.IsolationLevel {
	switch {
	case r.Level != sql.LevelDefault:
		return r.Level
	case isFreeing(ctx):
		return sql.LevelReadCommitted
	case r.isInternal && !runsEventHandlers(ctx) || writeflag.Upkeep.IsSet(ctx):
		return sql.LevelSerializable
	}
	return r.gate.isolation
}

// The states of a write in the SQLite queue: waiting, taken by the writer, or abandoned by its caller.
const (
	requestWaiting int32 = iota
	requestClaimed
	requestAbandoned
)

// tryClaimForWriter reserves a queued write for the goroutine that will run it. It returns false if the caller has already given up
// waiting.
func (r *writeRequest) tryClaimForWriter() bool {
	return r.state.CompareAndSwap(requestWaiting, requestClaimed)
}

// abandon withdraws the request, so that the writer never runs it. It returns false if the writer has already claimed the request.
func (r *writeRequest) abandon() bool {
	return r.state.CompareAndSwap(requestWaiting, requestAbandoned)
}

// requeue lets the writer claim the request again, or its caller abandon it.
func (r *writeRequest) requeue() { r.state.Store(requestWaiting) }

// signalDone wakes the goroutine that waits for this write's result. The writer goroutine must not touch the request afterwards.
func (r *writeRequest) signalDone() { r.done <- struct{}{} }

// runAndFlushTallies runs the write function, and converts a panic into an error. If the function succeeds, it also writes the changes
// that the function has collected in memory with a [Tally], in the same transaction.
func (r *writeRequest) runAndFlushTallies() (err error) {
	defer func() {
		err = r.detachContext(err)
		if v := recover(); v != nil {
			err = status.Wrap(fmt.Errorf("panic in a write function: %v\n%s", v, debug.Stack()))
		}
	}()
	if err := r.run(r.ctx); err != nil {
		return err
	}
	return r.flushTallies()
}

// unflushedTally holds the changes that one write function has collected in memory with a [Tally], and the callback that writes them to
// the database.
type unflushedTally struct {
	tally, value  any
	contextValues string
	write         func(context.Context) error
}

// findTally returns the value in which the write function collects the changes of a tally with the given context values.
func (r *writeRequest) findTally(tally any, contextValues string) (value any, found bool) {
	for _, t := range r.tallies[r.sealedTallies:] {
		if t.tally == tally && t.contextValues == contextValues {
			return t.value, true
		}
	}
	return nil, false
}

// addTally registers a value for findTally, and the callback that writes it before the commit.
func (r *writeRequest) addTally(tally any, contextValues string, value any, write func(context.Context) error) {
	r.tallies = append(r.tallies, unflushedTally{tally: tally, value: value, contextValues: contextValues, write: write})
}

// flushTallies writes and removes the values of each [Tally].
func (r *writeRequest) flushTallies() error {
	for i := 0; i < len(r.tallies); i++ { // writing a tally may append another
		if err := r.tallies[i].write(r.ctx); err != nil {
			return err
		}
	}
	r.tallies, r.sealedTallies = slices.Delete(r.tallies, 0, len(r.tallies)), 0
	return nil
}

// detachContext is called when the write function has returned writeErr, so that its context no longer gives access to the transaction.
// It returns an error if the function's changes must not be committed.
func (r *writeRequest) detachContext(writeErr error) error {
	r.endMu.Lock()
	run := r.sqlTx
	r.sqlTx = nil
	r.generation.Add(1)
	r.endMu.Unlock()
	if run == nil {
		return writeErr
	}
	err := run.End(writeErr)
	return cmp.Or(err, r.session.cleanUpAfter(r.ctx, run))
}

// onSavepoint is called when the write function sets an SQL savepoint. The caller must call undo if it rolls back to that savepoint.
// undo drops the [Tally] values, [WithCommit] statements and [AfterCommit] callbacks that were registered after the savepoint.
func (r *writeRequest) onSavepoint() (undo func()) {
	callbacks, statements, tallies := len(r.afterCommit), len(r.commitStatements), len(r.tallies)
	r.sealedTallies = tallies
	return func() {
		r.afterCommit, r.commitStatements = slices.Delete(r.afterCommit, callbacks, len(r.afterCommit)), slices.Delete(r.commitStatements, statements, len(r.commitStatements))
		r.tallies, r.sealedTallies = slices.Delete(r.tallies, tallies, len(r.tallies)), tallies
	}
}

// resetForRun prepares the write to run with the values of ctx, also after it was rolled back.
func (r *writeRequest) resetForRun(ctx context.Context) {
	r.afterCommit, r.commitStatements, r.tallies, r.sealedTallies = nil, nil, nil, 0
	r.ctx = contract.WithinTransaction(context.WithoutCancel(ctx), transactionRef{r, r.generation.Load()})
}

// runAfterCommitCallbacks calls the AfterCommit functions if the write has succeeded.
func (r *writeRequest) runAfterCommitCallbacks() {
	if r.err == nil {
		for _, fn := range r.afterCommit {
			fn()
		}
	}
}

// transactionRef is the context value that links a write function to its writeRequest. A function may run several times. So the
// reference is valid only until the function returns, which changes the request's generation.
type transactionRef struct {
	request    *writeRequest
	generation uint64
}

// FlushTallies lets the event log write the tallies before the next event of a key, whose handler may read their rows.
func (t transactionRef) FlushTallies() error { return t.request.flushTallies() }

// writeRequestFromContext returns the running write that ctx belongs to. It returns nil if ctx does not come from a write function, or if that
// function has returned.
func writeRequestFromContext(ctx context.Context) *writeRequest {
	if ref, ok := contract.TransactionOf(ctx).(transactionRef); ok && ref.generation == ref.request.generation.Load() {
		return ref.request
	}
	return nil
}

// errNoTransaction is returned by functions that need the context of a running write function.
var errNoTransaction = errors.New("not inside a transaction of this database")

// AfterCommit calls fn when the transaction that ctx belongs to is on disk, and never after a rollback. fn must not block. On SQLite
// the callbacks run on the writer's goroutine, in the order of the writes. On PostgreSQL the callbacks of different writes run in any
// order.
func AfterCommit(ctx context.Context, fn func()) error {
	r := writeRequestFromContext(ctx)
	if r == nil {
		return fmt.Errorf("wait for a commit: %w", errNoTransaction)
	}
	r.afterCommit = append(r.afterCommit, fn)
	return nil
}

// WithCommit sends a statement together with the commit of the transaction that ctx belongs to, which saves a round trip. It works
// only on PostgreSQL.
func WithCommit(ctx context.Context, statement postgres.CommitStatement) error {
	r := writeRequestFromContext(ctx)
	if r == nil || !r.gate.onPostgres {
		return fmt.Errorf("write with a commit: %w", errNoTransaction)
	}
	r.commitStatements = append(r.commitStatements, pgdriver.CommitStatement(statement))
	return nil
}

type freesDiskSpaceKey struct{}

// markFreeing returns a context for writes that free disk space, as storage.Freeing describes.
func markFreeing(ctx context.Context) context.Context {
	return context.WithValue(ctx, freesDiskSpaceKey{}, true)
}

// isFreeing reports whether ctx comes from markFreeing.
func isFreeing(ctx context.Context) bool { return ctx.Value(freesDiskSpaceKey{}) != nil }

// Freeing returns a context for writes that free disk space, because they delete more than they add. Only such writes may use the last
// few megabytes of the disk. So a database that has filled the disk can recover without help.
//
// On PostgreSQL these writes are READ COMMITTED and not SERIALIZABLE, so data that such a write has read may change before it commits.
func Freeing(ctx context.Context) context.Context { return markFreeing(ctx) }

// writeNotBegunError wraps the context error of a caller that gave up before its write began.
func writeNotBegunError(module string, err error) error {
	return fmt.Errorf("write to the storage of %s was not begun: %w", module, err)
}
