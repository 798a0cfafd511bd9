package storage

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/interruptible"
	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/sqldriver"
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

// submit hands r to the engine and waits for its outcome. It reports whether r may be used again: not when the caller left while r
// was queued, because then the writer still meets it.
func (d *DB) submit(ctx context.Context, r *request) (reusable bool, err error) {
	if contract.InTransaction(ctx) {
		return true, fmt.Errorf("write to the storage of %s: %w", d.module, ErrInTransaction)
	}
	if err := ctx.Err(); err != nil {
		return true, left(d.module, err)
	}
	if !d.inFlight.Begin() {
		return true, d.notOpen()
	}
	defer d.inFlight.End()
	d.metrics.note(ctx)
	r.db = d
	return d.engine.submit(ctx, r)
}

// submit queues r for the writer.
func (q *writeQueue) submit(ctx context.Context, r *request) (reusable bool, err error) {
	// The transaction outlives the caller's patience, so it must not feel it.
	r.ctx = transactionOf(context.WithoutCancel(ctx), r)
	r.after, r.early = r.after[:0], interruptible.Is(ctx)
	r.state.Store(waiting)
	r.queued = time.Now()
	select {
	case q.requests <- r:
	default: // full
		select {
		case q.requests <- r:
		case <-ctx.Done():
			q.metrics.abandoned.Inc()
			return true, left(q.module, ctx.Err())
		}
	}
	select {
	case <-r.done:
	case <-ctx.Done():
		if r.abandon() {
			q.metrics.abandoned.Inc()
			return false, left(q.module, ctx.Err())
		}
		<-r.done
	}
	q.metrics.wait.Observe(r.begun.Sub(r.queued).Seconds())
	return true, r.err
}

// transactionOf marks a context as that of a request's write function, for its next run.
func transactionOf(ctx context.Context, r *request) context.Context {
	return contract.WithinTransaction(ctx, member{r, r.turn.Load()})
}

// left wraps the context error of a caller whose function has not run.
func left(module string, err error) error {
	return fmt.Errorf("write to the storage of %s was not begun: %w", module, err)
}

// writeQueue passes writes, and requests to pause, from their callers to the writer of an SQLite file.
type writeQueue struct {
	module   string
	metrics  *metrics
	requests chan *request
	// batch is how many writes the writer takes for one transaction at most.
	batch int
	// pause is what asks the writer to stand still, nil when nobody does.
	pause atomic.Pointer[pause]
}

func (f *file) submit(ctx context.Context, r *request) (reusable bool, err error) {
	if err := f.space.admit(ctx); err != nil {
		return true, err
	}
	reusable, err = f.queue.submit(ctx, r)
	return reusable, f.explain(err)
}
