package watching

import (
	"sync"

	"holon/transport/events"
	"holon/transport/wake"
)

// These constants limit the events in a queue, the sum of their payloads, and the payloads in one batch. A batch ends with the event
// that reaches maxBatchBytes.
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

// queue holds the events that wait for one instance of a watching module. Adding an event never blocks. Only one goroutine takes
// events.
type queue struct {
	watcher *watcher
	// ready wakes the goroutine that reads the queue, when there may be new events or dropped events to report.
	ready chan struct{}

	mu     sync.Mutex
	events []*events.Event
	bytes  int
	// missed is true if events were dropped, and the instance has not been notified yet.
	missed, closed bool
}

func newQueue(w *watcher) *queue { return &queue{watcher: w, ready: make(chan struct{}, 1)} }

// push adds an event, and drops the oldest ones if the queue is full.
func (q *queue) push(e *events.Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.watcher.hub.enqueued.Add(1)
	q.events, q.bytes = append(q.events, e), q.bytes+len(e.Data)
	for len(q.events) > maxQueueEvents || q.bytes > maxQueueBytes {
		q.popLocked()
		q.dropLocked(1, dropFull)
	}
	wake.Notify(q.ready)
}

// take removes and returns up to n events. It also reports whether events were dropped since the last call. The caller must account
// for the returned events with markFinished or drop.
func (q *queue) take(n int) (batch []*events.Event, missed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for before := q.bytes; len(q.events) > 0 && len(batch) < n && before-q.bytes < maxBatchBytes; {
		batch = append(batch, q.popLocked())
	}
	missed, q.missed = q.missed, false
	return batch, missed
}

// markFinished adds n events that have left the queue to the hub's FinishedCount.
func (q *queue) markFinished(n int) { q.watcher.hub.finished.Add(uint64(n)) }

// drop records that events were lost after they left the queue. It adds them to the metric of dropped events, and makes the next call
// of take report missed events. Pass a count of 0 if the events were counted elsewhere.
func (q *queue) drop(n int, reason string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dropLocked(n, reason)
	wake.Notify(q.ready)
}

// close discards the queued events, and makes the queue ignore new events. It returns how many events it discarded. missed is true if
// earlier events were dropped and the watching instance has not been notified of that yet.
func (q *queue) close() (n int, missed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, q.events, q.bytes, q.closed = len(q.events), nil, 0, true
	return n, q.missed
}

// popLocked removes and returns the oldest event. The caller holds mu.
func (q *queue) popLocked() *events.Event {
	e := q.events[0]
	q.events[0] = nil
	q.events, q.bytes = q.events[1:], q.bytes-len(e.Data)
	return e
}

// dropLocked is like drop, but does not wake the reader. The caller holds mu.
func (q *queue) dropLocked(n int, reason string) {
	q.missed = true
	if n > 0 {
		q.watcher.hub.droppedEvents.WithLabelValues(q.watcher.Name, reason).Add(float64(n))
		q.markFinished(n)
	}
}
