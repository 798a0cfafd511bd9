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
	"holon/modules/storage/postgres"
	"holon/transport/contract"
	"holon/transport/status"
)

// writeRequest is one write on its way to the writer and back. Whoever moves it out of waiting decides its fate: the
// writer by claiming it, the caller by leaving.
type writeRequest struct {
	db    *DB
	ctx   context.Context // what run gets: marked as a transaction's and without an end
	run   func(context.Context) error
	state atomic.Int32
	// mayRepeat says that run may be called again, and guesses that its next run on a server does so (see server.write).
	mayRepeat, speculative bool
	// runOnce says that run must not be called again, not even in strict mode or after a conflict.
	runOnce bool
	// queuedAt is set by the caller, begun and err by the writer before it signals done.
	queuedAt, begunAt time.Time
	err               error
	done              chan struct{}
	// generation counts how often run has ended: a context of an earlier turn belongs to no transaction any more.
	generation atomic.Uint64
	// endMu is held to change turn or sql. sql is what statements of the handle of SQL share of this turn, nil before the first.
	endMu  sync.Mutex
	sqlRun *sqldriver.Run
	// tallies are what run has added up for its end. The first sealed ones are older than a savepoint, and nothing is added to them.
	tallies       []tallyEntry
	sealedTallies int
	// afterCommit is what run wants done once it is committed.
	afterCommit []func()
	// commitStatements are statements that go with the commit, on a server.
	commitStatements []pgdriver.Last
	// slot is the connection that run writes on, and session that connection on a server.
	slot    int
	session *writeSlot
	// runFirst has it run before the others of its transaction, on a file: see package interruptible.
	runFirst bool
}

const (
	requestWaiting int32 = iota
	requestClaimed
	requestAbandoned
)

// claim reports whether the request is the writer's to run.
func (r *writeRequest) claim() bool { return r.state.CompareAndSwap(requestWaiting, requestClaimed) }

// abandon reports whether the caller may leave: the writer has not claimed the request and never will.
func (r *writeRequest) abandon() bool {
	return r.state.CompareAndSwap(requestWaiting, requestAbandoned)
}

// signalDone tells the caller; the request is the caller's again.
func (r *writeRequest) signalDone() { r.done <- struct{}{} }

// call runs the function and turns a panic into its error.
func (r *writeRequest) call() (err error) {
	defer func() {
		if endErr := r.endRun(); err == nil {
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
	return r.writeTallies()
}

// writeTallies ends a write function that went well.
func (r *writeRequest) writeTallies() error {
	for i := 0; i < len(r.tallies); i++ { // one may begin another
		if err := r.tallies[i].write(r.ctx); err != nil {
			return err
		}
	}
	return nil
}

// endRun makes the function's context one of no transaction. It returns an error if what the function has written must not be committed.
func (r *writeRequest) endRun() error {
	r.endMu.Lock()
	run := r.sqlRun
	r.sqlRun = nil
	r.generation.Add(1)
	r.endMu.Unlock()
	if run == nil {
		return nil
	}
	return run.End()
}

// savepoint is called at a savepoint. undo drops what the function has asked to be done at its end or at its commit since then.
func (r *writeRequest) savepoint() (undo func()) {
	after, last, tallies := len(r.afterCommit), len(r.commitStatements), len(r.tallies)
	r.sealedTallies = tallies
	return func() {
		r.afterCommit, r.commitStatements = slices.Delete(r.afterCommit, after, len(r.afterCommit)), slices.Delete(r.commitStatements, last, len(r.commitStatements))
		r.tallies, r.sealedTallies = slices.Delete(r.tallies, tallies, len(r.tallies)), tallies
	}
}

// resetForRerun makes the request ready for another call, after what the one before wrote was undone.
func (r *writeRequest) resetForRerun() {
	clear(r.afterCommit)
	r.afterCommit, r.ctx = r.afterCommit[:0], withTransaction(r.ctx, r)
}

// stopSpeculating has the rest of a write function see only true results.
func (r *writeRequest) stopSpeculating() {
	if r.speculative {
		r.speculative = false
		_ = r.session.use((*pgdriver.Session).StopGuessing) // the next statement tells that it is closed
	}
}

// runAfterCommit calls what waits for the commit, when there was one.
func (r *writeRequest) runAfterCommit() {
	if r.err == nil {
		for _, fn := range r.afterCommit {
			fn()
		}
	}
	clear(r.afterCommit)
	r.afterCommit = r.afterCommit[:0]
}

// transactionRef is how a write function is known by its context, as long as it runs: requests are used again.
type transactionRef struct {
	request    *writeRequest
	generation uint64
}

// withTransaction marks a context as that of a request's write function, for its next run.
func withTransaction(ctx context.Context, r *writeRequest) context.Context {
	return contract.WithinTransaction(ctx, transactionRef{r, r.generation.Load()})
}

// currentRequest returns the request whose write function ctx belongs to, nil when there is none or it has ended.
func currentRequest(ctx context.Context) *writeRequest {
	if m, ok := contract.TransactionOf(ctx).(transactionRef); ok && m.generation == m.request.generation.Load() {
		return m.request
	}
	return nil
}

// errNoTransaction is the error of joining a transaction that is not there.
var errNoTransaction = errors.New("not inside a transaction of this database")

// AfterCommit calls fn when the transaction that ctx belongs to is on disk, and never after a rollback. fn must not block. With a file, the
// calls come in the order of the writes, on the writer's goroutine. With a server they have no order.
func AfterCommit(ctx context.Context, fn func()) error {
	r := currentRequest(ctx)
	if r == nil {
		return fmt.Errorf("wait for a commit: %w", errNoTransaction)
	}
	r.afterCommit = append(r.afterCommit, fn)
	return nil
}

// WithCommit has a statement sent together with the commit of the transaction that ctx belongs to, which saves a message there and back.
// The database must be one that a server keeps.
func WithCommit(ctx context.Context, last postgres.Last) error {
	r := currentRequest(ctx)
	if r == nil || r.session == nil {
		return fmt.Errorf("write with a commit: %w", errNoTransaction)
	}
	if !pgdriver.IsInAnyOrder(ctx) { // in a group, the statements of other writes would come between
		r.stopSpeculating()
	}
	r.commitStatements = append(r.commitStatements, pgdriver.Last(last))
	return nil
}

type freeingKey struct{}

// Freeing marks the writes of ctx as ones that make room: they remove more than they add. When a disk is full they are
// still taken, so that a store which has filled it by itself gets out of that by itself.
//
// On PostgreSQL these writes are READ COMMITTED and not SERIALIZABLE: what one has read may change before it commits.
func Freeing(ctx context.Context) context.Context { return context.WithValue(ctx, freeingKey{}, true) }

// notBegunError wraps the context error of a caller whose function has not run.
func notBegunError(module string, err error) error {
	return fmt.Errorf("write to the storage of %s was not begun: %w", module, err)
}
