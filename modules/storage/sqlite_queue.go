package storage

import (
	"context"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/interruptible"
)

// queueLimit is how many writes may wait before the next waits for room: far more than there are callers in a healthy
// node, and few enough that a stuck disk shows as waiting callers and not as memory.
const queueLimit = 1024

// batchLimit is how many writes share one transaction at most. It bounds how long the first of them waits for the
// last; the gain of sharing a sync has flattened long before.
const batchLimit = 128

// writeQueue passes writes, and requests to pause, from their callers to the writer of an SQLite file.
type writeQueue struct {
	module   string
	metrics  *metrics
	requests chan *request
	// batch is how many writes the writer takes for one transaction at most.
	batch int
	// pause is what asks the writer to stand still, nil when nobody does.
	pause atomic.Pointer[pause]
}

// submit queues r for the writer.
func (q *writeQueue) submit(ctx context.Context, r *request) (reusable bool, err error) {
	// The transaction outlives the caller's patience, so it must not feel it.
	r.ctx = transactionOf(context.WithoutCancel(ctx), r)
	r.after, r.early = r.after[:0], interruptible.Is(ctx)
	r.state.Store(waiting)
	r.queued = time.Now()
	select {
	case q.requests <- r:
	default: // full
		select {
		case q.requests <- r:
		case <-ctx.Done():
			q.metrics.abandoned.Inc()
			return true, left(q.module, ctx.Err())
		}
	}
	select {
	case <-r.done:
	case <-ctx.Done():
		if r.abandon() {
			q.metrics.abandoned.Inc()
			return false, left(q.module, ctx.Err())
		}
		<-r.done
	}
	q.metrics.wait.Observe(r.begun.Sub(r.queued).Seconds())
	return true, r.err
}

// pause asks a writer to stand still between two transactions.
type pause struct {
	begun chan struct{} // closed by the writer when it stands still
	over  chan struct{} // closed by whoever asked when the writer may go on
}

// askPause asks the writer to stand still before its next transaction, and reports false when another has asked
// already. The caller is inside the gate and calls endPause, whether or not the writer stands still by then.
func (q *writeQueue) askPause(p *pause) bool {
	if !q.pause.CompareAndSwap(nil, p) {
		return false
	}
	// A writer without work is woken by a request that it has nothing to do for. With a full queue it is not without.
	nudge := &request{}
	nudge.state.Store(abandoned)
	select {
	case q.requests <- nudge:
	default:
	}
	return true
}

func (q *writeQueue) endPause(p *pause) {
	q.pause.Store(nil) // first, so that the writer does not meet the same pause again
	close(p.over)
}

// standStill is called by the writer between its transactions. It costs one load when nobody asks.
func (q *writeQueue) standStill() {
	if p := q.pause.Load(); p != nil {
		close(p.begun)
		<-p.over
	}
}
