package watching

import (
	"sync"

	"holon/transport/events"
	"holon/transport/wake"
)

// The limits of a queue, and of the payloads in a batch.
const (
	maxQueueEvents = 4096
	maxQueueBytes  = 16 << 20
	maxBatchBytes  = 1 << 20
)

// The reasons for which events are dropped.
const (
	dropFull        = "full"
	dropUnreachable = "unreachable"
	dropFailed      = "failed"
)

// queue holds the events for one instance of a watcher. Writers never wait; one goroutine reads.
type queue struct {
	watcher *watcher
	// ready has a value when there may be something to take.
	ready chan struct{}

	mu     sync.Mutex
	events []*events.Event
	bytes  int
	// missed says that the instance has to be told of dropped events.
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

// take removes up to n events, and the notice of missed ones. The caller passes the events to done or to drop.
func (q *queue) take(n int) (batch []*events.Event, missed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for before := q.bytes; len(q.events) > 0 && len(batch) < n && before-q.bytes < maxBatchBytes; {
		batch = append(batch, q.popLocked())
	}
	missed, q.missed = q.missed, false
	return batch, missed
}

// markFinished records that n taken events need nothing more.
func (q *queue) markFinished(n int) { q.watcher.hub.finished.Add(uint64(n)) }

// drop records that the instance has missed n taken events. With 0 it has missed events that were counted elsewhere.
func (q *queue) drop(n int, reason string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dropLocked(n, reason)
	wake.Notify(q.ready)
}

// close empties the queue for good. It returns how many events it had, and whether a notice of missed ones was waiting.
func (q *queue) close() (n int, missed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, q.events, q.bytes, q.closed = len(q.events), nil, 0, true
	return n, q.missed
}

// The caller of the following methods holds mu.

func (q *queue) popLocked() *events.Event {
	e := q.events[0]
	q.events[0] = nil
	q.events, q.bytes = q.events[1:], q.bytes-len(e.Data)
	return e
}

func (q *queue) dropLocked(n int, reason string) {
	q.missed = true
	if n > 0 {
		q.watcher.hub.droppedEvents.WithLabelValues(q.watcher.Name, reason).Add(float64(n))
		q.markFinished(n)
	}
}
