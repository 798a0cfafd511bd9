package sqlite

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	codes "modernc.org/sqlite/lib"

	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/write"
)

// errGoexit is returned if a write function calls runtime.Goexit, as a failed test assertion does. All writes in the same transaction
// get this error.
var errGoexit = errors.New("a write function ended its goroutine")

// writer is the single goroutine that writes to an SQLite file. It takes a batch of writes from the queue, runs them in one
// transaction, and commits them with one sync. Between transactions it checkpoints the write-ahead log, checks the free disk space,
// and shrinks the file.
//
// A write takes these steps:
//
//  1. Engine.RunWrite rejects the write if the disk is full. Otherwise writeQueue.submit queues it, and the caller waits.
//  2. writer.loop takes all queued writes as one batch. It never waits for more writes to arrive.
//  3. writer.runBatch begins a transaction, and transaction.runWrite runs each function and flushes its tallies inside a
//     savepoint.
//  4. writer.finishTransaction commits with one sync, calls the storage.AfterCommit functions, and wakes each caller.
type writer struct {
	queue        *writeQueue
	tx           *transaction
	session      session
	checkpointer *checkpointer
	space        *freeSpaceWatcher
	vacuumer     *vacuumer
	// endedTransactions counts the commits and rollbacks. A moduledb.Cache reads it to learn when a change is complete.
	endedTransactions *atomic.Uint64

	// batch holds the writes that were taken from the queue; those from index next on have not run yet. running holds the writes in
	// the open transaction.
	batch, running []*write.Request
	next           int
	beganAt        time.Time
	drained        bool          // set when loop ends normally, and not by runtime.Goexit
	stopped        chan struct{} // closed when the queue is closed and all its writes have their results
}

// loop runs transactions until the queue is closed and empty. ctx must not end before that.
func (w *writer) loop(ctx context.Context) {
	defer func() {
		if w.drained {
			w.vacuumer.timer.Stop()
			close(w.stopped)
			return
		}
		// A write function has called runtime.Goexit. Fail its transaction, and continue on a new goroutine.
		w.finishTransaction(ctx, errGoexit)
		go w.loop(ctx)
	}()
	for w.collectBatch(ctx) {
		w.queue.pauseIfRequested()
		w.runBatch(ctx)
		w.checkpointer.limitJournalSize(ctx, w.beganAt)
		if nearFull, checked := w.space.checkDiskIfDue(ctx, w.beganAt); checked {
			w.checkpointer.setDiskNearFull(ctx, nearFull)
		}
	}
	w.drained = true
}

// collectBatch waits for one write, and then adds all other queued writes to the batch. It returns false when the queue is closed and
// empty.
//
// It never waits for a second write to arrive, but it yields the processor once. Most callers of the previous batch submit their next
// write in that moment. With 16 callers this doubles the batch size.
func (w *writer) collectBatch(ctx context.Context) bool {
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

// addToBatch appends a write to the batch for the next transaction. A write with RunFirst is inserted ahead of all writes without that
// flag.
func (w *writer) addToBatch(r *write.Request) {
	at := len(w.batch)
	for r.RunFirst && at > 0 && !w.batch[at-1].RunFirst {
		at--
	}
	w.batch = slices.Insert(w.batch, at, r)
}

// nextRequest waits for the next queued write. While it waits, it shrinks the file if necessary. It returns false when the queue is
// closed and empty.
func (w *writer) nextRequest(ctx context.Context) (*write.Request, bool) {
	for {
		select {
		case r, ok := <-w.queue.requests:
			w.vacuumer.idle = false
			return r, ok
		case <-w.vacuumer.timer.C:
			w.vacuumer.runVacuumStep(ctx)
		}
	}
}

// runBatch runs the collected writes in one transaction. If SQLite rolls the transaction back early, the writes that have not run yet
// are kept for the next transaction.
func (w *writer) runBatch(ctx context.Context) {
	r := w.claimNextWrite()
	if r == nil {
		return
	}
	// A single write needs no savepoint, because the whole transaction can be rolled back.
	alone := !w.nextWriteMayJoin()
	w.beganAt = time.Now()
	fatal := w.tx.beginIfWritable(ctx)
	for fatal != nil && w.next < len(w.batch) { // the transaction cannot begin, so all writes of the batch fail
		w.claimNextWrite()
	}
	for fatal == nil && r != nil {
		r.Err, fatal = w.tx.runWrite(ctx, r, alone)
		for r = nil; r == nil && fatal == nil && w.nextWriteMayJoin(); {
			r = w.claimNextWrite()
		}
	}
	w.finishTransaction(ctx, fatal)
}

// nextWriteMayJoin reports whether the batch has another write that may follow the open transaction's. The caller of BeginTx holds the write
// lock, and expects all earlier writes to be committed if it reads through the *sql.DB.
func (w *writer) nextWriteMayJoin() bool {
	if w.next == len(w.batch) || w.session.separatesWrites {
		return false
	}
	next := w.batch[w.next]
	return next.Origin != sqldriver.FromBeginTx || next.Gate.SharesCommits
}

// claimNextWrite takes the next write from the batch, and adds it to w.running. It returns nil if the write's caller has stopped waiting.
func (w *writer) claimNextWrite() *write.Request {
	r := w.batch[w.next]
	w.batch[w.next] = nil
	w.next++
	if !r.TryClaimForWriter() {
		return nil
	}
	r.Session = &w.session
	r.IsFirst = len(w.running) == 0
	w.running = append(w.running, r)
	return r
}

// requeueLostWrites is called when one write has failed the whole transaction. It queues the writes without an error of their own again.
func (w *writer) requeueLostWrites() {
	requeued := 0
	w.running = slices.DeleteFunc(w.running, func(r *write.Request) bool {
		if r.Err != nil || r.RunsOnlyOnce() {
			return false
		}
		r.ResetForRun(r.Ctx)
		r.Requeue()
		w.batch = slices.Insert(w.batch, w.next+requeued, r)
		requeued++
		return true
	})
}

// finishTransaction commits the transaction, and passes each write its result. It rolls back instead if fatal is set or no write has
// succeeded. A write without an error of its own gets the transaction's error.
func (w *writer) finishTransaction(ctx context.Context, fatal error) {
	succeeded := w.countSucceeded()
	err := fatal
	if err == nil && succeeded > 0 {
		err = w.tx.commit(ctx)
	} else {
		w.tx.rollback(ctx)
	}
	w.endedTransactions.Add(1)
	if err != nil && len(w.running) > 1 {
		w.spareInnocentWrites(err)
		succeeded = w.countSucceeded()
	}
	if err == nil {
		// The process may have been suspended while another node took over the module. This database is then outdated, and no write
		// may report a result from it.
		if err = w.tx.ownership.Run(ctx); err != nil {
			for _, r := range w.running {
				r.Err = err
			}
		}
	}
	w.recordOutcome(succeeded, err)
	w.answerCallers(err)
}

// countSucceeded returns how many writes of the transaction have no error of their own.
func (w *writer) countSucceeded() (succeeded int) {
	for _, r := range w.running {
		if r.Err == nil {
			succeeded++
		}
	}
	return succeeded
}

// spareInnocentWrites is called when a transaction of several writes has failed with err. If one write is to blame, the others are queued
// again.
func (w *writer) spareInnocentWrites(err error) {
	last := w.running[len(w.running)-1]
	switch {
	case sqlitefile.PrimaryResultCode(err) == codes.SQLITE_CONSTRAINT:
		w.session.separatesWrites = true
		w.requeueLostWrites()
	case errors.Is(err, errTransactionLost) && last.RunFirst: // such as a handler whose statement hung, and was interrupted
		if last.Err == nil {
			last.Err = err
		}
		w.requeueLostWrites()
	}
}

// recordOutcome updates the metrics after a transaction has ended with err. succeeded is the number of its writes without an error of
// their own.
func (w *writer) recordOutcome(succeeded int, err error) {
	m := w.queue.metrics
	switch {
	case err != nil:
		m.Lost.Add(float64(succeeded))
	case succeeded > 0:
		w.space.recordCommit()
		m.Commits.Inc()
		m.Committed.Add(float64(succeeded))
	}
	m.Failed.Add(float64(len(w.running) - succeeded))
	m.BatchSize.Observe(float64(len(w.running)))
	m.CommitDuration.Observe(time.Since(w.beganAt).Seconds())
}

// answerCallers passes each write of a transaction that has ended with err its result.
func (w *writer) answerCallers(err error) {
	for i, r := range w.running {
		if r.Err == nil {
			r.Err = err
		}
		r.RunAfterCommitCallbacks()
		r.BegunAt = w.beganAt
		w.running[i] = nil
		r.SignalDone()
	}
	w.running = w.running[:0]
}
