package wire

import (
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/status"
	"holon/transport/trust"
)

// serverConn is a node that calls, as the server sees it.
type serverConn struct {
	*link
	exec        *executor
	hello       Hello
	connectedAt time.Time
	names       *interner
	// identity is what is proved of it.
	identity *trust.Peer
	inFlight atomic.Int64
	// closing is set when all is answered and the peer should close.
	closing atomic.Bool
	// tasks are the calls being worked on.
	tasks sync.WaitGroup

	// mu guards what follows. The writer's lock is never taken under it.
	mu    sync.Mutex
	calls map[uint64]*task
	// highestID is the last call of which a frame was read; last is that of the go-away.
	highestID, goAwayID     uint64
	goAwaySent, goAwayAcked bool
	// incompleteCalls counts the calls of which not all has come.
	incompleteCalls int
}

// readLoop takes frames until one breaks the rules or the connection ends.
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

// handleFrame takes one frame. An error ends the connection.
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

// handleCall takes the last frame of a call, which is mostly the only one, and lets it run.
func (c *serverConn) handleCall(f frame, arriving partialMessages) error {
	m := arriving[f.id]
	if m != nil {
		if err := arriving.end(f.id, m, f.payload); err != nil {
			c.releaseCapacity(m)
			return err
		}
		defer c.endIncompleteCall() // after the call is in the table: in between the connection would look idle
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

// handleChunk takes a piece of a call.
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
		if m, err = arriving.begin(f.id, total, keep, time.Now()); err != nil {
			if keep {
				c.exec.heldBytes.Add(-int64(total))
			}
			return err
		}
	}
	return m.add(total, piece)
}

// acceptCallID weighs the first frame of a call: its id must be new, and a call after the go-away is dropped, as the dialer
// knows.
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

// reserveCapacity takes the memory a call needs, or refuses the call.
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

// refuseCall answers a call that was not begun.
func (c *serverConn) refuseCall(id uint64, reason, message string) {
	c.metrics.countRefusal(reason)
	e := status.New(status.Unavailable, "peer_busy", "%s", message).With(status.DetailRetryAfter, "1")
	c.out.enqueue(kindError, id, appendError(nil, e, true))
}

// errDeadlinePassed answers a call whose time was over when it came: it is not run, since nobody waits for it.
var errDeadlinePassed = status.New(status.DeadlineExceeded, "", "the deadline passed before the call arrived")

// startCall hands a complete call to a worker. The message is the task's own if own says so, else the reader's.
func (c *serverConn) startCall(id uint64, message []byte, ownsMessage bool, arrived time.Time) error {
	size := int64(len(message))
	t := c.exec.taskPool.Get().(*task)
	header, body, err := cutHeader(message)
	var timeLeft time.Duration
	if err == nil {
		timeLeft, err = parseHeader(header, &t.request, c.names)
	}
	if err != nil || timeLeft == 0 {
		c.exec.heldBytes.Add(-size)
		c.exec.recycle(t)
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

// releaseCapacity gives back what an unfinished call has taken.
func (c *serverConn) releaseCapacity(m *partialMessage) {
	if m.keep {
		m.keep = false
		c.exec.heldBytes.Add(-int64(m.total))
	}
}

// endIncompleteCall notes that nothing more of a call in chunks comes.
func (c *serverConn) endIncompleteCall() {
	c.mu.Lock()
	c.incompleteCalls--
	c.unlockAndCloseIfDrained()
}

// handleCancel ends a call whose caller has left.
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

// cancelAllCalls ends the contexts of all calls: nobody waits for the answers.
func (c *serverConn) cancelAllCalls() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.calls {
		t.cancel()
	}
}

// handleGoAway asks the peer to send no more calls and names the last that is taken.
func (c *serverConn) goAway() { c.goAwayAfter(0) }

// goAwayAfter is handleGoAway that takes the calls up to an id too, as far as they come before the acknowledgement.
func (c *serverConn) goAwayAfter(id uint64) {
	c.mu.Lock()
	if c.goAwaySent {
		c.mu.Unlock()
		return
	}
	c.goAwaySent, c.goAwayID = true, max(c.highestID, id)
	last := c.goAwayID
	c.mu.Unlock()
	c.out.enqueue(kindGoAway, last, nil)
}

// handleGoAwayAck notes that the peer begins no more calls.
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

// unlockAndCloseIfDrained unlocks mu. If the peer has acknowledged the go-away and no call is left, it also closes the connection
// for writing, after the last response.
func (c *serverConn) unlockAndCloseIfDrained() {
	drained := c.goAwaySent && c.goAwayAcked && len(c.calls) == 0 && c.incompleteCalls == 0
	c.mu.Unlock()
	if drained {
		c.closing.Store(true)
		c.out.closeAfterFlush()
	}
}
