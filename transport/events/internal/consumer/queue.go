package consumer

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"holon/transport/wake"
)

// errNotBegun means that an event's context has ended while its handler waited for the database.
var errNotBegun = errors.New("the handler has not begun")

// callQueue holds the handler calls that wait for a transaction, and starts the goroutines that run them.
type callQueue struct {
	// run runs first, and may take further calls. It must answer or put back each of them.
	run func(first *queuedHandlerCall)
	// goroutines lets the consumer wait for the workers.
	goroutines *wake.InFlight
	// startDelay is for how long a short queue waits for a running worker, before another starts. It may be 0.
	startDelay time.Duration

	mu                  sync.Mutex
	waiting             []*queuedHandlerCall
	workers, maxWorkers int
}

// submit queues a call, and waits for its result.
func (q *callQueue) submit(ctx context.Context, call *queuedHandlerCall) error {
	q.update(func() {
		q.waiting = append(q.waiting, call)
		call.needsWorker = q.startDelay == 0
	})
	if q.startDelay > 0 {
		timer := time.AfterFunc(q.startDelay, func() { q.update(func() { call.needsWorker = true }) })
		defer timer.Stop()
	}
	select {
	case err := <-call.done:
		return err
	case <-ctx.Done():
	}
	q.update(func() {
		if at := slices.Index(q.waiting, call); at >= 0 {
			q.waiting = slices.Delete(q.waiting, at, at+1)
			call.done <- errNotBegun
		}
	})
	return <-call.done
}

// update calls change with mu held, and then starts as many workers as may run.
func (q *callQueue) update(change func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	change()
	for q.shouldStartWorker() {
		first := q.take(1)[0]
		q.workers++
		q.goroutines.Begin() // it is never closed
		go func() {
			defer q.goroutines.End()
			defer q.update(func() { q.workers-- })
			q.run(first)
		}()
	}
}

// callsPerWorker is how many calls may wait for each worker in a short queue.
const callsPerWorker = 4

func (q *callQueue) shouldStartWorker() bool {
	if len(q.waiting) == 0 || q.workers >= q.maxWorkers {
		return false
	}
	return q.waiting[0].needsWorker || len(q.waiting) > callsPerWorker*q.workers
}

// take removes and returns up to limit calls. The caller holds mu.
func (q *callQueue) take(limit int) []*queuedHandlerCall {
	n := min(limit, len(q.waiting))
	taken := slices.Clone(q.waiting[:n])
	clear(q.waiting[:n])
	q.waiting = q.waiting[n:]
	return taken
}

// putBack returns calls to the front of the queue.
func (q *callQueue) putBack(calls ...*queuedHandlerCall) {
	q.update(func() { q.waiting = slices.Concat(calls, q.waiting) })
}

const (
	// parallelTransactions is how many transactions of handlers run at once on PostgreSQL. That leaves half of a module's sessions to
	// requests.
	parallelTransactions = 8
	// When conflictTracker.score reaches maxConflictScore, transactions run one at a time for serialPeriod.
	maxConflictScore = 24
	serialPeriod     = 30 * time.Second
)

// conflictTracker notices that most parallel transactions roll each other back, as they do if all handlers change one row.
type conflictTracker struct {
	// score rises by 1 with each rollback of a parallel transaction, and falls by 1 with any other transaction.
	score       int
	serialUntil time.Time
}

// record counts a transaction that has needed the given number of runs. It reports whether the next ones should run one at a time.
func (t *conflictTracker) record(runs int, wasParallel bool, now time.Time) (serial bool) {
	if runs > 1 && wasParallel {
		t.score += runs - 1
	} else {
		t.score = max(t.score-1, 0)
	}
	if t.score >= maxConflictScore {
		t.score, t.serialUntil = 0, now.Add(serialPeriod)
	}
	return now.Before(t.serialUntil)
}
