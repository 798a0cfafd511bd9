package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"time"

	"holon/transport/events/internal/model"
	"holon/transport/status"
)

// errRunAlone means that a transaction with the handlers of several events was rolled back. Each handler must run again in a
// transaction of its own.
var errRunAlone = errors.New("the batch was rolled back")

// errContended aborts a batch of handlers whose transaction PostgreSQL has rolled back repeatedly. A long transaction always loses to
// short transactions that change the same rows. So the handlers are queued again, to run in smaller batches.
var errContended = errors.New("the batch conflicts with other transactions")

// effectWriter runs the handlers of concurrent events together in one transaction (group commit). Each handler call is an effect.
//
// A transaction or a savepoint for each effect would cost more than most handlers do. So if one effect fails, the whole batch is
// rolled back, and each effect runs again alone. Handlers must tolerate running again anyway.
//
// The writer has no goroutine of its own. The goroutine of one waiting effect becomes the leader, and writes the batch.
type effectWriter struct {
	inbox    model.Inbox
	watchdog handlerWatchdog

	mu      sync.Mutex
	waiting []*pendingEffect
	// batchesInFlight counts the batches that are being collected or written. mu guards this field, waiting and sizer.
	batchesInFlight int
	sizer           batchSizer
}

// pendingEffect is a handler call that is queued in the effectWriter. Its goroutine waits either for the result, or to be chosen to
// write the next batch.
type pendingEffect struct {
	effect model.Effect
	// handlerErr is the handler's own result, and timedOut is true if the handler exceeded its timeout.
	handlerErr error
	timedOut   bool
	// runs counts how often the handler has run in its batch, and lastDuration is how long the last run took.
	runs         int
	lastDuration time.Duration
	// inDivisibleBatch is true while the handler is part of a batch that is large enough to be split after repeated conflicts.
	inDivisibleBatch bool
	becomeLeader     chan struct{}
	done             chan error
}

func newEffectWriter(cfg *Config) *effectWriter {
	return &effectWriter{
		inbox: cfg.Store.Inbox, sizer: newBatchSizer(cfg.Store.Shared),
		watchdog: handlerWatchdog{timeout: cfg.Settings.Timeout, log: cfg.Log},
	}
}

// runWithReceipt runs a handler in a transaction that also writes the receipt r, the record that the event was handled. If the receipt exists
// already, the handler is skipped. The result says whether the handler ran.
func (w *effectWriter) runWithReceipt(ctx context.Context, r model.Receipt, handle func(context.Context) error) (bool, error) {
	p := &pendingEffect{becomeLeader: make(chan struct{}, 1), done: make(chan error, 1)}
	p.effect = model.Effect{Receipt: r, Context: ctx, Run: func(ctx context.Context) error {
		if p.inDivisibleBatch && p.runs >= maxBatchRuns {
			return errContended
		}
		began := time.Now()
		p.timedOut, p.handlerErr = w.watchdog.run(ctx, r, handle)
		p.runs, p.lastDuration = p.runs+1, time.Since(began)
		return p.handlerErr
	}}
	// While a handler is stuck past its timeout, other handlers get transactions of their own instead of queuing behind it. On
	// PostgreSQL they can use other connections.
	err := errRunAlone
	if _, stuck := w.watchdog.findStuckHandler(); !stuck {
		err = w.runInBatch(ctx, p)
	} else if err := w.watchdog.stuckError(r); err != nil {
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
func (w *effectWriter) runInBatch(ctx context.Context, p *pendingEffect) error {
	w.mu.Lock()
	w.waiting = append(w.waiting, p)
	w.startBatches()
	w.mu.Unlock()
	for ctxDone := ctx.Done(); ; ctxDone = nil {
		select {
		case err := <-p.done:
			return err
		case <-p.becomeLeader:
			w.writeBatch(ctx, p)
		case <-ctxDone:
			if w.removeFromQueue(p) {
				return w.waitTimeoutError(ctx)
			}
		}
	}
}

// runInOwnTransaction runs one handler in a transaction of its own.
func (w *effectWriter) runInOwnTransaction(ctx context.Context, p *pendingEffect) (err error) {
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

// writeBatch runs and commits one batch of handlers in the calling goroutine. The batch consists of leader, the caller's own handler,
// and others from the queue. Afterwards it starts the next batch.
func (w *effectWriter) writeBatch(ctx context.Context, leader *pendingEffect) {
	batch := w.collectBatch(leader)
	n := len(batch)
	effects := make([]*model.Effect, n)
	for i, p := range batch {
		effects[i], p.runs, p.inDivisibleBatch = &p.effect, 0, n > parallelBatchSize
	}
	err := errRunAlone
	defer func() { w.finishBatch(batch, err) }()
	// The timeout of the event whose goroutine writes the batch must not cancel the other events.
	err = w.inbox.OnceEach(context.WithoutCancel(ctx), effects)
	if err != nil && n > 1 && !errors.Is(err, errContended) && !isStoreFailure(err, batch) {
		err = errRunAlone
	}
}

// finishBatch passes the transaction's result to each handler call of a batch. If the batch has failed with errContended, its calls
// return to the front of the queue instead.
func (w *effectWriter) finishBatch(batch []*pendingEffect, err error) {
	w.mu.Lock()
	w.batchesInFlight--
	w.sizer.adjustAfterBatch(batch, time.Now())
	if errors.Is(err, errContended) {
		w.sizer.sizeLimit = max(len(batch)/2, parallelBatchSize)
		w.waiting, batch = append(batch, w.waiting...), nil
	}
	w.startBatches()
	w.mu.Unlock()
	for _, p := range batch {
		p.inDivisibleBatch = false
		p.done <- err
	}
}

// collectBatch builds a batch from leader and as many queued handler calls as fit. It yields the processor as long as more calls keep
// arriving, but never sleeps. Events arrive in bursts, and without the yield the first event would get a transaction to itself.
func (w *effectWriter) collectBatch(leader *pendingEffect) []*pendingEffect {
	w.mu.Lock()
	defer w.mu.Unlock()
	for before := -1; len(w.waiting) != before && len(w.waiting) < w.sizer.nextSize()-1; {
		before = len(w.waiting)
		w.mu.Unlock()
		runtime.Gosched()
		w.mu.Lock()
	}
	n := min(len(w.waiting), w.sizer.nextSize()-1)
	batch := append([]*pendingEffect{leader}, w.waiting[:n]...)
	w.waiting = w.waiting[n:]
	return batch
}

// isStoreFailure reports whether a batch failed because the database is unavailable or full. Running each handler alone would then
// fail too, and only keep the writer busy. The result is false if a handler has returned such an error itself, because the cause may
// then be elsewhere.
func isStoreFailure(err error, batch []*pendingEffect) bool {
	return isUnavailable(err) && !slices.ContainsFunc(batch, func(p *pendingEffect) bool { return isUnavailable(p.handlerErr) })
}

// isUnavailable reports whether an error has the code Unavailable or StorageFull.
func isUnavailable(err error) bool {
	c := status.CodeOf(err)
	return c == status.StorageFull || c == status.Unavailable
}

// removeFromQueue removes a handler call from the queue. It returns false if the call is already part of a batch.
func (w *effectWriter) removeFromQueue(p *pendingEffect) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := slices.Index(w.waiting, p)
	if at < 0 {
		return false
	}
	w.waiting = slices.Delete(w.waiting, at, at+1)
	return true
}

// startBatches starts as many batches as may run at once. For each batch, it wakes the goroutine of the first queued handler call to
// write it. The caller holds mu.
func (w *effectWriter) startBatches() {
	for ; len(w.waiting) > 0 && w.batchesInFlight < w.sizer.concurrency; w.batchesInFlight++ {
		w.waiting[0].becomeLeader <- struct{}{}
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
	// stuck is the set of handlers that have exceeded the timeout and not returned. Its keys are the model.Receipts of their events.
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

// stuckError returns an error if the handler of the given event is still running past its timeout, and otherwise nil.
func (w *handlerWatchdog) stuckError(r model.Receipt) error {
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

// batchSizer decides how many handlers run in one transaction (a batch), and how many batches run at once.
//
// On SQLite batches run one at a time, because there is only one writer. On PostgreSQL they also run one at a time while handlers only
// write, because writes are pipelined. A handler that reads must wait for a round trip, so several small batches then run in parallel.
// If PostgreSQL rolls back many of these for serialization conflicts, batches run one at a time again for a while.
type batchSizer struct {
	// concurrency is how many batch transactions may run at once, and size is the maximum number of handlers in each.
	concurrency, size int
	shared            bool
	// sizeLimit caps the batch size after transaction conflicts. It drops to half the size of a batch that kept conflicting, and then
	// rises by one with each batch.
	sizeLimit int
	// rollbackScore measures how much parallel batches conflict. Each rollback of a parallel batch adds 1. Each batch that needed no
	// retry, or did not run in parallel, subtracts 1.
	rollbackScore int
	// serialUntil is the time until which batches run one at a time.
	serialUntil time.Time
}

const (
	// The batch sizes on SQLite, on PostgreSQL, and on PostgreSQL while handlers read, which keeps rows locked for longer.
	sqliteBatchSize, postgresBatchSize, readingBatchSize = 128, 512, 64
	// In parallel mode, up to parallelBatches transactions run at once, each with up to parallelBatchSize handlers. More handlers in
	// flight would make conflicts more likely.
	parallelBatches, parallelBatchSize = 8, 2
	// A handler that takes at least minRoundTrip is assumed to have waited for a response from PostgreSQL.
	minRoundTrip = 150 * time.Microsecond
	// maxBatchRuns is how often a batch's transaction may be tried before the batch is split into smaller batches.
	maxBatchRuns = 4
	// Batches run one at a time for serialPeriod after rollbackScore has reached maxRollbackScore.
	maxRollbackScore = 24
	serialPeriod     = 30 * time.Second
)

func newBatchSizer(onPostgres bool) batchSizer {
	if onPostgres {
		return batchSizer{concurrency: 1, size: readingBatchSize, sizeLimit: postgresBatchSize, shared: true}
	}
	return batchSizer{concurrency: 1, size: sqliteBatchSize, sizeLimit: postgresBatchSize}
}

// nextSize returns the maximum number of handlers in the next batch transaction.
func (s *batchSizer) nextSize() int { return min(s.size, s.sizeLimit) }

// adjustAfterBatch adjusts the size and the number of parallel batches, from the handler durations and rollbacks of a finished batch.
func (s *batchSizer) adjustAfterBatch(batch []*pendingEffect, now time.Time) {
	s.sizeLimit = min(s.sizeLimit+1, postgresBatchSize)
	ran, waited, runs := 0, 0, 0
	for _, effect := range batch {
		ran, runs = ran+min(effect.runs, 1), max(runs, effect.runs)
		if effect.lastDuration >= minRoundTrip {
			waited++
		}
	}
	if !s.shared || ran == 0 {
		return
	}
	if runs == 1 || s.concurrency == 1 {
		s.rollbackScore = max(s.rollbackScore-1, 0)
	} else {
		s.rollbackScore += runs - 1
	}
	if s.rollbackScore >= maxRollbackScore {
		s.rollbackScore, s.serialUntil = 0, now.Add(serialPeriod)
	}
	switch {
	case 2*waited <= ran:
		s.concurrency, s.size = 1, postgresBatchSize
	case now.Before(s.serialUntil):
		s.concurrency, s.size = 1, readingBatchSize
	default:
		s.concurrency, s.size = parallelBatches, parallelBatchSize
	}
}
