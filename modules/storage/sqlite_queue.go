package storage

import (
	"context"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/interruptible"
)

// maxQueuedWrites is how many writes may wait before the next waits for room: far more than there are callers in a healthy
// node, and few enough that a stuck disk shows as waiting callers and not as memory.
const maxQueuedWrites = 1024

// maxBatchSize is how many writes share one transaction at most. It bounds how long the first of them waits for the
// last; the gain of sharing a sync has flattened long before.
const maxBatchSize = 128

// writeQueue passes writes, and requests to pause, from their callers to the writer of an SQLite file.
type writeQueue struct {
	module   string
	metrics  *metrics
	requests chan *writeRequest
	// batchSize is how many writes the writer takes for one transaction at most.
	batchSize int
	// pause is what asks the writer to stand still, nil when nobody does.
	pause atomic.Pointer[pauseRequest]
}

// submit queues r for the writer.
func (q *writeQueue) submit(ctx context.Context, r *writeRequest) (reusable bool, err error) {
	// The transaction outlives the caller's patience, so it must not feel it.
	r.ctx = withTransaction(context.WithoutCancel(ctx), r)
	r.afterCommit, r.runFirst = r.afterCommit[:0], interruptible.Is(ctx)
	r.state.Store(requestWaiting)
	r.queuedAt = time.Now()
	select {
	case q.requests <- r:
	default: // full
		select {
		case q.requests <- r:
		case <-ctx.Done():
			q.metrics.abandoned.Inc()
			return true, notBegunError(q.module, ctx.Err())
		}
	}
	select {
	case <-r.done:
	case <-ctx.Done():
		if r.abandon() {
			q.metrics.abandoned.Inc()
			return false, notBegunError(q.module, ctx.Err())
		}
		<-r.done
	}
	q.metrics.queueWait.Observe(r.begunAt.Sub(r.queuedAt).Seconds())
	return true, r.err
}

// pauseRequest asks a writer to stand still between two transactions.
type pauseRequest struct {
	paused chan struct{} // closed by the writer when it stands still
	resume chan struct{} // closed by whoever asked when the writer may go on
}

// requestPause asks the writer to stand still before its next transaction, and reports false when another has asked
// already. The caller is inside the gate and calls endPause, whether or not the writer stands still by then.
func (q *writeQueue) requestPause(p *pauseRequest) bool {
	if !q.pause.CompareAndSwap(nil, p) {
		return false
	}
	// A writer without work is woken by a request that it has nothing to do for. With a full queue it is not without.
	wakeUp := &writeRequest{}
	wakeUp.state.Store(requestAbandoned)
	select {
	case q.requests <- wakeUp:
	default:
	}
	return true
}

func (q *writeQueue) endPause(p *pauseRequest) {
	q.pause.Store(nil) // first, so that the writer does not meet the same pause again
	close(p.resume)
}

// pauseIfRequested is called by the writer between its transactions. It costs one load when nobody asks.
func (q *writeQueue) pauseIfRequested() {
	if p := q.pause.Load(); p != nil {
		close(p.paused)
		<-p.resume
	}
}
