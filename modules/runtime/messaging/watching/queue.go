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

// eventQueue holds the events that wait to be delivered to one instance of a module. Adding an event never blocks. Only one goroutine
// takes events.
type eventQueue struct {
	watcher *watchingModule
	// ready wakes the goroutine that reads the queue, when there may be new events or dropped events to report.
	ready chan struct{}

	mu     sync.Mutex
	events []*model.Event
	bytes  int
	// missed is true if events were dropped and the receiving instance has not been notified yet. closed is true once the queue
	// accepts no more events.
	missed, closed bool
}

func newQueue(w *watchingModule) *eventQueue {
	return &eventQueue{watcher: w, ready: make(chan struct{}, 1)}
}

// push adds an event, and drops the oldest ones if the queue is full.
func (q *eventQueue) push(e *model.Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.watcher.hub.enqueued.Add(1)
	q.events, q.bytes = append(q.events, e), q.bytes+len(e.Data)
	for len(q.events) > maxQueueEvents || q.bytes > maxQueueBytes {
		q.popLocked()
		q.recordDroppedLocked(1, dropFull)
	}
	wake.Notify(q.ready)
}

// takeBatch removes and returns up to maxEvents events. It also reports whether events were dropped since the last call. The caller
// must account for the returned events with markFinished or recordDropped.
func (q *eventQueue) takeBatch(maxEvents int) (batch []*model.Event, missed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for size := 0; len(q.events) > 0 && len(batch) < maxEvents; {
		if size += len(q.events[0].Data) + len(q.events[0].Cause); size > maxBatchBytes && len(batch) > 0 {
			break
		}
		batch = append(batch, q.popLocked())
	}
	missed, q.missed = q.missed, false
	return batch, missed
}

// markFinished records that count events from this queue have been handled, sent or dropped. Hub.FinishedCount reports the total.
func (q *eventQueue) markFinished(count int) { q.watcher.hub.finished.Add(uint64(count)) }

// recordDropped records that count events were lost, in the metric of dropped events. The next call of takeBatch then reports the
// loss, so that the receiving instance is notified. A count of 0 causes only the notification.
func (q *eventQueue) recordDropped(count int, reason string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.recordDroppedLocked(count, reason)
	wake.Notify(q.ready)
}

// close discards the queued events, and makes the queue ignore new events. It returns how many events it discarded. missed is true if
// earlier events were dropped and the watching instance has not been notified of that yet.
func (q *eventQueue) close() (discarded int, missed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	discarded, q.events, q.bytes, q.closed = len(q.events), nil, 0, true
	return discarded, q.missed
}

// popLocked removes and returns the oldest event. The caller holds mu.
func (q *eventQueue) popLocked() *model.Event {
	e := q.events[0]
	q.events[0] = nil
	q.events, q.bytes = q.events[1:], q.bytes-len(e.Data)
	return e
}

// recordDroppedLocked records that count events were lost. Unlike recordDropped, it does not wake the goroutine that reads the queue.
// The caller holds mu.
func (q *eventQueue) recordDroppedLocked(count int, reason string) {
	q.missed = true
	if count > 0 {
		q.watcher.hub.droppedEvents.WithLabelValues(q.watcher.Name, reason).Add(float64(count))
		q.markFinished(count)
	}
}
