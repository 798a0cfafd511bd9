package wire

import (
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/runtime/peers/trust"
	"holon/transport/status"
)

// serverConn is the server's end of a connection, after the handshake. It reads calls, checks them against the limits, and submits
// them to the executor.
type serverConn struct {
	*framedConn
	exec        *callExecutor
	hello       Hello
	connectedAt time.Time
	names       *stringInterner
	// identity is the authenticated identity of the dialer, or nil if the connection is not authenticated.
	identity *trust.Peer
	inFlight atomic.Int64
	// closing is true once the server closes the connection in an orderly way, after its last call. The read error that follows is
	// then no failure.
	closing atomic.Bool
	// tasks waits for the running calls.
	tasks sync.WaitGroup

	// mu guards the fields below. The writer's lock is never taken while it is held.
	mu    sync.Mutex
	calls map[uint64]*callTask
	// highestID is the highest call id received so far. goAwayID is the last call id that the server accepts after it has announced
	// the end of the connection.
	highestID, goAwayID     uint64
	goAwaySent, goAwayAcked bool
	// incompleteCalls counts the chunked calls that are still arriving.
	incompleteCalls int
}

// readLoop handles the dialer's frames until the connection ends or a frame violates the protocol.
func (c *serverConn) readLoop() {
	arriving := make(partialMessages)
	var err error
	for err == nil {
		var f frame
		if f, err = c.in.next(); err == nil {
			err = c.handleFrame(f, arriving)
		}
	}
	if c.closing.Load() {
		err = errClosedLocally
	}
	c.fail(err)
	for _, m := range arriving {
		c.releaseCapacity(m)
	}
}

// handleFrame handles one frame from the dialer. An error ends the connection.
func (c *serverConn) handleFrame(f frame, arriving partialMessages) error {
	switch f.kind {
	case kindCall:
		return c.handleCall(f, arriving)
	case kindChunk:
		return c.handleChunk(f, arriving)
	case kindCancel:
		c.handleCancel(f.id, arriving)
	case kindGoAwayAck:
		return c.handleGoAwayAck(f.id)
	case kindPing:
		c.out.enqueue(kindPong, f.id, nil)
	case kindPong:
	default:
		return malformedf("a frame of kind %d from a dialer", f.kind)
	}
	return nil
}

// handleCall handles the last frame of a call, which is usually its only one, and starts the call.
func (c *serverConn) handleCall(f frame, arriving partialMessages) error {
	m := arriving[f.id]
	if m != nil {
		if err := arriving.finishMessage(f.id, m, f.payload); err != nil {
			c.releaseCapacity(m)
			return err
		}
		defer c.endIncompleteCall() // only after the call is in c.calls, or the connection would appear drained in between
		if !m.keep {
			return nil
		}
		return c.startCall(f.id, m.body, true, m.firstChunkAt)
	}
	drop, err := c.acceptCallID(f.id, false)
	if err != nil || drop || !c.reserveCapacity(f.id, len(f.payload)) {
		return err
	}
	return c.startCall(f.id, f.payload, false, time.Now())
}

// handleChunk adds a chunk to a partial call. The first chunk reserves the memory for the whole call.
func (c *serverConn) handleChunk(f frame, arriving partialMessages) error {
	total, piece, err := parseChunk(f.payload)
	if err != nil {
		return err
	}
	m := arriving[f.id]
	if m == nil {
		drop, err := c.acceptCallID(f.id, true)
		if err != nil || drop {
			return err
		}
		keep := c.reserveCapacity(f.id, total)
		if m, err = arriving.startMessage(f.id, total, keep, time.Now()); err != nil {
			if keep {
				c.exec.heldBytes.Add(-int64(total))
			}
			return err
		}
	}
	return m.appendChunk(total, piece)
}

// acceptCallID checks that a new call's id is higher than all earlier ids. drop is true if the call comes too late, after the server
// has announced the end of the connection. Such a call needs no response, because the calling node fails it when the announcement
// arrives.
func (c *serverConn) acceptCallID(id uint64, chunked bool) (drop bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.goAwaySent && id > c.goAwayID {
		return true, nil
	}
	if id <= c.highestID {
		return false, malformedf("call %d after call %d", id, c.highestID)
	}
	c.highestID = id
	if chunked {
		c.incompleteCalls++
	}
	return false, nil
}

// reserveCapacity reserves size bytes for a call. If a limit is reached, it sends a refusal and returns false.
func (c *serverConn) reserveCapacity(id uint64, size int) bool {
	if int(c.inFlight.Load()) >= c.limits.Calls {
		c.refuseCall(id, reasonCalls, "too many calls are open on this connection")
		return false
	}
	if c.exec.heldBytes.Add(int64(size)) > c.limits.Held {
		c.exec.heldBytes.Add(-int64(size))
		c.refuseCall(id, reasonMemory, "too many large calls are in flight")
		return false
	}
	return true
}

// refuseCall sends an error frame that marks the call as not begun, so that the dialer can retry it elsewhere.
func (c *serverConn) refuseCall(id uint64, reason, message string) {
	c.metrics.countRefusal(reason)
	e := status.New(status.Unavailable, "peer_busy", "%s", message).With(status.DetailRetryAfter, "1")
	c.out.enqueue(kindError, id, appendError(nil, e, true))
}

// errDeadlinePassed is the response to a call that arrives with no time left. Such a call is not run.
var errDeadlinePassed = status.New(status.DeadlineExceeded, "", "the deadline passed before the call arrived")

// startCall parses a complete call and submits it to the executor. Unless ownsMessage is true, message points into the reader's
// buffer, and the body is copied.
func (c *serverConn) startCall(id uint64, message []byte, ownsMessage bool, arrived time.Time) error {
	size := int64(len(message))
	t := c.exec.taskPool.Get().(*callTask)
	header, body, err := cutCallHeader(message)
	var timeLeft time.Duration
	if err == nil {
		timeLeft, err = parseCallHeader(header, &t.request, c.names)
	}
	if err != nil || timeLeft == 0 {
		c.exec.heldBytes.Add(-size)
		c.exec.recycleTask(t)
		if err == nil {
			c.out.enqueue(kindError, id, appendError(nil, errDeadlinePassed, false))
		}
		return err
	}
	if ownsMessage {
		t.body = message
	} else {
		t.body = append(t.body[:0], body...)
		body = t.body
	}
	t.request.Body, t.request.Peer = body, c.identity
	t.conn, t.id, t.heldBytes, t.ctx = c, id, size, new(callContext)
	if timeLeft != noDeadline {
		t.ctx.deadline = arrived.Add(timeLeft)
	}
	c.inFlight.Add(1)
	c.exec.inFlight.Add(1)
	c.metrics.incomingCalls.Add(1)
	c.tasks.Add(1)
	c.mu.Lock()
	c.calls[id] = t
	c.mu.Unlock()
	c.exec.submit(t)
	return nil
}

// releaseCapacity releases the memory that was reserved for a call whose chunks were still arriving.
func (c *serverConn) releaseCapacity(m *partialMessage) {
	if m.keep {
		m.keep = false
		c.exec.heldBytes.Add(-int64(m.total))
	}
}

// endIncompleteCall records that a chunked call has arrived completely or was canceled.
func (c *serverConn) endIncompleteCall() {
	c.mu.Lock()
	c.incompleteCalls--
	c.unlockAndCloseIfDrained()
}

// handleCancel discards a call that is still arriving, or cancels one that is running.
func (c *serverConn) handleCancel(id uint64, arriving partialMessages) {
	if m := arriving[id]; m != nil {
		delete(arriving, id)
		c.releaseCapacity(m)
		c.endIncompleteCall()
	}
	c.mu.Lock()
	t := c.calls[id]
	if t != nil {
		t.cancel()
	}
	c.mu.Unlock()
}

// cancelAllCalls cancels all running calls, after the connection has ended.
func (c *serverConn) cancelAllCalls() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.calls {
		t.cancel()
	}
}

// goAway announces to the peer that the connection will be closed. Only the calls that have already begun to arrive are still served.
func (c *serverConn) goAway() { c.goAwayAfter(0) }

// goAwayAfter announces to the peer that the connection will be closed, unless that was announced before. Calls with ids up to
// lastAcceptedID are still served, and so are all calls that have already begun to arrive.
func (c *serverConn) goAwayAfter(lastAcceptedID uint64) {
	c.mu.Lock()
	if c.goAwaySent {
		c.mu.Unlock()
		return
	}
	c.goAwaySent, c.goAwayID = true, max(c.highestID, lastAcceptedID)
	last := c.goAwayID
	c.mu.Unlock()
	c.out.enqueue(kindGoAway, last, nil)
}

// handleGoAwayAck handles the peer's confirmation that it will send no new calls, after the server has announced the end of the
// connection.
func (c *serverConn) handleGoAwayAck(id uint64) error {
	c.mu.Lock()
	if !c.goAwaySent || id != c.goAwayID {
		c.mu.Unlock()
		return malformedf("an acknowledgement of a go-away that was not sent")
	}
	c.goAwayAcked = true
	c.unlockAndCloseIfDrained()
	return nil
}

// unlockAndCloseIfDrained unlocks mu, and closes the connection for writing if it is no longer needed. That is the case when no call
// is left and the peer has confirmed that it will send no more. Queued responses are written first.
func (c *serverConn) unlockAndCloseIfDrained() {
	drained := c.goAwaySent && c.goAwayAcked && len(c.calls) == 0 && c.incompleteCalls == 0
	c.mu.Unlock()
	if drained {
		c.closing.Store(true)
		c.out.closeAfterFlush()
	}
}
