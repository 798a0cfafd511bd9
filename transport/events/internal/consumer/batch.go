package consumer

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"time"

	"holon/transport/events/internal/model"
	"holon/transport/wake"
)

// errRunAlone means that a handler's work in a batch was rolled back. The handler must run again in a transaction of its own.
var errRunAlone = errors.New("the batch was rolled back")

// errContended aborts a batch of handlers after PostgreSQL has rolled back its transaction several times for conflicts. The handlers
// are queued again, to run in smaller batches. A long transaction would always lose to short transactions that change the same rows.
var errContended = errors.New("the batch conflicts with other transactions")

const (
	// The most handlers in one transaction: on SQLite, on PostgreSQL, on PostgreSQL if the handlers also read, and in each of several
	// parallel transactions. A handler that reads keeps rows locked for longer, and more handlers in flight make conflicts more likely.
	sqliteBatchSize, postgresBatchSize, readingBatchSize, parallelBatchSize = 128, 512, 64, 2
	// A handler that takes at least minRoundTrip is assumed to have waited for a response from PostgreSQL.
	minRoundTrip = 150 * time.Microsecond
	// maxBatchRuns is how often a batch's transaction may be tried before the batch is split into smaller batches.
	maxBatchRuns = 4
	// A batch is too large if it takes longer than maxBatchTime, or if more than one in maxUndoneShare of its handlers is undone.
	maxBatchTime, maxUndoneShare = time.Second, 8
	// The size grows to batchGrowth times the last batch, so that slow statements are noticed before hundreds of them share a round trip.
	batchGrowth = 8
)

// batchWriter runs the handlers of concurrent events in one transaction, a batch. If one of them fails, the batch is rolled back. On
// PostgreSQL, a handler that only writes can fail without the others (model.Effect.Pipelined).
//
// Batches run one at a time, unless their handlers wait for PostgreSQL. Several small batches then run in parallel.
type batchWriter struct {
	inbox      model.Inbox
	onPostgres bool
	// queue.mu guards the fields below it.
	queue callQueue
	// size is how many handlers suit a batch. sizeLimit caps that: it drops to half of a batch that was too large, and then rises by one
	// with each batch.
	size, sizeLimit int
	conflicts       conflictTracker
}

func newBatchWriter(cfg *Config, goroutines *wake.InFlight) *batchWriter {
	w := &batchWriter{inbox: cfg.Ports.Inbox, onPostgres: cfg.Ports.Shared, size: sqliteBatchSize, sizeLimit: postgresBatchSize}
	if w.onPostgres {
		w.size = readingBatchSize
	}
	w.queue = callQueue{run: w.run, goroutines: goroutines, maxWorkers: 1}
	return w
}

// run runs first and other queued calls in one transaction.
func (w *batchWriter) run(first *queuedHandlerCall) {
	batch, all := w.collect(first)
	n, began := len(all), time.Now()
	effects := make([]*model.Effect, n)
	for i, p := range all {
		effects[i], p.runs, p.inDivisibleBatch = &p.effect, 0, n > parallelBatchSize
		p.effect.Pipelined = w.onPostgres && n > 1 // a single handler would have to run again to see its error
	}
	err := errRunAlone
	defer func() { w.finish(batch, all, time.Since(began), err) }()
	err = w.inbox.OnceEach(context.WithoutCancel(first.effect.Context), effects[:len(batch)]) // one event's timeout must not cancel the others
	if err != nil && n > 1 && !errors.Is(err, errContended) && !isStoreFailure(err, all) {
		err = errRunAlone
	}
}

// collect returns the calls for the next transaction: first, and as many queued calls as fit. all has these calls, and then the
// successors that fit.
//
// Events arrive in bursts, and the first event should not get a transaction to itself. So collect yields the processor as long as
// more calls keep arriving. It never sleeps.
func (w *batchWriter) collect(first *queuedHandlerCall) (batch, all []*queuedHandlerCall) {
	q := &w.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	others := min(w.size, w.sizeLimit) - 1
	for before := -1; len(q.waiting) != before && len(q.waiting) < others; {
		before = len(q.waiting)
		q.mu.Unlock()
		runtime.Gosched()
		q.mu.Lock()
	}
	batch = append([]*queuedHandlerCall{first}, q.take(others)...)
	all = slices.Clip(batch)
	limit := min(len(batch)+max(w.size, readingBatchSize), w.sizeLimit) // successors cannot run in parallel batches instead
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
	return batch, all
}

// finish passes a transaction's result to each call in batch. After errContended, the calls return to the queue instead.
func (w *batchWriter) finish(batch, all []*queuedHandlerCall, took time.Duration, err error) {
	if w.onPostgres {
		w.queue.update(func() { w.resize(all, err != nil || took > maxBatchTime, time.Now()) })
	}
	if errors.Is(err, errContended) {
		w.queue.putBack(batch...)
		return
	}
	for _, p := range batch {
		if p.inDivisibleBatch = false; err == nil && p.effect.Undone { // the handler has not seen the errors of its statements yet
			p.done <- errRunAlone
		} else {
			p.done <- err
		}
	}
}

// resize adapts the size and the number of batches to the batch that has just ended. The caller holds queue.mu.
func (w *batchWriter) resize(batch []*queuedHandlerCall, failedOrSlow bool, now time.Time) {
	ran, waited, undone, runs := 0, 0, 0, 0
	for _, call := range batch {
		ran, runs = ran+min(call.runs, 1), max(runs, call.runs)
		if call.lastDuration >= minRoundTrip {
			waited++
		}
		if call.effect.Undone && call.runs > 0 {
			undone++
		}
	}
	if ran == 0 {
		return
	}
	w.sizeLimit = min(w.sizeLimit+1, postgresBatchSize)
	if tooLarge := failedOrSlow || undone > 1+ran/maxUndoneShare; tooLarge && len(batch) > parallelBatchSize {
		w.sizeLimit = max(len(batch)/2, parallelBatchSize)
	}
	switch serial := w.conflicts.record(runs, w.queue.maxWorkers > 1, now); {
	case 2*waited <= ran:
		w.queue.maxWorkers, w.size = 1, min(max(w.size, batchGrowth*len(batch), readingBatchSize), postgresBatchSize)
	case serial:
		w.queue.maxWorkers, w.size = 1, readingBatchSize
	default:
		w.queue.maxWorkers, w.size = parallelTransactions, parallelBatchSize
	}
}

// isStoreFailure reports whether a batch of handlers failed because the database is unavailable or full. Retrying each handler alone
// is then useless, and would only keep the database's writer busy. An error that a handler has returned does not count, because it may
// come from another service.
func isStoreFailure(err error, batch []*queuedHandlerCall) bool {
	return isUnavailable(err) && !slices.ContainsFunc(batch, func(p *queuedHandlerCall) bool { return isUnavailable(p.handlerErr) })
}
