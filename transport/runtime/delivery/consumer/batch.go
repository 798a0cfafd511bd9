package consumer

import (
	"context"
	"runtime"
	"slices"
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

const (
	// A batch has at most this many messages, and as many successors.
	sqliteBatchSize   = 128
	postgresBatchSize = 512
	// maxBatchRuns is how often a batch is tried after conflicts. A long transaction would always lose to short ones that change its rows.
	maxBatchRuns = 4
	// A batch is too large if it takes longer than maxBatchTime.
	maxBatchTime = 500 * time.Millisecond
)

// batchWriter runs the handlers of concurrent events in one transaction, a batch, and one batch at a time. If a batch fails, each of its
// handlers must run again alone.
type batchWriter struct {
	callQueue
	inbox model.InboxPort
	// size limits the next batch. It drops to half of a batch that has failed or was slow, and grows up to maxSize while batches are full.
	size, maxSize int
}

func newBatchWriter(ports *model.Ports, goroutines *wake.InFlight) *batchWriter {
	w := &batchWriter{inbox: ports.Inbox, size: sqliteBatchSize, maxSize: sqliteBatchSize}
	if ports.Shared {
		w.maxSize = postgresBatchSize
	}
	w.callQueue = newCallQueue(1, goroutines, w.run)
	return w
}

// run runs first and other waiting calls in one transaction.
func (w *batchWriter) run(first *queuedHandlerCall) {
	batch, all := w.collect(first)
	n := len(all)
	began := time.Now()
	for _, p := range all {
		p.effect.Pipelined = n > 1 // a single handler would have to run again to see its error
	}
	effects := make([]*model.Effect, len(batch))
	for i, p := range batch {
		effects[i] = &p.effect
	}
	err := errGoexit
	defer func() {
		if err != nil && n > 1 && !isStoreFailure(err, all) {
			err = errRunAlone
		}
		for _, p := range batch {
			p.done <- err
		}
	}()
	defer model.RecoverPanic(&err)
	err = w.inbox.HandleBatch(context.WithoutCancel(first.effect.Context), effects) // one event's timeout must not cancel the others
	if n > 1 && (err != nil || time.Since(began) > maxBatchTime) {
		w.size = max(min(n, w.size)/2, 2)
	} else if n >= w.size {
		w.size = min(w.size+1+w.size/8, w.maxSize)
	}
}

// collect returns the calls for the next transaction: first, and as many waiting calls as fit. all has these calls, and then the
// successors that fit.
//
// Events arrive in bursts, and the first event should not get a transaction to itself. So collect yields the processor as long as
// more calls keep arriving. It never sleeps.
func (w *batchWriter) collect(first *queuedHandlerCall) (batch, all []*queuedHandlerCall) {
	batch = append(batch, first)
	for len(batch) < w.size {
		next := w.take()
		if next == nil {
			runtime.Gosched()
			next = w.take()
		}
		if next == nil {
			break
		}
		batch = append(batch, next)
	}
	all = slices.Clip(batch)
	for turn, before := 0, 0; len(all) > before; turn++ { // the keys take turns
		before = len(all)
		for _, p := range batch {
			if turn < len(p.successors) && len(all) < len(batch)+w.size {
				all = append(all, p.successors[turn])
				p.effect.Successors = append(p.effect.Successors, &p.successors[turn].effect)
			}
		}
	}
	return batch, all
}

// isStoreFailure reports whether a batch of handlers failed because the database is unavailable or full. Retrying each handler alone
// is then useless, and would only keep the database's writer busy. An error that a handler has returned does not count, because it may
// come from another service. Nor does a lock, for which perhaps only one handler waits.
func isStoreFailure(err error, batch []*queuedHandlerCall) bool {
	return model.IsUnavailable(err) && status.From(err).Reason != "storage_busy" &&
		!slices.ContainsFunc(batch, func(p *queuedHandlerCall) bool { return model.IsUnavailable(p.handlerErr) })
}
