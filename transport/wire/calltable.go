package wire

import (
	"bytes"
	"sync"
	"sync/atomic"
)

// waiter is a call that waits for its answer. Whoever takes it out of the table, reader or caller, has it alone.
type waiter struct {
	done chan struct{}
	body []byte
	err  error
	// report is what the receiver has said of a measured call.
	report []byte
	// head is the call's header as it is sent.
	head []byte
	// begin is where in the stream the frame lies that makes the call run; the writer's lock guards it.
	begin uint64
	// repeatable is that of the request.
	repeatable bool
}

// answer wakes the caller. The waiter is out of the table.
func (w *waiter) answer(err error) {
	w.err = err
	w.done <- struct{}{}
}

// callTable holds the calls of one Conn that wait for a response, by id. The goroutine that takes a call out of the table owns it.
type callTable struct {
	// count is the size of the table, for readers that do not lock. nodeCount is the sum over all tables of the node.
	count     atomic.Int64
	nodeCount *atomic.Int64

	// mu guards the fields below. It may be locked while the writer's lock is held, but never the other way round.
	mu     sync.Mutex
	byID   map[uint64]*waiter
	lastID uint64
}

// add stores a call under the next id and returns that id. It returns 0 if the table already holds limit calls.
func (t *callTable) add(w *waiter, limit int) (id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.byID) >= limit {
		return 0
	}
	t.lastID++
	t.byID[t.lastID] = w
	t.addToCounts(1)
	return t.lastID
}

// take removes a call from the table and returns it. It returns nil if another goroutine has already taken the call.
func (t *callTable) take(id uint64) *waiter {
	t.mu.Lock()
	w := t.byID[id]
	delete(t.byID, id)
	t.mu.Unlock()
	if w != nil {
		t.addToCounts(-1)
	}
	return w
}

// takeAll removes the calls for which match is true, and returns them by id.
func (t *callTable) takeAll(match func(id uint64, w *waiter) bool) map[uint64]*waiter {
	taken := make(map[uint64]*waiter)
	t.mu.Lock()
	for id, w := range t.byID {
		if match(id, w) {
			taken[id] = w
			delete(t.byID, id)
		}
	}
	t.mu.Unlock()
	t.addToCounts(-len(taken))
	return taken
}

func (t *callTable) has(id uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[id] != nil
}

// setReport stores a copy of the report that precedes the response of a measured call. The lock prevents a caller that cancels
// from reusing the call's memory meanwhile.
func (t *callTable) setReport(id uint64, report []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.byID[id]; w != nil {
		w.report = bytes.Clone(report)
	}
}

func (t *callTable) addToCounts(n int) {
	t.count.Add(int64(n))
	t.nodeCount.Add(int64(n))
}
