package storage

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync/atomic"
	"time"
)

// errGoexit is the error of the members of a transaction whose last function called runtime.Goexit, which a failed
// assertion does in a test.
var errGoexit = errors.New("a write function ended its goroutine")

// sqliteWriter is the one goroutine that writes to a database.
type sqliteWriter struct {
	queue        *writeQueue
	tx           *sqliteTransaction
	checkpointer *checkpointer
	space        *freeSpaceWatcher
	vacuumer     *vacuumer
	// endedTransactions counts those that have ended.
	endedTransactions *atomic.Uint64

	// gathered[nextCheck:] wait for their turn; members are in the present transaction.
	batch, running []*writeRequest
	next           int
	// savepointsLeft is how many transactions still get savepoints because one without had to be repeated.
	savepointsLeft int
	beganAt        time.Time
	drained        bool
	stopped        chan struct{} // closed when the queue is closed and all its writes are settled
}

// loop runs transactions until the queue is closed and empty. ctx must not end before.
func (w *sqliteWriter) loop(ctx context.Context) {
	defer func() {
		if w.drained {
			w.vacuumer.timer.Stop()
			close(w.stopped)
			return
		}
		// This goroutine is being ended by the function it ran; another takes over.
		w.finishTransaction(ctx, errGoexit)
		go w.loop(ctx)
	}()
	for w.collectBatch(ctx) {
		w.queue.pauseIfRequested()
		w.runBatch(ctx)
		w.checkpointer.limitJournal(ctx, w.beganAt)
		if nearFull, checked := w.space.checkIfDue(ctx, w.beganAt); checked {
			w.checkpointer.setNearFull(ctx, nearFull)
		}
	}
	w.drained = true
}

// collectBatch waits for a request, takes all others that are there, and reports false at the end of the queue. It never
// waits for a second, but lets those that were just settled run first: most come back with their next write, and at
// 16 callers that makes the transactions twice as large.
func (w *sqliteWriter) collectBatch(ctx context.Context) bool {
	if w.next < len(w.batch) {
		return true
	}
	runtime.Gosched()
	first, ok := w.nextRequest(ctx)
	if !ok {
		return false
	}
	w.batch, w.next = append(w.batch[:0], first), 0
	for len(w.batch) < w.queue.batchSize {
		select {
		case r, ok := <-w.queue.requests:
			if !ok {
				return true
			}
			w.addToBatch(r)
		default:
			return true
		}
	}
	return true
}

// addToBatch gathers a request: last, or if it is early, behind the other early ones.
func (w *sqliteWriter) addToBatch(r *writeRequest) {
	at := len(w.batch)
	for r.runFirst && at > 0 && !w.batch[at-1].runFirst {
		at--
	}
	w.batch = slices.Insert(w.batch, at, r)
}

// nextRequest returns the next request, and reports false at the end of the queue. It looks after the file meanwhile.
func (w *sqliteWriter) nextRequest(ctx context.Context) (*writeRequest, bool) {
	for {
		select {
		case r, ok := <-w.queue.requests:
			w.vacuumer.idle = false
			return r, ok
		case <-w.vacuumer.timer.C:
			w.vacuumer.step(ctx)
		}
	}
}

// runBatch runs the gathered requests in one transaction. Those it did not come to, because the transaction was lost
// before, are left for the next.
func (w *sqliteWriter) runBatch(ctx context.Context) {
	r := w.claimNext()
	if r == nil {
		return
	}
	// A single member is undone with the whole transaction and needs no savepoint.
	alone := w.next == len(w.batch)
	skipSavepoints := !alone && w.canSkipSavepoints(r)
	w.beganAt = time.Now()
	fatal := w.tx.beginChecked(ctx)
	if fatal != nil {
		for w.claimNext() != nil { // what keeps one from beginning keeps all
		}
	}
	for fatal == nil && r != nil {
		r.err, fatal = w.tx.runWrite(ctx, r, alone || skipSavepoints)
		if skipSavepoints && r.err != nil && fatal == nil {
			skipSavepoints, w.savepointsLeft = false, transactionsWithSavepoints
			fatal = w.rerunWithSavepoints(ctx)
		}
		if fatal == nil {
			r = w.claimNext()
		}
	}
	w.finishTransaction(ctx, fatal)
}

// transactionsWithSavepoints is how many transactions get savepoints after one member had failed where there were none.
const transactionsWithSavepoints = 64

// canSkipSavepoints reports whether a transaction can do without savepoints, for which the database copies each page that a write changes: when one
// member fails, all are undone and run again. first is the one that is a member already.
func (w *sqliteWriter) canSkipSavepoints(first *writeRequest) bool {
	if w.savepointsLeft > 0 {
		w.savepointsLeft--
		return false
	}
	return !w.tx.runTwice && first.mayRepeat && !slices.ContainsFunc(w.batch[w.next:], func(r *writeRequest) bool { return !r.mayRepeat })
}

// rerunWithSavepoints undoes what the members have written and runs them again, each with a savepoint.
func (w *sqliteWriter) rerunWithSavepoints(ctx context.Context) (fatal error) {
	w.tx.rollback(ctx)
	fatal = w.tx.begin(ctx)
	for i := 0; fatal == nil && i < len(w.running); i++ {
		r := w.running[i]
		r.resetForRerun()
		r.err, fatal = w.tx.runWrite(ctx, r, false)
	}
	return fatal
}

// claimNext makes the next request whose caller still waits a member, and returns nil when there is none.
func (w *sqliteWriter) claimNext() *writeRequest {
	for w.next < len(w.batch) {
		r := w.batch[w.next]
		w.batch[w.next] = nil
		w.next++
		if r.claim() {
			w.running = append(w.running, r)
			return r
		}
	}
	return nil
}

// finishTransaction ends the transaction and tells its members. With a fatal error, or when no member succeeded, it is rolled
// back; members without an error of their own share the error of the transaction.
func (w *sqliteWriter) finishTransaction(ctx context.Context, fatal error) {
	succeeded := 0
	for _, r := range w.running {
		if r.err == nil {
			succeeded++
		}
	}
	m, err := w.queue.metrics, fatal
	if err == nil && succeeded > 0 {
		err = w.tx.commit(ctx)
	} else {
		w.tx.rollback(ctx)
	}
	w.endedTransactions.Add(1)
	if err == nil {
		// This process may have stood still meanwhile. What was written or found then is of no use to anybody.
		if err = w.tx.ownership.run(ctx); err != nil {
			for _, r := range w.running {
				r.err = err
			}
		}
	}
	switch {
	case err != nil:
		m.lost.Add(float64(succeeded))
	case succeeded > 0:
		w.space.recordCommit()
		m.commits.Inc()
		m.committed.Add(float64(succeeded))
	}
	m.failed.Add(float64(len(w.running) - succeeded))
	m.batchSize.Observe(float64(len(w.running)))
	m.commitDuration.Observe(time.Since(w.beganAt).Seconds())
	for i, r := range w.running {
		if r.err == nil {
			r.err = err
		}
		r.runAfterCommit()
		r.begunAt = w.beganAt
		w.running[i] = nil
		r.signalDone()
	}
	w.running = w.running[:0]
}
