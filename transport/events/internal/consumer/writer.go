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

// errRunAlone means that an effect's batch was rolled back, and that the effect must run again alone.
var errRunAlone = errors.New("the batch was rolled back")

// errContended aborts a batch that PostgreSQL has rolled back repeatedly. A long transaction loses to short ones that change the same
// rows, however often it is retried. So the batch's effects are queued again, for smaller batches.
var errContended = errors.New("the batch conflicts with other transactions")

// effectWriter commits the effects of concurrently handled events in shared transactions. A transaction and a savepoint for each would
// cost more than most effects do. Handlers must tolerate running again anyway, so if one effect fails, its batch is rolled back and
// each effect runs alone.
//
// The writer has no goroutine of its own. The goroutine of one waiting effect becomes the leader, and writes the batch.
type effectWriter struct {
	inbox    model.Inbox
	watchdog watchdog

	mu      sync.Mutex
	waiting []*pendingEffect
	// batchesInFlight counts the batches that have a leader. mu guards it, waiting and sizer.
	batchesInFlight int
	sizer           batchSizer
}

// pendingEffect is an effect that waits for its result, or to become the leader of a batch.
type pendingEffect struct {
	effect model.Effect
	// handlerErr is the handler's own result, and timedOut is true if the handler exceeded its timeout.
	handlerErr error
	timedOut   bool
	// runs counts how often the handler has run in its batch, and lastDuration is how long the last run took.
	runs         int
	lastDuration time.Duration
	// inDivisibleBatch is true while the effect is in a batch that could be made smaller.
	inDivisibleBatch bool
	becomeLeader     chan struct{}
	done             chan error
}

func newEffectWriter(cfg *Config) *effectWriter {
	return &effectWriter{
		inbox: cfg.Store.Inbox, sizer: newBatchSizer(cfg.Store.Shared),
		watchdog: watchdog{timeout: cfg.Settings.Timeout, log: cfg.Log},
	}
}

// runOnce runs an effect unless its receipt exists, and reports whether it ran.
func (w *effectWriter) runOnce(ctx context.Context, r model.Receipt, handle func(context.Context) error) (bool, error) {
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
	// While a handler is stuck, other effects run alone instead of queuing behind it, because PostgreSQL has further connections for them.
	err := errRunAlone
	if _, stuck := w.watchdog.anyStuck(); !stuck {
		err = w.runInBatch(ctx, p)
	} else if err := w.watchdog.stuckError(r); err != nil {
		return false, err
	}
	if errors.Is(err, errRunAlone) && (!p.timedOut || p.handlerErr == nil) {
		err = w.runAlone(ctx, p)
	}
	if err != nil && p.timedOut {
		return false, w.watchdog.timeoutError(cmp.Or(p.handlerErr, err))
	}
	return p.effect.Ran, err
}

// runInBatch queues an effect for the next batch, and waits for its result. The caller may become that batch's leader.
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
			if w.withdraw(p) {
				return w.waitTimeoutError(ctx)
			}
		}
	}
}

// runAlone runs an effect in a transaction of its own.
func (w *effectWriter) runAlone(ctx context.Context, p *pendingEffect) (err error) {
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

// waitTimeoutError is the error of an event whose handler has not started in time. It does not count as an attempt.
func (w *effectWriter) waitTimeoutError(ctx context.Context) error {
	if r, stuck := w.watchdog.anyStuck(); stuck {
		return status.New(status.Unavailable, "", "the store waits for the handler of %s on event %s", r.Subscriber, r.Event)
	}
	return status.New(status.Unavailable, "", "timed out waiting for the store").WithCause(ctx.Err())
}

// writeBatch commits the leader's effect together with waiting ones, and then appoints the next leader.
func (w *effectWriter) writeBatch(ctx context.Context, leader *pendingEffect) {
	batch := w.collectBatch(leader)
	n := len(batch)
	effects := make([]*model.Effect, n)
	for i, p := range batch {
		effects[i], p.runs, p.inDivisibleBatch = &p.effect, 0, n > parallelBatchSize
	}
	err := errRunAlone
	defer func() { w.finishBatch(batch, err) }()
	// The leader's timeout must not cancel the other effects.
	err = w.inbox.OnceEach(context.WithoutCancel(ctx), effects)
	if err != nil && n > 1 && !errors.Is(err, errContended) && !isStoreFailure(err, batch) {
		err = errRunAlone
	}
}

// finishBatch passes the result to each effect of a batch, or puts a contended batch back at the head of the queue.
func (w *effectWriter) finishBatch(batch []*pendingEffect, err error) {
	w.mu.Lock()
	w.batchesInFlight--
	w.sizer.observe(batch, time.Now())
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

// collectBatch returns the leader and as many waiting effects as fit. It yields the processor as long as more effects keep arriving,
// but never sleeps. Events are delivered many at a time, and otherwise the first of them would get a transaction to itself.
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

// isStoreFailure reports whether a batch failed because its store is unavailable or full. Running each effect alone would then fail
// too, and on a full disk the writer would do nothing else. If a handler has returned such an error itself, the cause may be
// elsewhere, so the effects do run alone.
func isStoreFailure(err error, batch []*pendingEffect) bool {
	return isUnavailable(err) && !slices.ContainsFunc(batch, func(p *pendingEffect) bool { return isUnavailable(p.handlerErr) })
}

// isUnavailable reports whether an error has the code Unavailable or StorageFull.
func isUnavailable(err error) bool {
	c := status.CodeOf(err)
	return c == status.StorageFull || c == status.Unavailable
}

// withdraw removes an effect from the queue. It returns false if a batch has taken the effect already.
func (w *effectWriter) withdraw(p *pendingEffect) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := slices.Index(w.waiting, p)
	if at < 0 {
		return false
	}
	w.waiting = slices.Delete(w.waiting, at, at+1)
	return true
}

// startBatches appoints leaders until the allowed number of batches is in flight. The caller holds mu.
func (w *effectWriter) startBatches() {
	for ; len(w.waiting) > 0 && w.batchesInFlight < w.sizer.concurrency; w.batchesInFlight++ {
		w.waiting[0].becomeLeader <- struct{}{}
		w.waiting = w.waiting[1:]
	}
	if len(w.waiting) == 0 {
		w.waiting = nil
	}
}

// watchdog limits the time that handlers spend in their transaction, and tracks those that exceed it and have not returned. Such a
// handler cannot be abandoned: it has the module's connection, and would continue to write in another transaction.
type watchdog struct {
	timeout time.Duration
	log     *slog.Logger
	// stuck has the receipts of those handlers as its keys.
	stuck sync.Map
}

// run runs a handler with a context that is canceled at the timeout, and reports whether that happened. The context stays valid if the
// handler returns in time.
func (w *watchdog) run(ctx context.Context, r model.Receipt, handle func(context.Context) error) (timedOut bool, err error) {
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

// anyStuck returns the receipt of any handler that is stuck.
func (w *watchdog) anyStuck() (r model.Receipt, found bool) {
	for key := range w.stuck.Range {
		return key.(model.Receipt), true
	}
	return r, false
}

// stuckError returns an error if the handler of this event is stuck, and otherwise nil.
func (w *watchdog) stuckError(r model.Receipt) error {
	if _, stuck := w.stuck.Load(r); !stuck {
		return nil
	}
	return w.timeoutError(errors.New("it ignores its context, and has not returned"))
}

// timeoutError is the error of a handler that has exceeded the timeout. It counts as an attempt, whatever the code of err.
func (w *watchdog) timeoutError(err error) error {
	return fmt.Errorf("the handler takes longer than delivery.timeout (%s) in its transaction: %s", w.timeout, err.Error())
}

// batchSizer decides how an effectWriter divides effects into transactions.
//
// SQLite has one writer, so batches run one at a time. They also do on PostgreSQL while handlers only write, because their statements
// are pipelined. But a handler that reads waits for a round trip each time, so several small batches then run at once. PostgreSQL
// serializes them. If it has to roll back many for that, batches run one at a time again for a while.
type batchSizer struct {
	// concurrency is how many batches may be written at once, and size is the maximum number of effects in each.
	concurrency, size int
	shared            bool
	// sizeLimit caps the size after conflicts. It drops to half of a contended batch, and rises by one with each batch after that.
	sizeLimit int
	// rollbackScore rises with each rollback of a parallel batch, and falls with each batch that ran only once or ran alone.
	rollbackScore int
	// serialUntil is the time until which batches run one at a time.
	serialUntil time.Time
}

const (
	// The batch sizes on SQLite, on PostgreSQL, and on PostgreSQL while handlers read, which keeps rows locked for longer.
	sqliteBatchSize, postgresBatchSize, readingBatchSize = 128, 512, 64
	// In parallel mode, parallelBatches batches of parallelBatchSize effects run at once. More effects in flight would make conflicts
	// more likely.
	parallelBatches, parallelBatchSize = 8, 2
	// minRoundTrip is the duration from which a handler is assumed to have waited for PostgreSQL.
	minRoundTrip = 150 * time.Microsecond
	// maxBatchRuns is how often a batch may run before it is divided.
	maxBatchRuns = 4
	// Batches run one at a time for serialPeriod after rollbackScore has reached maxRollbackScore.
	maxRollbackScore = 24
	serialPeriod     = 30 * time.Second
)

func newBatchSizer(shared bool) batchSizer {
	if shared {
		return batchSizer{concurrency: 1, size: readingBatchSize, sizeLimit: postgresBatchSize, shared: true}
	}
	return batchSizer{concurrency: 1, size: sqliteBatchSize, sizeLimit: postgresBatchSize}
}

// nextSize returns the maximum number of effects in the next batch.
func (s *batchSizer) nextSize() int { return min(s.size, s.sizeLimit) }

// observe adjusts the concurrency and the size after a batch has ended.
func (s *batchSizer) observe(batch []*pendingEffect, now time.Time) {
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
