package wire

import (
	"bytes"
	"sync"
	"sync/atomic"
)

// pendingCall is an outgoing call that waits for its response. It is reused through Conn.callPool.
type pendingCall struct {
	done chan struct{}
	body []byte
	err  error
	// report is the encoded list of calls that the remote handler has made. The server sends it only if Request.Measured is set.
	report []byte
	// header is the buffer in which the call's header is encoded.
	header []byte
	// streamOffset is the position of the call's last frame in the outgoing byte stream. The server cannot have run the call unless
	// the writer has reached that position. The writer's lock guards the field.
	streamOffset uint64
	// repeatable is true if the caller will retry on another node when the response is lost.
	repeatable bool
}

// complete sets the call's result and wakes the goroutine that waits in Conn.Call. The caller must first have removed the call from
// the callTable.
func (c *pendingCall) complete(err error) {
	c.err = err
	c.done <- struct{}{}
}

// callTable holds the calls of one Conn that wait for a response, by id. The goroutine that takes a call out of the table owns it.
type callTable struct {
	// count is the size of the table, for readers that do not lock. nodeCount is the sum over all tables of the node.
	count     atomic.Int64
	nodeCount *atomic.Int64

	// mu guards the fields below. It may be locked while the writer's lock is held, but never the other way round.
	mu     sync.Mutex
	byID   map[uint64]*pendingCall
	lastID uint64
}

// add stores a call under the next id and returns that id. It returns 0 if the table already holds limit calls.
func (t *callTable) add(call *pendingCall, limit int) (id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.byID) >= limit {
		return 0
	}
	t.lastID++
	t.byID[t.lastID] = call
	t.addToInFlightCounts(1)
	return t.lastID
}

// take removes a call from the table and returns it. It returns nil if another goroutine has already taken the call.
func (t *callTable) take(id uint64) *pendingCall {
	t.mu.Lock()
	call := t.byID[id]
	delete(t.byID, id)
	t.mu.Unlock()
	if call != nil {
		t.addToInFlightCounts(-1)
	}
	return call
}

// takeAll removes the calls for which match is true, and returns them by id.
func (t *callTable) takeAll(match func(id uint64, call *pendingCall) bool) map[uint64]*pendingCall {
	taken := make(map[uint64]*pendingCall)
	t.mu.Lock()
	for id, call := range t.byID {
		if match(id, call) {
			taken[id] = call
			delete(t.byID, id)
		}
	}
	t.mu.Unlock()
	t.addToInFlightCounts(-len(taken))
	return taken
}

func (t *callTable) has(id uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[id] != nil
}

// setCallTree stores a copy of the encoded list of calls that the remote handler has made. That list arrives just before the response.
// The copy is made under the lock, because a canceled call's memory could otherwise be reused meanwhile.
func (t *callTable) setCallTree(id uint64, report []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if call := t.byID[id]; call != nil {
		call.report = bytes.Clone(report)
	}
}

func (t *callTable) addToInFlightCounts(delta int) {
	t.count.Add(int64(delta))
	t.nodeCount.Add(int64(delta))
}
