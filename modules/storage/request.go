package storage

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/internal/writeflag"
	"holon/modules/storage/postgres"
	"holon/transport/contract"
	"holon/transport/status"
)

// writeRequest is one call of a write function, with its state and its result. Both engines use it.
//
// On SQLite the caller and the writer race to move state out of requestWaiting. Either the writer claims the request and runs it, or
// the caller abandons it.
type writeRequest struct {
	db    *DB
	ctx   context.Context // the context that run gets: it refers to the transaction and is never cancelled
	run   func(context.Context) error
	state atomic.Int32
	// mayRepeat is set if the write function can safely run more than once. speculative is set while the PostgreSQL driver buffers the
	// function's statements and guesses their results.
	mayRepeat, speculative bool
	// neverRetry is set if the write function must be called at most once. It is then not repeated after a conflict or a lost connection,
	// nor by Params.Twice.
	neverRetry bool
	// The caller sets queuedAt. The writer sets begunAt and err before it signals done.
	queuedAt, begunAt time.Time
	err               error
	done              chan struct{}
	// generation counts how often the write function has returned. The function's context carries the count, so that a context that is
	// used after the function has returned can be recognized as stale.
	generation atomic.Uint64
	// endMu is held to change generation or sqlTx. sqlTx is the transaction state for statements that the write function runs through
	// the *sql.DB of [SQL]. It is nil before the first such statement.
	endMu sync.Mutex
	sqlTx *sqldriver.StoreTx
	// tallies hold the changes that each [Tally] has accumulated, to be written when the write function returns. The first
	// sealedTallies entries are older than the latest savepoint, and take no more changes.
	tallies       []tallyEntry
	sealedTallies int
	// afterCommit holds the callbacks to run once the transaction has committed.
	afterCommit []func()
	// commitStatements are sent to PostgreSQL in the same round trip as the COMMIT. WithCommit adds them.
	commitStatements []pgdriver.CommitStatement
	// slot is the index of the connection that the write function uses, and is always 0 on SQLite. session is that connection on
	// PostgreSQL.
	slot    int
	session *writeSlot
	// runFirst makes the SQLite writer run this request before the others in its batch. It is set if the write's statements may be
	// interrupted, which rolls back the whole transaction.
	runFirst bool
}

// The states of a write in the SQLite queue: waiting, taken by the writer, or abandoned by its caller.
const (
	requestWaiting int32 = iota
	requestClaimed
	requestAbandoned
)

// tryClaimForWriter reserves the request for the writer. It returns false if the caller has abandoned the request.
func (r *writeRequest) tryClaimForWriter() bool {
	return r.state.CompareAndSwap(requestWaiting, requestClaimed)
}

// abandon withdraws the request, so that the writer never runs it. It returns false if the writer has already claimed the request.
func (r *writeRequest) abandon() bool {
	return r.state.CompareAndSwap(requestWaiting, requestAbandoned)
}

// signalDone wakes the caller. The writer must not touch the request afterwards.
func (r *writeRequest) signalDone() { r.done <- struct{}{} }

// runAndFlushTallies runs the write function, and then flushes the changes that each [Tally] has accumulated, in the same transaction.
// It converts a panic into an error.
func (r *writeRequest) runAndFlushTallies() (err error) {
	defer func() {
		if endErr := r.detachContext(); err == nil {
			err = endErr
		}
		clear(r.tallies)
		r.tallies, r.sealedTallies = r.tallies[:0], 0
		if v := recover(); v != nil {
			err = status.Wrap(fmt.Errorf("panic in a write function: %v\n%s", v, debug.Stack()))
		}
	}()
	if err := r.run(r.ctx); err != nil {
		return err
	}
	for i := 0; i < len(r.tallies); i++ { // writing a tally may append another
		if err := r.tallies[i].write(r.ctx); err != nil {
			return err
		}
	}
	return nil
}

// detachContext detaches the function's context from the transaction. It returns an error if the function's changes must not be committed.
func (r *writeRequest) detachContext() error {
	r.endMu.Lock()
	run := r.sqlTx
	r.sqlTx = nil
	r.generation.Add(1)
	r.endMu.Unlock()
	if run == nil {
		return nil
	}
	return run.End()
}

// onSavepoint is called when the write function sets an SQL savepoint. It returns the function to call at a rollback to that savepoint.
// That function drops what the write has registered since: [Tally] values, [WithCommit] statements and [AfterCommit] callbacks.
func (r *writeRequest) onSavepoint() (undo func()) {
	callbacks, statements, tallies := len(r.afterCommit), len(r.commitStatements), len(r.tallies)
	r.sealedTallies = tallies
	return func() {
		r.afterCommit, r.commitStatements = slices.Delete(r.afterCommit, callbacks, len(r.afterCommit)), slices.Delete(r.commitStatements, statements, len(r.commitStatements))
		r.tallies, r.sealedTallies = slices.Delete(r.tallies, tallies, len(r.tallies)), tallies
	}
}

// resetForRerun prepares the request for another run, after the previous run was rolled back.
func (r *writeRequest) resetForRerun() {
	clear(r.afterCommit)
	r.afterCommit, r.ctx = r.afterCommit[:0], withTransaction(r.ctx, r)
}

// stopGuessingResults makes the PostgreSQL driver stop buffering statements and guessing their results. The rest of the write function
// sees real results.
func (r *writeRequest) stopGuessingResults() {
	if r.speculative {
		r.speculative = false
		_ = r.session.withSession((*pgdriver.Session).StopDelayingStatements) // if the session is closed, the next statement fails
	}
}

// runAfterCommit calls the AfterCommit functions if the write has succeeded, and clears them in any case.
func (r *writeRequest) runAfterCommit() {
	if r.err == nil {
		for _, fn := range r.afterCommit {
			fn()
		}
	}
	clear(r.afterCommit)
	r.afterCommit = r.afterCommit[:0]
}

// transactionRef is the context value that links a write function to its request. Requests are reused, so the reference is valid only
// while its generation equals the request's, which is until the function returns.
type transactionRef struct {
	request    *writeRequest
	generation uint64
}

// withTransaction returns the context for the next call of r's write function. The context identifies the transaction until that call
// returns.
func withTransaction(ctx context.Context, r *writeRequest) context.Context {
	return contract.WithinTransaction(ctx, transactionRef{r, r.generation.Load()})
}

// currentRequest returns the request whose write function ctx belongs to. It returns nil if there is none, or if the function has
// returned.
func currentRequest(ctx context.Context) *writeRequest {
	if ref, ok := contract.TransactionOf(ctx).(transactionRef); ok && ref.generation == ref.request.generation.Load() {
		return ref.request
	}
	return nil
}

// errNoTransaction is returned by functions that need the context of a running write function.
var errNoTransaction = errors.New("not inside a transaction of this database")

// AfterCommit calls fn when the transaction that ctx belongs to is on disk, and never after a rollback. fn must not block. On SQLite
// the calls come in the order of the writes, on the writer's goroutine. On PostgreSQL they have no order.
func AfterCommit(ctx context.Context, fn func()) error {
	r := currentRequest(ctx)
	if r == nil {
		return fmt.Errorf("wait for a commit: %w", errNoTransaction)
	}
	r.afterCommit = append(r.afterCommit, fn)
	return nil
}

// WithCommit sends a statement together with the commit of the transaction that ctx belongs to, which saves a round trip. It works
// only on PostgreSQL.
func WithCommit(ctx context.Context, last postgres.CommitStatement) error {
	r := currentRequest(ctx)
	if r == nil || r.session == nil {
		return fmt.Errorf("write with a commit: %w", errNoTransaction)
	}
	if !writeflag.AnyOrder.IsSet(ctx) { // in a group, other writes would run between this write's statements and this one
		r.stopGuessingResults()
	}
	r.commitStatements = append(r.commitStatements, pgdriver.CommitStatement(last))
	return nil
}

type freeingKey struct{}

// Freeing marks the writes of ctx as freeing disk space: they delete more than they add. Only such writes may use the last few
// megabytes of the disk, so that a database which has filled the disk can recover without help.
//
// On PostgreSQL these writes are READ COMMITTED and not SERIALIZABLE, so data that such a write has read may change before it commits.
func Freeing(ctx context.Context) context.Context { return context.WithValue(ctx, freeingKey{}, true) }

// writeNotBegunError wraps the context error of a caller that gave up before its write began.
func writeNotBegunError(module string, err error) error {
	return fmt.Errorf("write to the storage of %s was not begun: %w", module, err)
}
