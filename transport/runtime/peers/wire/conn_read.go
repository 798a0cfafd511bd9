package wire

import (
	"errors"
	"io"
	"time"
)

var (
	errGoingAway           = errors.New("the node is going away")
	errClosedWithoutGoAway = refusalf(reasonBroken, "the peer closed the connection without a go-away")
)

// readLoop handles the server's frames until the connection ends, and then fails the calls that still wait.
func (c *Conn) readLoop() {
	arriving := make(partialMessages)
	for {
		f, err := c.in.next()
		if err == nil {
			err = c.handleFrame(f, arriving)
		}
		if errors.Is(err, io.EOF) && !c.GoingAway() {
			err = errClosedWithoutGoAway
		}
		if err != nil {
			c.fail(err)
			break
		}
	}
	c.failPendingCalls()
	c.goroutines.Wait()
	c.metrics.dialedConns.Add(-1)
	c.metrics.reportRefusal(c.log, c.name, c.cause)
}

// handleFrame handles one frame from the server. An error ends the connection.
func (c *Conn) handleFrame(f frame, arriving partialMessages) error {
	switch f.kind {
	case kindReply:
		return c.handleReply(f, arriving)
	case kindChunk:
		return c.handleChunk(f, arriving)
	case kindError:
		return c.handleError(f, arriving)
	case kindReport:
		c.calls.setCallTree(f.id, f.payload)
	case kindGoAway:
		c.handleGoAway(f.id)
	case kindPing:
		c.out.enqueue(kindPong, f.id, nil)
	case kindPong:
	default:
		return malformedf("a frame of kind %d from an acceptor", f.kind)
	}
	return nil
}

// handleReply completes a call with its reply. It drops the reply if the caller has already canceled.
func (c *Conn) handleReply(f frame, arriving partialMessages) error {
	m := arriving[f.id]
	if m != nil {
		if err := arriving.finishMessage(f.id, m, f.payload); err != nil {
			return err
		}
	}
	call := c.calls.take(f.id)
	switch {
	case call == nil:
		return nil
	case m == nil:
		call.body = append(call.body[:0], f.payload...)
	case m.keep:
		call.body = m.body
	default:
		err := malformedf("a reply to a call that was not made")
		call.complete(&LostError{Peer: c.name, Err: err})
		return err
	}
	call.complete(nil)
	return nil
}

// handleChunk adds a chunk to a partial reply. The data is discarded if no call waits for it.
func (c *Conn) handleChunk(f frame, arriving partialMessages) error {
	total, piece, err := parseChunk(f.payload)
	if err != nil {
		return err
	}
	m := arriving[f.id]
	if m == nil {
		if m, err = arriving.startMessage(f.id, total, c.calls.has(f.id), time.Time{}); err != nil {
			return err
		}
	}
	return m.appendChunk(total, piece)
}

// handleError completes a call with the server's error. An error frame with id 0 concerns the whole connection, and ends it.
func (c *Conn) handleError(f frame, arriving partialMessages) error {
	e, notBegun, err := parseError(f.payload)
	switch {
	case err != nil:
		return err
	case f.id == 0:
		return e
	}
	delete(arriving, f.id)
	call := c.calls.take(f.id)
	switch {
	case call == nil:
	case notBegun:
		call.complete(c.notSentError(WhyRefused, e))
	default:
		call.complete(e)
	}
	return nil
}

// handleGoAway handles the server's announcement that it will close the connection. It stops new calls, and acknowledges the
// announcement. Calls with an id above lastAcceptedID fail, because the server will not run them.
//
// goingAway is set under the writer's lock, so that no new call can follow the acknowledgement.
func (c *Conn) handleGoAway(lastAcceptedID uint64) {
	c.out.mu.Lock()
	c.goingAway.Store(true)
	c.out.mu.Unlock()
	for _, call := range c.calls.takeAll(func(id uint64, _ *pendingCall) bool { return id > lastAcceptedID }) {
		call.complete(c.notSentError(WhyGoing, errGoingAway))
	}
	c.out.enqueue(kindGoAwayAck, lastAcceptedID, nil)
}

// failPendingCalls fails all calls of a connection that has ended. A call whose last frame was never written gets a *NotSentError, so
// that it can be retried elsewhere.
func (c *Conn) failPendingCalls() {
	for _, call := range c.calls.takeAll(func(uint64, *pendingCall) bool { return true }) {
		if call.streamOffset >= c.out.startedBytes {
			call.complete(c.notSentError(WhyDown, c.cause))
		} else {
			call.complete(&LostError{Peer: c.name, Err: c.cause})
		}
	}
}
