package relay

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holon/transport/events/internal/model"
)

// ReadBatchSize is how many deliveries a reader reads from the log at once.
const ReadBatchSize = 1024

// reader keeps a subscriber's queue filled with the open deliveries of the log. It is a cursorReader or a pollReader.
type reader interface {
	// onCommit reports a delivery that this node has just committed. It never blocks.
	onCommit(d model.Delivery)
	// read reads from the log, if there is anything to read and the queue has space. It returns when to call it again; zero means only
	// after the loop was woken.
	read(ctx context.Context) (next time.Time)
	// recheck is called every RecheckInterval, so that the reader can find deliveries of which it was not notified.
	recheck()
	// reread reports that a catch-up may have changed the ids of queued deliveries.
	reread()
	// onRetry and onDrop report that an operator has reset or removed deliveries in the log.
	onRetry(ids map[int64]bool)
	onDrop(ids map[int64]bool)
	// onResultSaved reports that the log has the final result of a delivery.
	onResultSaved(key deliveryKey)
	// isLeader reports whether this node does the work for the subscriber that only one node should do.
	isLeader() bool
	// hasShards reports whether this node delivers any keys to the subscriber. The caller holds queue.mu.
	hasShards() bool
}

// readerBase has the state and the helpers that both readers need.
type readerBase struct {
	cfg        *Config
	subscriber string
	queue      *queue
	outage     *model.Outage
	// generation grows whenever the result of a running read becomes stale. queue.mu guards it.
	generation int
}

func newReaderBase(cfg *Config, subscriber string, q *queue) readerBase {
	return readerBase{cfg: cfg, subscriber: subscriber, queue: q, outage: model.NewOutage(cfg.Log, "deliveries can be read again", "subscriber", subscriber)}
}

// recordRead updates the backoff of reads with the result of one, and logs failures.
func (r *readerBase) recordRead(ctx context.Context, err error) {
	r.queue.mu.Lock()
	if err != nil {
		r.queue.readBackoff.record(time.Now(), fmt.Errorf("could not read deliveries: %w", err))
	} else {
		r.queue.readBackoff.end(time.Now())
	}
	r.queue.mu.Unlock()
	r.outage.Report(ctx, "could not read deliveries", err)
}

// enqueue adds a delivery that was read from the log. The caller holds queue.mu.
//
// It converts the stored due time to the monotonic clock, so that setting the wall clock does not move it. The wall clock may have been
// ahead when the time was stored, so the delay is capped at the longest possible one, including jitter.
func (r *readerBase) enqueue(d model.Delivery) *queuedDelivery {
	if !d.Due.IsZero() {
		now, maxDelay := time.Now(), maxPause
		for _, delay := range r.cfg.Settings.Retry {
			maxDelay = max(maxDelay, delay)
		}
		d.Due = now.Add(min(d.Due.Sub(now), maxDelay*6/5))
	}
	return r.queue.keys.add(d)
}

// cursorReader is the reader for SQLite, where ids ascend in the order of commits and this node is the only writer. It normally receives
// each delivery in memory. It reads the log only while it is behind: after a start, after the queue was full, and on a recheck.
// queue.mu guards its fields.
type cursorReader struct {
	readerBase
	// cursor is the highest id that has been queued or skipped, and latest the highest id that onCommit has reported.
	cursor, latest int64
	// alreadyQueued has the ids that were in the queue when the cursor was moved back, so that they are not added twice.
	alreadyQueued map[int64]bool
}

// onCommit is called in the order of ids.
func (r *cursorReader) onCommit(d model.Delivery) {
	q := r.queue
	q.mu.Lock()
	r.latest = max(r.latest, d.ID)
	switch {
	case q.behind || d.ID <= r.cursor:
	case q.keys.full():
		q.behind = true
	default:
		q.keys.add(d)
		r.cursor = d.ID
	}
	q.mu.Unlock()
	q.notify()
}

func (r *cursorReader) read(ctx context.Context) (next time.Time) {
	q := r.queue
	for {
		q.mu.Lock()
		if q.behind && q.readBackoff.remaining(time.Now()) > 0 {
			next = q.readBackoff.until
		}
		if !q.behind || !next.IsZero() || !q.keys.wantsMore() || ctx.Err() != nil {
			q.mu.Unlock()
			return next
		}
		after, latest, generation := r.cursor, r.latest, r.generation // all deliveries up to latest are committed, so the read sees them
		q.mu.Unlock()

		open, skipTo, err := r.readPage(ctx, after)
		r.recordRead(ctx, err)
		q.mu.Lock()
		if err == nil && r.generation == generation {
			r.addPage(open, skipTo, latest)
		}
		q.mu.Unlock()
	}
}

// readPage reads open deliveries of all subscribers above an id. A full page without any for this subscriber is the start of another
// subscriber's backlog, and skipTo is then the id at which that backlog ends.
func (r *cursorReader) readPage(ctx context.Context, after int64) (open []model.Delivery, skipTo int64, err error) {
	open, err = r.cfg.Store.Log.Open(ctx, after, ReadBatchSize)
	if err == nil && len(open) == ReadBatchSize && !slices.ContainsFunc(open, func(d model.Delivery) bool { return d.Subscriber == r.subscriber }) {
		skipTo, err = r.cfg.Store.Log.Skip(ctx, r.subscriber, open[len(open)-1].ID)
	}
	return open, skipTo, err
}

// addPage queues the result of readPage and advances the cursor. latest is r.latest from before the read. The caller holds queue.mu.
func (r *cursorReader) addPage(open []model.Delivery, skipTo, latest int64) {
	q, reachedEnd := r.queue, len(open) < ReadBatchSize
	for _, d := range open {
		if d.Subscriber == r.subscriber && !r.alreadyQueued[d.ID] {
			if q.keys.full() {
				reachedEnd = false
				break
			}
			r.enqueue(d)
		}
		r.cursor = d.ID
	}
	r.cursor = max(r.cursor, skipTo)
	if reachedEnd {
		r.cursor = max(r.cursor, latest)
		if q.behind = r.latest != latest; !q.behind {
			r.alreadyQueued = nil
		}
	}
}

func (r *cursorReader) recheck() {
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	if r.queue.keys.wantsMore() { // otherwise new commits would wait until the queue has space for a read
		r.queue.behind = true
	}
}

// onRetry makes the deliveries due, and moves the cursor back to those that are not queued, such as parked ones. It also ends all pauses,
// because the operator expects the deliveries to succeed now.
func (r *cursorReader) onRetry(ids map[int64]bool) {
	q := r.queue
	q.mu.Lock()
	r.generation++
	queued := q.keys.resetAttempts(ids)
	q.readBackoff.skipPause()
	if q.sendBackoff.active() {
		q.sendBackoff.skipPause()
		q.keys.retryPostponed()
	}
	for id := range ids {
		if !queued[id] {
			r.cursor, q.behind, r.alreadyQueued = min(r.cursor, id-1), true, queued
		}
	}
	q.mu.Unlock()
	q.notify()
}

func (r *cursorReader) onDrop(ids map[int64]bool) {
	r.queue.mu.Lock()
	r.generation++
	r.queue.keys.remove(ids)
	r.queue.mu.Unlock()
	r.queue.notify()
}

// reread has nothing to do, because on SQLite a catch-up ends before the first read.
func (*cursorReader) reread()                   {}
func (*cursorReader) onResultSaved(deliveryKey) {}
func (*cursorReader) isLeader() bool            { return true }
func (*cursorReader) hasShards() bool           { return true }
