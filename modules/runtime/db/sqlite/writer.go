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

// writer is the single goroutine that writes to an SQLite file. It commits each write before the next begins, so a write that has locked
// a row sees all earlier writes through any connection. Between transactions it checkpoints the write-ahead log, checks the free disk
// space, and shrinks the file.
//
// A write takes these steps:
//
//  1. Engine.RunWrite rejects the write if the disk is full. Otherwise writeQueue.submit queues it, and the caller waits.
//  2. writer.loop takes all queued writes as one batch. It never waits for more writes to arrive.
//  3. writer.runTransaction begins a transaction, and transaction.runWrite runs the function and flushes its tallies.
//  4. writer.finishTransaction commits. If other writes were waiting, it leaves the sync to the syncer, and goes on with them.
//  5. After the sync, the responder calls the storage.AfterCommit functions, and wakes the caller.
//
// If the module declares modules.SharedCommits, the writes of a batch share one transaction instead. Each has a savepoint in it, and the
// commit syncs by itself.
type writer struct {
	queue        *writeQueue
	tx           *transaction
	syncer       *syncer
	responder    *responder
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
	stopped        chan struct{} // closed when the queue is closed and all its writes have run
}

// loop runs transactions until the queue is closed and empty. ctx must not end before that.
func (w *writer) loop(ctx context.Context) {
	defer func() {
		if w.drained {
			w.vacuumer.timer.Stop()
			close(w.stopped)
			return
		}
		// The module's code has called runtime.Goexit. Fail the open transaction, and continue on a new goroutine.
		w.finishTransaction(ctx, errGoexit)
		go w.loop(ctx)
	}()
	for w.collectBatch(ctx) {
		w.queue.pauseIfRequested()
		w.runTransaction(ctx)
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
	for len(w.batch) < write.MaxBatchSize {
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

// addToBatch appends a write to the batch. A write with RunFirst is inserted ahead of all writes without that flag.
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

// runTransaction runs the next write, and as many further writes of the batch as may share its transaction. If SQLite rolls the
// transaction back early, the writes that have not run yet are kept for the next transaction.
func (w *writer) runTransaction(ctx context.Context) {
	// The caller of BeginTx can act on the result of any statement, so that result must not rest on a commit that is not on disk.
	isBeginTx := w.batch[w.next].Origin == sqldriver.FromBeginTx
	if isBeginTx {
		_ = w.syncer.awaitSync(ctx) // after a failed sync, the transaction cannot begin
	}
	r := w.claimNextWrite()
	if r == nil {
		return
	}
	// A single write needs no savepoint, because the whole transaction can be rolled back.
	alone := !w.nextWriteMayJoin()
	mode := syncInCommit
	if !isBeginTx && w.mayShareSync() {
		mode = syncAfterCommit
	}
	w.beganAt = time.Now()
	fatal := w.tx.beginIfWritable(ctx, mode)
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

// mayShareSync reports whether a sync after the next commit may serve other commits too. Otherwise the commit syncs by itself, and no
// read has to wait for it.
func (w *writer) mayShareSync() bool {
	switch {
	case !w.session.separatesWrites:
		return false
	case w.next < len(w.batch), len(w.queue.requests) > 0:
		return true
	default:
		return !w.syncer.isSynced(w.syncer.lastVisible())
	}
}

// nextWriteMayJoin reports whether the batch has another write that may follow in the open transaction.
func (w *writer) nextWriteMayJoin() bool { return w.next < len(w.batch) && !w.session.separatesWrites }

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

// finishTransaction commits the transaction, and hands its writes to the responder. It rolls back instead if fatal is set or no write has
// succeeded.
func (w *writer) finishTransaction(ctx context.Context, fatal error) {
	err := fatal
	if err == nil && countSucceeded(w.running) > 0 {
		err = w.tx.commit(ctx)
	} else {
		w.tx.rollback(ctx)
	}
	w.endedTransactions.Add(1)
	if err != nil && len(w.running) > 1 {
		w.spareInnocentWrites(err)
	}
	ended := endedTransaction{writes: w.running, beganAt: w.beganAt, err: err, restsOn: w.syncer.lastVisible()}
	w.running = nil
	w.responder.add(ctx, ended)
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
