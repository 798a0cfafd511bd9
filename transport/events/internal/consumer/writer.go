package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"holon/transport/events/internal/model"
	"holon/transport/status"
)

// errRunAlone means that a transaction with the handlers of several events was rolled back. Each handler must run again in a
// transaction of its own.
var errRunAlone = errors.New("the batch was rolled back")

// errContended aborts a batch of handlers after PostgreSQL has rolled back its transaction several times for conflicts. The handlers
// are queued again, to run in smaller batches. A long transaction would always lose to short transactions that change the same rows.
var errContended = errors.New("the batch conflicts with other transactions")

// effectWriter runs the handlers of concurrent events together in one transaction (group commit). Each handler call is an effect.
//
// A transaction or a savepoint for each effect would cost more than most handlers do. So if one effect fails, the whole batch is
// rolled back, and each effect runs again alone. Handlers must tolerate running again anyway. On PostgreSQL, an effect that only writes
// can fail without the others (model.Effect.Pipelined).
//
// The writer has no goroutine of its own. It chooses one of the waiting callers, whose goroutine then writes the whole batch.
type effectWriter struct {
	inbox    model.Inbox
	watchdog handlerWatchdog
	// ownTransactions limits how many handlers run alone at once. Otherwise the hundreds of handlers of a failing subscriber would queue
	// for PostgreSQL ahead of the module's other writes.
	ownTransactions *semaphore.Weighted

	mu      sync.Mutex
	waiting []*queuedHandlerCall
	// batchesInFlight counts the batches that are being collected or written. mu guards this field, waiting and sizer.
	batchesInFlight int
	sizer           batchSizer
}

// queuedHandlerCall is a call of an event handler that waits to run in a transaction shared with other handlers (a batch). The caller's
// goroutine waits for the result, and may be chosen to run the batch.
type queuedHandlerCall struct {
	effect model.Effect
	// handlerErr is the handler's own result, and timedOut is true if the handler exceeded its timeout.
	handlerErr error
	timedOut   bool
	// runs counts how often the handler has run in its current batch, whose transaction may be retried. lastDuration is how long the
	// last run took.
	runs         int
	lastDuration time.Duration
	// inDivisibleBatch is true while the handler shares a transaction with so many others that the group can be split. A group is
	// split after repeated transaction conflicts.
	inDivisibleBatch bool
	chosenToWrite    chan struct{}
	done             chan error
	// successors are the calls for the next events of the same key. They can run only in the batch of this call.
	successors []*queuedHandlerCall
}

func newEffectWriter(cfg *Config) *effectWriter {
	maxOwnTransactions := int64(math.MaxInt64) // on SQLite they share commits with the other writes
	if cfg.Ports.Shared {
		maxOwnTransactions = parallelBatches / 2
	}
	return &effectWriter{
		inbox: cfg.Ports.Inbox, sizer: newBatchSizer(cfg.Ports.Shared), ownTransactions: semaphore.NewWeighted(maxOwnTransactions),
		watchdog: handlerWatchdog{timeout: cfg.Settings.Timeout, log: cfg.Log},
	}
}

// newCall returns a call of a handler for runWithReceipt. r is the receipt, the record that the event was handled.
func (w *effectWriter) newCall(ctx context.Context, r model.Receipt, handle func(context.Context) error) *queuedHandlerCall {
	p := &queuedHandlerCall{chosenToWrite: make(chan struct{}, 1), done: make(chan error, 1)}
	p.effect = model.Effect{Receipt: r, Context: ctx, Run: func(ctx context.Context) error {
		if p.inDivisibleBatch && p.runs >= maxBatchRuns {
			return errContended
		}
		began := time.Now()
		p.timedOut, p.handlerErr = w.watchdog.run(ctx, r, handle)
		p.runs, p.lastDuration = p.runs+1, time.Since(began)
		return p.handlerErr
	}}
	return p
}

// runWithReceipt runs a handler in a transaction that also writes its receipt. If the receipt exists already, the handler is skipped. The
// result says whether the handler ran.
func (w *effectWriter) runWithReceipt(ctx context.Context, p *queuedHandlerCall) (bool, error) {
	// While a handler is stuck past its timeout, other handlers get transactions of their own instead of queuing behind it. On
	// PostgreSQL they can use other connections.
	err := errRunAlone
	if _, stuck := w.watchdog.findStuckHandler(); !stuck {
		err = w.runInBatch(ctx, p)
	} else if err := w.watchdog.errorIfStuck(p.effect.Receipt); err != nil {
		return false, err
	}
	if errors.Is(err, errRunAlone) && (!p.timedOut || p.handlerErr == nil) {
		err = w.runInOwnTransaction(ctx, p)
	}
	if err != nil && p.timedOut {
		return false, w.watchdog.timeoutError(cmp.Or(p.handlerErr, err))
	}
	return p.effect.Ran, err
}

// runInBatch queues a handler call for the next batch transaction, and waits for its result. The calling goroutine may be chosen to
// write that batch.
func (w *effectWriter) runInBatch(ctx context.Context, p *queuedHandlerCall) error {
	w.mu.Lock()
	w.waiting = append(w.waiting, p)
	w.startBatches()
	w.mu.Unlock()
	for ctxDone := ctx.Done(); ; ctxDone = nil {
		select {
		case err := <-p.done:
			return err
		case <-p.chosenToWrite:
			w.writeBatch(ctx, p)
		case <-ctxDone:
			if w.removeFromQueue(p) {
				return w.waitTimeoutError(ctx)
			}
		}
	}
}

// runInOwnTransaction runs one handler in a transaction of its own.
func (w *effectWriter) runInOwnTransaction(ctx context.Context, p *queuedHandlerCall) (err error) {
	if _, stuck := w.watchdog.findStuckHandler(); !stuck { // stuck handlers must not use up the limit
		if w.ownTransactions.Acquire(ctx, 1) != nil {
			return w.waitTimeoutError(ctx)
		}
		defer w.ownTransactions.Release(1)
	}
	begun := false
	p.effect.Ran, err = w.inbox.Once(ctx, p.effect.Receipt, func(ctx context.Context) error {
		begun = true
		return p.effect.Run(ctx)
	})
	if ctx.Err() != nil && err != nil && !begun {
		return w.waitTimeoutError(ctx)
	}
	return err
}

// waitTimeoutError returns the error for an event whose context ended while it waited for the database, before its handler started. It
// does not count as a failed attempt.
func (w *effectWriter) waitTimeoutError(ctx context.Context) error {
	if r, stuck := w.watchdog.findStuckHandler(); stuck {
		return status.New(status.Unavailable, "", "the store waits for the handler of %s on event %s", r.Subscriber, r.Event)
	}
	return status.New(status.Unavailable, "", "timed out waiting for the store").WithCause(ctx.Err())
}

// writeBatch runs several handlers in one transaction, in the calling goroutine, and commits it. The batch consists of ownCall, which
// is the caller's own handler call, and other calls from the queue. Afterwards writeBatch starts the next batch.
func (w *effectWriter) writeBatch(ctx context.Context, ownCall *queuedHandlerCall) {
	batch, all, pipelined := w.collectBatch(ownCall)
	n, began := len(all), time.Now()
	effects := make([]*model.Effect, n)
	for i, p := range all {
		effects[i], p.runs, p.inDivisibleBatch = &p.effect, 0, n > parallelBatchSize
		p.effect.Pipelined = pipelined
	}
	err := errRunAlone
	defer func() { w.finishBatch(batch, all, time.Since(began), err) }()
	// This goroutine runs the handlers of other events too. So its own event's timeout must not cancel the transaction.
	err = w.inbox.OnceEach(context.WithoutCancel(ctx), effects[:len(batch)])
	if err != nil && n > 1 && !errors.Is(err, errContended) && !isStoreFailure(err, all) {
		err = errRunAlone
	}
}

// finishBatch passes a transaction's result to each handler call that ran in it. If the transaction was aborted for repeated conflicts
// (errContended), the calls return to the front of the queue instead.
func (w *effectWriter) finishBatch(batch, all []*queuedHandlerCall, took time.Duration, err error) {
	w.mu.Lock()
	w.batchesInFlight--
	w.sizer.adjustAfterBatch(all, took, err != nil && !errors.Is(err, errContended), time.Now())
	if errors.Is(err, errContended) {
		w.sizer.sizeLimit = max(len(all)/2, parallelBatchSize)
		w.waiting, batch = append(batch, w.waiting...), nil
	}
	w.startBatches()
	w.mu.Unlock()
	for _, p := range batch {
		if p.inDivisibleBatch = false; err == nil && p.effect.Undone { // the handler has not seen the errors of its statements yet
			p.done <- errRunAlone
		} else {
			p.done <- err
		}
	}
}

// collectBatch returns the handler calls for the next transaction: ownCall, and as many queued calls as fit. all has these calls, and
// then the successors that fit. pipelined is the value for their model.Effect.Pipelined. A single handler is never pipelined, because it
// would have to run again to see its error.
//
// Events arrive in bursts, and the first event should not get a transaction to itself. So collectBatch yields the processor as long as
// more calls keep arriving. It never sleeps.
func (w *effectWriter) collectBatch(ownCall *queuedHandlerCall) (batch, all []*queuedHandlerCall, pipelined bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for before := -1; len(w.waiting) != before && len(w.waiting) < w.sizer.nextBatchSize()-1; {
		before = len(w.waiting)
		w.mu.Unlock()
		runtime.Gosched()
		w.mu.Lock()
	}
	n := min(len(w.waiting), w.sizer.nextBatchSize()-1)
	batch = append([]*queuedHandlerCall{ownCall}, w.waiting[:n]...)
	w.waiting = w.waiting[n:]
	all = slices.Clip(batch)
	limit := min(len(batch)+max(w.sizer.size, readingBatchSize), w.sizer.sizeLimit) // successors cannot run in parallel batches instead
	for _, p := range batch {
		p.effect.Successors = nil
	}
	for turn, before := 0, 0; len(all) > before; turn++ { // the keys take turns
		before = len(all)
		for _, p := range batch {
			if turn < len(p.successors) && len(all) < limit {
				all, p.effect.Successors = append(all, p.successors[turn]), append(p.effect.Successors, &p.successors[turn].effect)
			}
		}
	}
	return batch, all, len(all) > 1 && w.sizer.mayPipeline(time.Now())
}

// isStoreFailure reports whether a batch of handlers failed because the database is unavailable or full. Retrying each handler alone
// is then useless, and would only keep the database's writer busy. An error that a handler has returned does not count, because it may
// come from another service.
func isStoreFailure(err error, batch []*queuedHandlerCall) bool {
	return isUnavailable(err) && !slices.ContainsFunc(batch, func(p *queuedHandlerCall) bool { return isUnavailable(p.handlerErr) })
}

// isUnavailable reports whether an error has the code Unavailable or StorageFull.
func isUnavailable(err error) bool {
	c := status.CodeOf(err)
	return c == status.StorageFull || c == status.Unavailable
}

// removeFromQueue removes a handler call from the queue. It returns false if the call is already part of a batch.
func (w *effectWriter) removeFromQueue(p *queuedHandlerCall) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := slices.Index(w.waiting, p)
	if at < 0 {
		return false
	}
	w.waiting = slices.Delete(w.waiting, at, at+1)
	return true
}

// startBatches starts as many transactions for the queued handler calls as may run at once. Each transaction is run by the goroutine
// that waits first in the queue, which startBatches wakes. The caller holds mu.
func (w *effectWriter) startBatches() {
	for ; len(w.waiting) > 0 && w.batchesInFlight < w.sizer.concurrency; w.batchesInFlight++ {
		w.waiting[0].chosenToWrite <- struct{}{}
		w.waiting = w.waiting[1:]
	}
	if len(w.waiting) == 0 {
		w.waiting = nil
	}
}

// handlerWatchdog limits the time that handlers spend in their transaction. It also tracks stuck handlers, which have exceeded the limit and
// not returned. A stuck handler cannot be abandoned, because it holds the module's database connection and would write into the next
// transaction.
type handlerWatchdog struct {
	timeout time.Duration
	log     *slog.Logger
	// stuck is the set of handlers that have exceeded the timeout and not returned. Each key is a model.Receipt, which names the
	// subscriber and the event.
	stuck sync.Map
}

// run runs a handler with a context that is canceled at the timeout, and reports whether that happened. The context stays valid if the
// handler returns in time.
func (w *handlerWatchdog) run(ctx context.Context, r model.Receipt, handle func(context.Context) error) (timedOut bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(w.timeout, func() {
		w.stuck.Store(r, true)
		w.log.ErrorContext(ctx, "an event handler holds its transaction for longer than delivery.timeout, and writes of the module wait for it",
			"subscriber", r.Subscriber, "event", r.Event, "limit", w.timeout,
			"hint", "holon events drop "+r.Event+" --subscriber "+r.Subscriber+"; if the handler does not return, restart this node with HOLON_DELIVERY_PARK="+r.Event)
		cancel(context.DeadlineExceeded)
	})
	defer func() {
		if timedOut = !timer.Stop(); timedOut {
			<-ctx.Done()
			w.stuck.Delete(r)
		}
	}()
	return false, handle(ctx)
}

// findStuckHandler reports whether any handler is still running past its timeout, and identifies the event of one such handler.
func (w *handlerWatchdog) findStuckHandler() (r model.Receipt, found bool) {
	for key := range w.stuck.Range {
		return key.(model.Receipt), true
	}
	return r, false
}

// errorIfStuck returns an error if the handler of the given event is still running past its timeout, and otherwise nil.
func (w *handlerWatchdog) errorIfStuck(r model.Receipt) error {
	if _, stuck := w.stuck.Load(r); !stuck {
		return nil
	}
	return w.timeoutError(errors.New("it ignores its context, and has not returned"))
}

// timeoutError returns the error for a handler that has exceeded the timeout. It always counts as a failed attempt, even if err has
// the code Unavailable.
func (w *handlerWatchdog) timeoutError(err error) error {
	return fmt.Errorf("the handler takes longer than delivery.timeout (%s) in its transaction: %s", w.timeout, err.Error())
}
