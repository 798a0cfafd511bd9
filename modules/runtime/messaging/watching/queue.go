package watching

import (
	"sync"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

// These constants limit the number of events in a queue, their total size, and the size of one batch. A batch of one event may
// exceed maxBatchBytes.
const (
	maxQueueEvents = 4096
	maxQueueBytes  = 16 << 20
	maxBatchBytes  = 1 << 20
)

// These are the reasons for dropping an event. They are the values of the label "reason" of the metric holon_watch_dropped_total.
const (
	dropFull        = "full"
	dropUnreachable = "unreachable"
	dropFailed      = "failed"
)

// source says where a copy of an event comes from. The values are sent to other nodes.
type source string

const (
	// fromOnlyNode is the node that has the publisher's SQLite file. There is no other copy.
	fromOnlyNode source = ""
	// fromReplica is the node that has committed the event on PostgreSQL, and fromLog any node that has read it from there.
	fromReplica source = "replica"
	fromLog     source = "log"
)

// event is one copy of an event.
type event struct {
	*model.Event

	source source
}

// eventQueue holds the events that wait to be delivered to one instance of a module. Adding an event never blocks. Only one goroutine
// takes events.
type eventQueue struct {
	watcher *watchingModule
	// ready wakes the goroutine that reads the queue, when there may be new events or dropped events to report.
	ready chan struct{}

	mu      sync.Mutex
	backlog backlog
	// missed holds the tenants whose events were dropped, and of which the receiving instance has not been notified yet.
	missed loss
	// closed is true once the queue accepts no more events.
	closed bool
}

func newQueue(w *watchingModule) *eventQueue {
	return &eventQueue{watcher: w, ready: make(chan struct{}, 1)}
}

// push adds an event. If the queue is full, it drops the oldest events of the tenant that takes the most room.
func (q *eventQueue) push(e event) {
	owned := ownedEvent{event: e, owner: q.watcher.ownerOf(e.Event)}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.watcher.hub.enqueued.Add(1)
	q.backlog.add(owned)
	for q.backlog.bytes > maxQueueBytes {
		q.dropFromLargestLocked(func(s *share) int { return s.bytes })
	}
	if q.backlog.len() > maxQueueEvents {
		q.dropFromLargestLocked(func(s *share) int { return len(s.events) })
	}
	wake.Notify(q.ready)
}

// takeBatch removes and returns up to maxEvents events. It also reports whose events were dropped since the last call. The caller
// must account for the returned events with markFinished or recordDropped.
func (q *eventQueue) takeBatch(maxEvents int) (batch []event, missed loss) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for size := 0; q.backlog.len() > 0 && len(batch) < maxEvents; {
		e := q.backlog.oldest()
		if size += len(e.Data) + len(e.Cause); size > maxBatchBytes && len(batch) > 0 {
			break
		}
		q.backlog.removeOldestOf(e.owner)
		batch = append(batch, e.event)
	}
	missed, q.missed = q.missed, nil
	return batch, missed
}

// markFinished records that count events from this queue have been handled, sent or dropped. Hub.FinishedCount reports the total.
func (q *eventQueue) markFinished(count int) { q.watcher.hub.finished.Add(uint64(count)) }

// recordDropped counts lost events, and reports the loss as reportLoss does.
func (q *eventQueue) recordDropped(events []event, reason string) {
	var lost loss
	for _, e := range events {
		lost.add(q.watcher.ownerOf(e.Event))
	}
	q.reportLoss(lost)
	q.countDropped(len(events), reason)
}

// reportLoss makes the next call of takeBatch return a loss, so that the receiving instance is notified.
func (q *eventQueue) reportLoss(lost loss) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.missed.merge(lost)
	wake.Notify(q.ready)
}

// countDropped adds to the metric of dropped events, and marks the events as finished.
func (q *eventQueue) countDropped(count int, reason string) {
	if count > 0 {
		q.watcher.hub.droppedEvents.WithLabelValues(q.watcher.Name, reason).Add(float64(count))
		q.markFinished(count)
	}
}

// close discards the queued events, and makes the queue ignore new events. It returns how many events it discarded. missed is true if
// events were dropped or discarded, and the watching instance has not been notified of that yet.
func (q *eventQueue) close() (discarded int, missed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	discarded = q.backlog.len()
	for owner := range q.backlog.shares {
		q.missed.add(owner)
	}
	q.backlog = backlog{}
	q.closed = true
	return discarded, len(q.missed) > 0
}

// dropFromLargestLocked drops the oldest event of the tenant whose share is the largest by a measure. The caller holds mu.
func (q *eventQueue) dropFromLargestLocked(size func(*share) int) {
	owner := q.backlog.largestOwner(size)
	q.backlog.removeOldestOf(owner)
	q.missed.add(owner)
	q.countDropped(1, dropFull)
}
