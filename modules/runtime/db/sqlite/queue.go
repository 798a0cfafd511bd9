package sqlite

import (
	"context"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/write"
	"holon/modules/runtime/db/writeflag"
)

// maxQueuedWrites is the capacity of the queue of writes. A healthy node stays far below it. If the disk is stuck, the limit blocks
// further callers, so that writes do not fill the memory.
const maxQueuedWrites = 1024

// writeQueue passes writes, and requests to pause, from their callers to the writer of an SQLite file.
type writeQueue struct {
	module   string
	metrics  *write.Metrics
	requests chan *write.Request
	// pause is the current request to pause the writer, or nil.
	pause atomic.Pointer[pauseRequest]
}

// submit queues the write r and waits for its result. If ctx ends before the writer goroutine has taken r, submit withdraws r and
// returns at once.
func (q *writeQueue) submit(ctx context.Context, r *write.Request) error {
	// Other writes may share the transaction, so the caller's cancellation must not interrupt it.
	r.ResetForRun(ctx)
	r.Done = make(chan struct{}, 1)
	r.RunFirst = writeflag.Interruptible.IsSet(ctx)
	r.QueuedAt = time.Now()
	select {
	case q.requests <- r:
	default: // the queue is full
		select {
		case q.requests <- r:
		case <-ctx.Done():
			q.metrics.Abandoned.Inc()
			return write.NotBegunError(q.module, ctx.Err())
		}
	}
	select {
	case <-r.Done:
	case <-ctx.Done():
		if r.Abandon() {
			q.metrics.Abandoned.Inc()
			return write.NotBegunError(q.module, ctx.Err())
		}
		<-r.Done
	}
	q.metrics.QueueWait.Observe(r.BegunAt.Sub(r.QueuedAt).Seconds())
	return r.Err
}

// pauseRequest makes the writer pause between two transactions.
type pauseRequest struct {
	paused chan struct{} // closed by the writer once it has paused
	resume chan struct{} // closed by the requester to let the writer continue
}

// requestPause makes the writer goroutine pause before its next transaction. It returns false if another pause is already requested.
// If it returns true, the caller must call endPause, even if the writer has not paused yet. The caller must be counted in
// write.Gate.InFlight, so that the queue stays open.
func (q *writeQueue) requestPause(p *pauseRequest) bool {
	if !q.pause.CompareAndSwap(nil, p) {
		return false
	}
	// Wake an idle writer with a dummy request. It is marked as abandoned, so the writer skips it. If the queue is full, the writer is
	// not idle.
	wakeUp := &write.Request{}
	wakeUp.Abandon()
	select {
	case q.requests <- wakeUp:
	default:
	}
	return true
}

// endPause ends a pause of the writer goroutine that requestPause has requested. If the writer has not paused yet, endPause withdraws
// the request.
func (q *writeQueue) endPause(p *pauseRequest) {
	q.pause.Store(nil) // clear it first, so that the writer cannot see the same request again
	close(p.resume)
}

// pauseIfRequested blocks the writer while a pause is requested. Without a request it costs one atomic load.
func (q *writeQueue) pauseIfRequested() {
	if p := q.pause.Load(); p != nil {
		close(p.paused)
		<-p.resume
	}
}
