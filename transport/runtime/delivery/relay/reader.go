package relay

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
	"uuid"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
)

// ReadBatchSize is how many deliveries a reader reads from the log at once.
const ReadBatchSize = 1024

// maxIDsPerRead limits the rows that one search for a tenant's deliveries passes, because the relay sends nothing meanwhile.
const maxIDsPerRead = 32 * ReadBatchSize

// reader fills a subscriber's in-memory queue with the waiting and retrying deliveries from the event log. It is a cursorReader on
// SQLite, and a pollReader on PostgreSQL.
type reader interface {
	// onCommit reports a delivery that this node has just committed. It never blocks.
	onCommit(d model.Delivery)
	// fillQueue moves deliveries from the log into the queue, if there are any and the queue has space. It returns the time at which to
	// call it again. Zero means that no call is needed until something wakes the delivery loop.
	fillQueue(ctx context.Context) (next time.Time)
	// recheckLog is called every RecheckInterval, so that the reader can find deliveries of which it was not notified.
	recheckLog()
	// reloadQueue makes the reader fill its queue from the log again. The relay calls it after creating deliveries that a new
	// subscriber had missed, because that can change the ids of queued deliveries.
	reloadQueue()
	// onRetry and onDrop tell the reader about an operator's command. The command has reset (onRetry) or removed (onDrop) these
	// deliveries in the log. results has the outcomes that the log lacks.
	onRetry(retried []model.Delivery, results *resultWriter)
	onDrop(ids map[int64]bool)
	// onResultSaved is called when the log has recorded that a delivery succeeded or became a dead letter.
	onResultSaved(key deliveryKey)
	// runsSubscriberMaintenance reports whether this node runs the maintenance for the subscriber, such as the repair after a restore from a backup.
	// Only one node should do that for each subscriber. It need not be the module's leader.
	runsSubscriberMaintenance() bool
	// deliversAnyKeys reports whether this node is responsible for delivering any event keys to the subscriber. The caller holds queue.mu.
	deliversAnyKeys() bool
}

// readerBase has the state and the helpers that the readers of the event log share: cursorReader on SQLite, and pollReader on
// PostgreSQL.
type readerBase struct {
	cfg         *Config
	subscriber  string
	retryDelays []time.Duration
	queue       *queue
	outage      *model.OutageLogger
	// generation is incremented when a read in progress becomes stale, for example after an operator's command. The result of that
	// read is then discarded. queue.mu guards it.
	generation int
}

func newReaderBase(cfg *Config, s contract.Subscriber, q *queue) readerBase {
	return readerBase{cfg: cfg, subscriber: s.Name, retryDelays: s.Retry, queue: q,
		outage: model.NewOutageLogger(cfg.Log, "deliveries can be read again", "subscriber", s.Name)}
}

// recordReadResult records the result of a read of the log. After a failure it logs the error and delays the next read. A success ends that
// backoff.
func (r *readerBase) recordReadResult(ctx context.Context, err error) {
	r.queue.mu.Lock()
	if err != nil {
		r.queue.readBackoff.recordResult(time.Now(), fmt.Errorf("could not read deliveries: %w", err))
	} else {
		r.queue.readBackoff.end(time.Now())
	}
	r.queue.mu.Unlock()
	r.outage.RecordResult(ctx, "could not read deliveries", err)
}

// enqueue adds a delivery that was read from the log to the queue. The caller holds queue.mu.
//
// It converts the stored due time to the monotonic clock, so that setting the wall clock has no effect on it. It also caps the wait at
// the longest retry delay or the requested pause, plus jitter, in case the wall clock was ahead when the time was stored.
func (r *readerBase) enqueue(d model.Delivery) *queuedDelivery {
	savedDue := d.Due
	if !d.Due.IsZero() {
		now := time.Now()
		maxDelay := max(maxPause, model.PauseOf(&d))
		for _, delay := range model.RetryDelaysAfter(d.Reason, r.retryDelays) {
			maxDelay = max(maxDelay, delay)
		}
		d.Due = now.Add(min(d.Due.Sub(now), maxDelay*6/5))
	}
	queued := r.queue.keys.add(d)
	queued.savedDue = savedDue
	if isPauseReason(d.Reason) {
		queued.savedReason = pausedPrefix
	}
	return queued
}

// cursorReader fills a subscriber's queue on SQLite, where this node is the only writer and ids ascend in the order of commits. It
// normally gets each new delivery directly from the commit, without reading the database. It reads the log only after a start, after
// the queue was full, and for a periodic check. queue.mu guards its fields.
type cursorReader struct {
	readerBase
	// cursor is the highest delivery id that has been queued or skipped. latest is the highest delivery id known to be committed.
	cursor, latest int64
	// alreadyQueued keeps deliveries from being queued twice. An operator's retry command makes the reader read part of the log again.
	// This set has the ids of the deliveries that were in the queue at that moment.
	alreadyQueued map[int64]bool
}

// onCommit queues a delivery that has just been committed, unless the queue is full or older deliveries must be read first.
// Relay.Enqueue calls it after each commit, in the order of delivery ids.
func (r *cursorReader) onCommit(d model.Delivery) {
	q := r.queue
	q.mu.Lock()
	r.latest = max(r.latest, d.ID)
	switch {
	case q.behind || d.ID <= r.cursor:
	case q.keys.full():
		q.behind = true
	default:
		if !r.leaveInLog(d) {
			q.keys.add(d)
		}
		r.cursor = d.ID
	}
	q.mu.Unlock()
	q.wakeDeliveryLoop()
}

// leaveInLog reports whether a delivery must stay in the log, because its tenant has no space or has earlier deliveries there. It then
// notes the delivery for refillTenant. The caller holds queue.mu.
func (r *cursorReader) leaveInLog(d model.Delivery) bool {
	keys := r.queue.keys
	tenant := keys.tenantOf(d.Key)
	if keys.unread[tenant] == nil {
		if keys.roomFor(tenant) > 0 {
			return false
		}
		keys.unread[tenant] = &unreadRange{after: d.ID - 1}
	}
	keys.unread[tenant].last = d.ID
	return true
}

func (r *cursorReader) fillQueue(ctx context.Context) (next time.Time) {
	if next := r.refillTenant(ctx); !next.IsZero() {
		r.readNewDeliveries(ctx)
		return next
	}
	return r.readNewDeliveries(ctx)
}

// refillTenant reads one page of the deliveries that leaveInLog has noted. It returns when to call it again.
func (r *cursorReader) refillTenant(ctx context.Context) (next time.Time) {
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	tenant, ok := q.keys.tenantToRefill(q.keys.needsRefillOf)
	if !ok {
		return time.Time{}
	}
	if q.readBackoff.remainingPause(time.Now()) > 0 {
		return q.readBackoff.until
	}
	unread := q.keys.unread[tenant]
	query := model.TenantRange{
		Subscriber: r.subscriber, Tenant: tenant, After: unread.after, UpTo: min(unread.last, unread.after+maxIDsPerRead),
		Limit: min(q.keys.roomFor(tenant), ReadBatchSize),
	}
	generation := r.generation
	q.mu.Unlock()
	open, err := r.cfg.Ports.Log.OpenOfTenant(ctx, query)
	r.recordReadResult(ctx, err)
	q.mu.Lock()
	if err == nil && r.generation == generation {
		r.addPageOfTenant(query, open)
	}
	return time.Now()
}

// addPageOfTenant queues the result of refillTenant's read. The caller holds queue.mu.
func (r *cursorReader) addPageOfTenant(query model.TenantRange, open []model.Delivery) {
	keys := r.queue.keys
	unread := keys.unread[query.Tenant]
	for _, d := range open {
		if keys.full() {
			return
		}
		if !r.alreadyQueued[d.ID] {
			r.enqueue(d)
		}
		unread.after = d.ID
	}
	if len(open) < query.Limit {
		unread.after = query.UpTo
	}
	if unread.after >= unread.last {
		delete(keys.unread, query.Tenant)
	}
}

// readNewDeliveries reads the log from the cursor on. While it passes a tenant's backlog, it lets the relay send after each page.
func (r *cursorReader) readNewDeliveries(ctx context.Context) (next time.Time) {
	q := r.queue
	for {
		q.mu.Lock()
		if q.behind && q.readBackoff.remainingPause(time.Now()) > 0 {
			next = q.readBackoff.until
		}
		if !q.behind || !next.IsZero() || !q.keys.needsRefill() || ctx.Err() != nil {
			q.mu.Unlock()
			return next
		}
		after, latest, generation := r.cursor, r.latest, r.generation // all deliveries up to latest are committed, so the read sees them
		q.mu.Unlock()

		open, skipTo, err := r.readPage(ctx, after)
		r.recordReadResult(ctx, err)
		q.mu.Lock()
		if err == nil && r.generation == generation {
			r.addPage(open, skipTo, latest)
		}
		if len(q.keys.unread) > 0 {
			next = time.Now()
		}
		q.mu.Unlock()
	}
}

// readPage reads one page of the unfinished deliveries with ids above after, for all subscribers. If a full page has nothing for this
// subscriber, the reader has run into another subscriber's backlog. skipTo is then the id at which that backlog ends.
func (r *cursorReader) readPage(ctx context.Context, after int64) (open []model.Delivery, skipTo int64, err error) {
	open, err = r.cfg.Ports.Log.Open(ctx, after, ReadBatchSize)
	if err == nil && len(open) == ReadBatchSize && !slices.ContainsFunc(open, func(d model.Delivery) bool { return d.Subscriber == r.subscriber }) {
		skipTo, err = r.cfg.Ports.Log.Skip(ctx, r.subscriber, open[len(open)-1].ID)
	}
	return open, skipTo, err
}

// addPage queues this subscriber's deliveries from one read of the log, and advances the read position. open and skipTo are the
// results of readPage. latest is the highest id that was known to be committed before the read. The caller holds queue.mu.
func (r *cursorReader) addPage(open []model.Delivery, skipTo, latest int64) {
	q, reachedEnd := r.queue, len(open) < ReadBatchSize
	for _, d := range open {
		if d.Subscriber == r.subscriber && !r.alreadyQueued[d.ID] {
			if q.keys.full() {
				reachedEnd = false
				break
			}
			if !r.leaveInLog(d) {
				r.enqueue(d)
			}
		}
		r.cursor = d.ID
	}
	r.cursor = max(r.cursor, skipTo)
	if reachedEnd {
		r.cursor = max(r.cursor, latest)
		if q.behind = r.latest != latest; !q.behind && len(q.keys.unread) == 0 {
			r.alreadyQueued = nil
		}
	}
}

func (r *cursorReader) recheckLog() {
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	if r.queue.keys.needsRefill() { // otherwise new commits would wait until the queue has space for a read
		r.queue.behind = true
	}
}

// onRetry applies an operator's retry command. Queued deliveries become due at once. For the others, such as dead letters, the reader
// goes back in the log to read them again. All backoff pauses end too, because the operator expects the deliveries to succeed now.
func (r *cursorReader) onRetry(retried []model.Delivery, results *resultWriter) {
	q := r.queue
	q.mu.Lock()
	r.generation++
	q.lastRetryCommand = uuid.NewV7().String()
	ids := make(map[int64]bool)
	for _, d := range retried {
		ids[d.ID] = true
	}
	queued := q.keys.resetAttempts(ids)
	q.readBackoff.skipPause()
	if q.anyGroupBacksOff() {
		q.skipGroupPauses()
		q.keys.retryPostponed()
	}
	skipped := results.unsavedParked(r.subscriber) // the log has them as open, but their keys have moved on
	maps.Copy(skipped, queued)
	for _, d := range retried {
		if queued[d.ID] {
			continue
		}
		if model.IsRetryReason(d.Reason) {
			skipped[d.ID] = r.enqueueIfAhead(d)
		}
		r.rewind(d.ID-1, skipped)
	}
	q.mu.Unlock()
	q.wakeDeliveryLoop()
}

// enqueueIfAhead queues a delivery that was parked, if later deliveries of its key are queued. They could be sent before the next read of
// the log. It reports whether it has queued the delivery. The caller holds queue.mu.
func (r *cursorReader) enqueueIfAhead(d model.Delivery) bool {
	queued := r.queue.keys.byKey[d.Key]
	isAhead := len(queued) > 0 && d.ID < max(queued[0].ID, queued[len(queued)-1].ID)
	if isAhead {
		r.enqueue(d)
	}
	return isAhead
}

// rewind makes the reader read the log again from an id on, and also all that it has left there. The caller holds queue.mu.
func (r *cursorReader) rewind(after int64, queued map[int64]bool) {
	q := r.queue
	r.cursor = min(r.cursor, after)
	for _, unread := range q.keys.unread {
		r.cursor = min(r.cursor, unread.after)
	}
	clear(q.keys.unread)
	q.behind = true
	r.alreadyQueued = queued
}

func (r *cursorReader) onDrop(ids map[int64]bool) {
	r.queue.mu.Lock()
	r.generation++
	r.queue.keys.remove(ids)
	r.queue.mu.Unlock()
	r.queue.wakeDeliveryLoop()
}

// reloadQueue does nothing on SQLite. A reload is needed only if deliveries that a new subscriber has missed are inserted among queued
// deliveries. On SQLite they are inserted before the queue is first filled.
func (*cursorReader) reloadQueue()                    {}
func (*cursorReader) onResultSaved(deliveryKey)       {}
func (*cursorReader) runsSubscriberMaintenance() bool { return true }
func (*cursorReader) deliversAnyKeys() bool           { return true }
