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

// request is one write on its way to the writer and back. Whoever moves it out of waiting decides its fate: the
// writer by claiming it, the caller by leaving.
type request struct {
	db    *DB
	ctx   context.Context // what run gets: marked as a transaction's and without an end
	run   func(context.Context) error
	state atomic.Int32
	// repeats says that run may be called again, and guesses that its next run on a server does so (see server.write).
	repeats, guesses bool
	// once says that run must not be called again, not even in strict mode or after a conflict.
	once bool
	// queued is set by the caller, begun and err by the writer before it signals done.
	queued, begun time.Time
	err           error
	done          chan struct{}
	// turn counts how often run has ended: a context of an earlier turn belongs to no transaction any more.
	turn atomic.Uint64
	// ending is held to change turn or sql. sql is what statements of the handle of SQL share of this turn, nil before the first.
	ending sync.Mutex
	sql    *sqldriver.Run
	// tallies are what run has added up for its end. The first sealed ones are older than a savepoint, and nothing is added to them.
	tallies []tallied
	sealed  int
	// after is what run wants done once it is committed.
	after []func()
	// last are statements that go with the commit, on a server.
	last []pgdriver.Last
	// slot is the connection that run writes on, and session that connection on a server.
	slot    int
	session *writeSlot
	// early has it run before the others of its transaction, on a file: see package interruptible.
	early bool
}

const (
	waiting int32 = iota
	claimed
	abandoned
)

// claim reports whether the request is the writer's to run.
func (r *request) claim() bool { return r.state.CompareAndSwap(waiting, claimed) }

// abandon reports whether the caller may leave: the writer has not claimed the request and never will.
func (r *request) abandon() bool { return r.state.CompareAndSwap(waiting, abandoned) }

// settle tells the caller; the request is the caller's again.
func (r *request) settle() { r.done <- struct{}{} }

// call runs the function and turns a panic into its error.
func (r *request) call() (err error) {
	defer func() {
		if unfit := r.endTurn(); err == nil {
			err = unfit
		}
		clear(r.tallies)
		r.tallies, r.sealed = r.tallies[:0], 0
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
func (r *request) writeTallies() error {
	for i := 0; i < len(r.tallies); i++ { // one may begin another
		if err := r.tallies[i].write(r.ctx); err != nil {
			return err
		}
	}
	return nil
}

// endTurn makes the function's context one of no transaction. It returns an error if what the function has written must not be committed.
func (r *request) endTurn() error {
	r.ending.Lock()
	run := r.sql
	r.sql = nil
	r.turn.Add(1)
	r.ending.Unlock()
	if run == nil {
		return nil
	}
	return run.End()
}

// mark is called at a savepoint. undo drops what the function has asked to be done at its end or at its commit since then.
func (r *request) mark() (undo func()) {
	after, last, tallies := len(r.after), len(r.last), len(r.tallies)
	r.sealed = tallies
	return func() {
		r.after, r.last = slices.Delete(r.after, after, len(r.after)), slices.Delete(r.last, last, len(r.last))
		r.tallies, r.sealed = slices.Delete(r.tallies, tallies, len(r.tallies)), tallies
	}
}

// again makes the request ready for another call, after what the one before wrote was undone.
func (r *request) again() {
	clear(r.after)
	r.after, r.ctx = r.after[:0], transactionOf(r.ctx, r)
}

// stopGuessing has the rest of a write function see only true results.
func (r *request) stopGuessing() {
	if r.guesses {
		r.guesses = false
		_ = r.session.use((*pgdriver.Session).StopGuessing) // the next statement tells that it is closed
	}
}

// committed calls what waits for the commit, when there was one.
func (r *request) committed() {
	if r.err == nil {
		for _, fn := range r.after {
			fn()
		}
	}
	clear(r.after)
	r.after = r.after[:0]
}

// member is how a write function is known by its context, as long as it runs: requests are used again.
type member struct {
	r    *request
	turn uint64
}

// transactionOf marks a context as that of a request's write function, for its next run.
func transactionOf(ctx context.Context, r *request) context.Context {
	return contract.WithinTransaction(ctx, member{r, r.turn.Load()})
}

// joined returns the request whose write function ctx belongs to, nil when there is none or it has ended.
func joined(ctx context.Context) *request {
	if m, ok := contract.TransactionOf(ctx).(member); ok && m.turn == m.r.turn.Load() {
		return m.r
	}
	return nil
}

// errOutside is the error of joining a transaction that is not there.
var errOutside = errors.New("not inside a transaction of this database")

// AfterCommit calls fn when the transaction that ctx belongs to is on disk, and never after a rollback. fn must not block. With a file, the
// calls come in the order of the writes, on the writer's goroutine. With a server they have no order.
func AfterCommit(ctx context.Context, fn func()) error {
	r := joined(ctx)
	if r == nil {
		return fmt.Errorf("wait for a commit: %w", errOutside)
	}
	r.after = append(r.after, fn)
	return nil
}

// WithCommit has a statement sent together with the commit of the transaction that ctx belongs to, which saves a message there and back.
// The database must be one that a server keeps.
func WithCommit(ctx context.Context, last postgres.Last) error {
	r := joined(ctx)
	if r == nil || r.session == nil {
		return fmt.Errorf("write with a commit: %w", errOutside)
	}
	if !pgdriver.IsInAnyOrder(ctx) { // in a group, the statements of other writes would come between
		r.stopGuessing()
	}
	r.last = append(r.last, pgdriver.Last(last))
	return nil
}

type freeing struct{}

// Freeing marks the writes of ctx as ones that make room: they remove more than they add. When a disk is full they are
// still taken, so that a store which has filled it by itself gets out of that by itself.
//
// On PostgreSQL these writes are READ COMMITTED and not SERIALIZABLE: what one has read may change before it commits.
func Freeing(ctx context.Context) context.Context { return context.WithValue(ctx, freeing{}, true) }

// left wraps the context error of a caller whose function has not run.
func left(module string, err error) error {
	return fmt.Errorf("write to the storage of %s was not begun: %w", module, err)
}
