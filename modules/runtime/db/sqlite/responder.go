package sqlite

import (
	"context"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/write"
)

// maxUnanswered is how many transactions the writer may be ahead of the responder. If the disk is stuck, further writes stay in the queue,
// where their callers can still give up.
const maxUnanswered = 128

// endedTransaction is a transaction that was committed or rolled back, and whose callers still wait.
type endedTransaction struct {
	writes  []*write.Request
	beganAt time.Time
	// err is the error of the transaction as a whole.
	err error
	// restsOn is the syncer's number of the last commit that the transaction has seen or made. Even the error of a failed write, such as
	// "this name is taken", is only true if that commit survives.
	restsOn uint64
}

// responder passes writes their results, in the order of their transactions, once all that they rest on is on disk. It has its own
// goroutine, so that the writer does not wait for the disk, and no caller waits for a later transaction.
type responder struct {
	syncer    *syncer
	ownership *engine.OwnershipCheck
	space     *freeSpaceWatcher
	metrics   *write.Metrics

	waiting chan endedTransaction
	// unanswered counts the transactions in waiting, and the one that the goroutine is answering.
	unanswered atomic.Int32
	stopped    chan struct{}
}

// start starts the responder's goroutine. ctx must not end before stop has returned.
func (r *responder) start(ctx context.Context) {
	r.waiting = make(chan endedTransaction, maxUnanswered)
	r.stopped = make(chan struct{})
	go r.loop(ctx)
}

// stop answers the remaining callers, and ends the goroutine. The writer must have stopped, and the syncer must still run.
func (r *responder) stop() {
	close(r.waiting)
	<-r.stopped
}

// add is called by the writer for each transaction. If there is nothing to wait for, it answers on the writer's goroutine.
func (r *responder) add(ctx context.Context, t endedTransaction) {
	if r.unanswered.Load() == 0 && r.syncer.isSynced(t.restsOn) {
		r.answer(ctx, t)
		return
	}
	r.unanswered.Add(1)
	r.waiting <- t
}

func (r *responder) loop(ctx context.Context) {
	drained := false
	defer func() {
		if drained {
			close(r.stopped)
			return
		}
		// A storage.AfterCommit function has called runtime.Goexit. Continue on a new goroutine.
		r.unanswered.Add(-1)
		go r.loop(ctx)
	}()
	for t := range r.waiting {
		r.answer(ctx, t)
		r.unanswered.Add(-1)
	}
	drained = true
}

// answer waits for the disk, calls the storage.AfterCommit functions, and wakes the callers. A write without an error of its own gets the
// transaction's error.
func (r *responder) answer(ctx context.Context, t endedTransaction) {
	defer func() { // also after runtime.Goexit
		for _, w := range t.writes {
			w.BegunAt = t.beganAt
			w.SignalDone()
		}
	}()
	succeeded := countSucceeded(t.writes)
	refusal := r.confirm(ctx, t)
	if refusal != nil {
		t.err = refusal
	}
	r.recordOutcome(t, succeeded)
	for _, w := range t.writes {
		if w.Err == nil || refusal != nil {
			w.Err = t.err
		}
	}
	for _, w := range t.writes {
		w.RunAfterCommitCallbacks()
	}
}

// confirm waits until all that t rests on is on disk. It returns an error if no write of t may report its result.
func (r *responder) confirm(ctx context.Context, t endedTransaction) error {
	if err := r.syncer.awaitSyncOf(ctx, t.restsOn); err != nil {
		return err
	}
	if t.err != nil {
		return nil
	}
	// The process may have been suspended while another node took over the module. This database is then outdated.
	return r.ownership.Run(ctx)
}

// recordOutcome updates the metrics. succeeded is the number of t's writes without an error of their own.
func (r *responder) recordOutcome(t endedTransaction, succeeded int) {
	m := r.metrics
	switch {
	case t.err != nil:
		m.Lost.Add(float64(succeeded))
	case succeeded > 0:
		r.space.recordCommit()
		m.Commits.Inc()
		m.Committed.Add(float64(succeeded))
	}
	m.Failed.Add(float64(len(t.writes) - succeeded))
	m.BatchSize.Observe(float64(len(t.writes)))
	m.CommitDuration.Observe(time.Since(t.beganAt).Seconds())
}

// countSucceeded returns how many of the writes have no error of their own.
func countSucceeded(writes []*write.Request) (succeeded int) {
	for _, w := range writes {
		if w.Err == nil {
			succeeded++
		}
	}
	return succeeded
}
