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

// errRunAlone tells an effect that the batch it was in is undone, and that it is to be tried by itself.
var errRunAlone = errors.New("undone with its neighbours")

// errContended ends a batch that the server has rolled back again and again. A long transaction loses to short ones that change the
// same rows, however often it is tried. So the effects of the batch wait again, for smaller batches.
var errContended = errors.New("the batch conflicts with other transactions")

// effectWriter has the effects of events that are handled at the same time written together. A turn with the store and a way
// back from it for each would cost more than most effects do. Handlers may run again by nature, so a batch in which one
// fails is undone and each is tried alone.
type effectWriter struct {
	inbox    model.Inbox
	watchdog watchdog

	mu      sync.Mutex
	waiting []*pendingEffect
	// batchesInFlight is how many batches are under way.
	batchesInFlight int
	sizer           batchSizer
}

// pendingEffect is an effect that waits for its outcome, or for the word to write what waits.
type pendingEffect struct {
	effect model.Effect
	// handlerErr is what the handler itself returned, and overran says that it passed its time limit.
	handlerErr error
	timedOut   bool
	// runs is how often the handler has run in its batch, and took how long the last time.
	runs         int
	lastDuration time.Duration
	// inDivisibleBatch is set while the turn is in a batch that could be smaller.
	inDivisibleBatch bool
	becomeLeader     chan struct{}
	done             chan error
}

func newEffectWriter(cfg *Config) *effectWriter {
	return &effectWriter{
		inbox: cfg.Inbox, sizer: newBatchSizer(cfg.Inbox.Shared()),
		watchdog: watchdog{timeout: cfg.Settings.Timeout, log: cfg.Log, stuck: make(map[model.Receipt]bool)},
	}
}

// runOnce runs an effect unless it has happened before, and reports whether it ran.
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
	err := errRunAlone
	if _, stuck := w.watchdog.anyStuck(); !stuck {
		err = w.runInBatch(ctx, p)
	} else if err := w.watchdog.stuckError(r); err != nil { // others do not queue behind it: a server has further connections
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

// runInBatch runs an effect with those that wait at the same time.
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

// runAlone runs an effect by itself.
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

// waitTimeoutError is the error of an event that nobody has looked at in its time: it was not refused.
func (w *effectWriter) waitTimeoutError(ctx context.Context) error {
	if r, stuck := w.watchdog.anyStuck(); stuck {
		return status.New(status.Unavailable, "", "the store waits for the handler of %s on event %s", r.Subscriber, r.Event)
	}
	return status.New(status.Unavailable, "", "the store did not come to the event in time").WithCause(ctx.Err())
}

// writeBatch writes the leader's effect with those that wait, and hands the lead to the first that has come meanwhile.
func (w *effectWriter) writeBatch(ctx context.Context, leader *pendingEffect) {
	batch := w.collectBatch(leader)
	n := len(batch)
	effects := make([]*model.Effect, n)
	for i, p := range batch {
		effects[i], p.runs, p.inDivisibleBatch = &p.effect, 0, n > parallelBatchSize
	}
	err := errRunAlone
	defer func() { w.finishBatch(batch, err) }()
	// The others are not bound by the patience of the one that leads.
	err = w.inbox.OnceEach(context.WithoutCancel(ctx), effects)
	if err != nil && n > 1 && !errors.Is(err, errContended) && !isStoreFailure(err, batch) {
		err = errRunAlone
	}
}

// finishBatch gives the turns of a batch their outcome, or puts a contended batch back at the head of the queue.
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

// collectBatch returns a batch. It lets those come that are on their way, as long as some do: events are handed over many at a time, and the first of
// them would have a transaction to itself. It waits for none.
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

// isStoreFailure reports whether a batch failed because its store takes nothing just now. Then each by itself would fail as
// well, and on a full disk that is all that would ever be done. What a handler says of itself is another matter, unless it
// only passes on what the store told it, which has a meaning outside of the store alone.
func isStoreFailure(err error, batch []*pendingEffect) bool {
	return isUnavailable(err) && !slices.ContainsFunc(batch, func(p *pendingEffect) bool { return isUnavailable(p.handlerErr) })
}

// isUnavailable reports whether an error says that nothing can be written now.
func isUnavailable(err error) bool {
	c := status.CodeOf(err)
	return c == status.StorageFull || c == status.Unavailable
}

// withdraw takes a turn back that no batch has taken, and reports whether it did.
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

// startBatches hands the lead on, as often as there is room for batches. The caller holds mu.
func (w *effectWriter) startBatches() {
	for ; len(w.waiting) > 0 && w.batchesInFlight < w.sizer.concurrency; w.batchesInFlight++ {
		w.waiting[0].becomeLeader <- struct{}{}
		w.waiting = w.waiting[1:]
	}
	if len(w.waiting) == 0 {
		w.waiting = nil
	}
}

// watchdog bounds the time that handlers take in their transaction, and knows those that have passed it and not returned. A handler
// cannot be left behind: it has the module's connection, and would go on to write in somebody else's transaction.
type watchdog struct {
	timeout time.Duration
	log     *slog.Logger

	mu    sync.Mutex
	stuck map[model.Receipt]bool
}

// run runs a handler with a context that ends at the limit, and reports whether it did. The context does not end when the handler
// returns in time.
func (w *watchdog) run(ctx context.Context, r model.Receipt, handle func(context.Context) error) (timedOut bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(w.timeout, func() {
		w.setStuck(r, true)
		w.log.ErrorContext(ctx, "an event handler holds its transaction for longer than delivery.timeout, and writes of the module wait for it",
			"subscriber", r.Subscriber, "event", r.Event, "limit", w.timeout,
			"hint", "holon events drop "+r.Event+" --subscriber "+r.Subscriber+"; if the handler does not return, restart this node with HOLON_DELIVERY_PARK="+r.Event)
		cancel(context.DeadlineExceeded)
	})
	defer func() {
		if timedOut = !timer.Stop(); timedOut {
			<-ctx.Done()
			w.setStuck(r, false)
		}
	}()
	return false, handle(ctx)
}

func (w *watchdog) setStuck(r model.Receipt, stuck bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if stuck {
		w.stuck[r] = true
	} else {
		delete(w.stuck, r)
	}
}

// anyStuck returns the receipt of a handler that is stuck.
func (w *watchdog) anyStuck() (r model.Receipt, found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for r := range w.stuck {
		return r, true
	}
	return r, false
}

// stuckError returns the refusal of an event whose handler is stuck, nil for another event.
func (w *watchdog) stuckError(r model.Receipt) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stuck[r] {
		return nil
	}
	return w.timeoutError(errors.New("it ignores its context, and has not returned"))
}

// timeoutError is the error of a handler that has passed the limit. It counts as an attempt, whatever the code of err.
func (w *watchdog) timeoutError(err error) error {
	return fmt.Errorf("the handler takes longer than delivery.timeout (%s) in its transaction: %s", w.timeout, err.Error())
}

// batchSizer says how an applier divides effects into transactions. A file has one writer, so there it is one batch after the other. So it is on a
// server as long as handlers only write: their statements travel together. But a handler that reads waits for a round trip each time, and then
// several small batches run at once. The server keeps them in one order. If it has to undo many for that, it is one batch again for a while.
type batchSizer struct {
	// concurrency is how many batches are written at once, and size how many effects each has at most.
	concurrency, size int
	shared            bool
	// sizeLimit caps the size after conflicts. It drops to half of a contended batch, and rises by one with each batch after that.
	sizeLimit int
	// rollbackScore rises with each run of a batch that was undone, and falls with each batch that needed only one.
	rollbackScore int
	// serialUntil is when several batches may be tried again.
	serialUntil time.Time
}

const (
	// The sizes of batches: in a file, on a server, and on a server when handlers wait, which keeps rows locked.
	sqliteBatchSize, postgresBatchSize, readingBatchSize = 128, 512, 64
	// parallelBatches of parallelBatchSize effects run at once. The more effects are under way, the likelier two change the same row.
	parallelBatches, parallelBatchSize = 8, 2
	// minRoundTrip is the least time that a handler takes which waits for a server.
	minRoundTrip = 150 * time.Microsecond
	// maxBatchRuns is how often a batch may run before it is divided.
	maxBatchRuns = 4
	// Batches run one at a time for serialPeriod when undone has reached maxRollbackScore.
	maxRollbackScore = 24
	serialPeriod     = 30 * time.Second
)

func newBatchSizer(shared bool) batchSizer {
	if shared {
		return batchSizer{concurrency: 1, size: readingBatchSize, sizeLimit: postgresBatchSize, shared: true}
	}
	return batchSizer{concurrency: 1, size: sqliteBatchSize, sizeLimit: postgresBatchSize}
}

// nextSize is how many effects the next batch may have.
func (s *batchSizer) nextSize() int { return min(s.size, s.sizeLimit) }

// observe sets the pace by a batch that has ended.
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
