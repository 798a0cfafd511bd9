package consumer

import (
	"errors"
	"time"

	"holon/transport/events/internal/model"
	"holon/transport/wake"
)

// maxChainTime is for how long a chain of handlers keeps its connection, for which others may be waiting.
const maxChainTime = 50 * time.Millisecond

// maxChainWait is for how long a handler waits to join a chain. The first receipt of a new chain needs a round trip of its own.
const maxChainWait = 20 * time.Millisecond

var errGoexit = errors.New("the handler has ended its goroutine")

// separateWriter runs each handler in a transaction of its own.
type separateWriter struct {
	inbox model.Inbox
	// chaining is nil unless the inbox is holon's own, on PostgreSQL.
	chaining model.ChainingInbox
	// concurrency is how many handlers run at once, unless most of them conflict. queue.mu guards conflicts.
	concurrency int
	conflicts   conflictTracker
	onPostgres  bool
	queue       callQueue
}

func newSeparateWriter(cfg *Config, goroutines *wake.InFlight) *separateWriter {
	w := &separateWriter{inbox: cfg.Ports.Inbox, onPostgres: cfg.Ports.Shared, concurrency: sqliteBatchSize} // SQLite syncs them together
	if w.onPostgres {
		w.chaining, _ = w.inbox.(model.ChainingInbox)
		w.concurrency = parallelTransactions
	}
	if w.onPostgres && cfg.SharedCommits { // the batches need sessions too
		w.concurrency /= 2
	}
	w.queue = callQueue{run: w.run, goroutines: goroutines, maxWorkers: w.concurrency}
	if w.chaining != nil {
		w.queue.startDelay = maxChainWait
	}
	return w
}

// run runs the handler of current. On PostgreSQL it continues with further calls, whose receipts then need no round trip.
func (w *separateWriter) run(current *queuedHandlerCall) {
	var next *queuedHandlerCall
	began, err := time.Now(), errGoexit
	defer func() {
		w.finish(current, err)
		if next != nil {
			w.queue.putBack(next)
		}
	}()
	if w.chaining == nil {
		err = current.runOnce(w.inbox)
		return
	}
	takeNext := func() *model.Effect {
		w.queue.mu.Lock()
		defer w.queue.mu.Unlock()
		if len(w.queue.waiting) == 0 || w.queue.workers > w.queue.maxWorkers || time.Since(began) > maxChainTime {
			return nil
		}
		next = w.queue.take(1)[0]
		return &next.effect
	}
	advance := func() {
		w.finish(current, nil)
		current, next = next, nil
	}
	err = w.chaining.OnceInTurn(&current.effect, takeNext, advance)
}

func (w *separateWriter) finish(call *queuedHandlerCall, err error) {
	w.queue.update(func() {
		w.queue.maxWorkers = w.concurrency
		if w.conflicts.record(call.runs, w.onPostgres && w.queue.workers > 1, time.Now()) {
			w.queue.maxWorkers = 1
		}
	})
	call.done <- err
}
