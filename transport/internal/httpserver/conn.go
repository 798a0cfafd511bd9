package httpserver

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/internal/linger"
)

// conn is a client's connection while it speaks HTTP/1.1. It knows what becomes of requests that no handler sees.
type conn struct {
	net.Conn
	server  *Server
	release func()
	// pendingTLS is the connection until it has shaken hands, nil without TLS. Agreed says that the handshake chose HTTP/2.
	pendingTLS      *tls.Conn
	negotiatedHTTP2 bool
	// used says that it has had a request.
	used     bool
	exchange Exchange

	// phase is a phase.
	phase atomic.Uint32
	// idleSince is since when it has nothing to do, as long as that is its phase; nil where the server has no limit.
	idleSince atomic.Pointer[time.Time]
	// hasWriteDeadline says that somebody has set a deadline for the answer, hurried for the rest of the body.
	hasWriteDeadline, hasReadDeadline atomic.Bool
	// deadlineMu makes setting a deadline atomic with checking or changing timed and hurried.
	deadlineMu sync.Mutex
	// bodyAbandoned says that the handler has ended and left a part of the body unread. Only Close reads on.
	bodyAbandoned atomic.Bool
	// refused says that the client was refused in the middle of a request, and may still be sending it.
	refused atomic.Bool
	// framing is of the request whose headers are arriving. Nobody else reads or asks meanwhile.
	framing framingScanner
}

// Read returns what the client sent.
func (c *conn) Read(p []byte) (int, error) {
	if c.bodyAbandoned.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	at := c.currentPhase()
	if at == phaseReadingBody && !c.hasReadDeadline.Load() {
		return c.readBody(p)
	}
	n, err := c.handshakeAndRead(p)
	if n > 0 && (at == phaseAwaitingRequest || at == phaseReadingHeaders) {
		c.setPhase(phaseReadingHeaders)
		c.framing.scan(p[:n])
		at = phaseReadingHeaders
	}
	if at == phaseReadingHeaders && err != nil && errors.Is(err, os.ErrDeadlineExceeded) {
		c.exchange.fail(SlowHeaders)
	}
	return n, err
}

func (c *conn) handshakeAndRead(p []byte) (int, error) {
	if c.pendingTLS != nil {
		if err := c.handshake(); err != nil {
			return 0, err
		}
	}
	return c.Conn.Read(p)
}

// readBody reads on in a body, for as long as there is patience with its sender.
func (c *conn) readBody(p []byte) (int, error) {
	began := time.Now()
	if until, changed := c.exchange.bodyDeadline(began); changed {
		c.extendDeadline(net.Conn.SetReadDeadline, until, &c.hasReadDeadline)
	}
	n, err := c.Conn.Read(p)
	c.exchange.bodyBudget.recordTransfer(n, time.Since(began))
	if err != nil && errors.Is(err, os.ErrDeadlineExceeded) && !c.hasReadDeadline.Load() {
		c.exchange.fail(SlowBody)
	}
	return n, err
}

// Write sends an answer: a handler's, or what net/http has to say by itself. Without a deadline of its own it goes on for as long
// as the client takes it, so that a handler may work as long as it likes, and a client that reads nothing keeps nobody.
func (c *conn) Write(p []byte) (int, error) {
	if c.currentPhase() < phaseReadingBody {
		return c.writeWithoutHandler(p)
	}
	sent := 0
	for {
		n, err := c.writeChunk(p[sent:min(len(p), sent+writeChunkSize)])
		sent += n
		if err != nil || sent == len(p) {
			return sent, err
		}
	}
}

// writeChunk writes a piece of an answer.
func (c *conn) writeChunk(p []byte) (int, error) {
	began := time.Now()
	c.extendDeadline(net.Conn.SetWriteDeadline, c.exchange.responseDeadline(began), &c.hasWriteDeadline)
	n, err := c.Conn.Write(p)
	c.exchange.responseBudget.recordTransfer(n, time.Since(began))
	if err != nil && errors.Is(err, os.ErrDeadlineExceeded) {
		c.exchange.fail(SlowReader)
	}
	return n, err
}

// extendDeadline gives the client more time, unless the handler or net/http has set its own deadline. Both abort another goroutine's
// read or write with a deadline in the past, as Hijack does after the HTTP/2 preface. Overwriting it would leave them waiting.
func (c *conn) extendDeadline(set func(net.Conn, time.Time) error, until time.Time, overridden *atomic.Bool) {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	if !overridden.Load() {
		_ = set(c.Conn, until) // the next read or write reports the error
	}
}

// SetReadDeadline bounds how long the next bytes may take. In the middle of a body it is for all that is left of it.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	c.hasReadDeadline.Store(!t.IsZero() && c.currentPhase() == phaseReadingBody)
	c.advanceOnDeadline(t.IsZero())
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline bounds how long the whole answer may take; net/http takes it off afterwards.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	c.hasWriteDeadline.Store(!t.IsZero())
	return c.Conn.SetWriteDeadline(t)
}

// CloseWrite lets net/http end an answer to a client that is still sending without losing it on the way.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// Close ends the connection and lets the next one in. A client that is still sending its request gets some time to finish: many
// read the answer only then.
func (c *conn) Close() error {
	defer c.releaseSlot() // afterwards, so that there are never more open than may be
	sending := c.currentPhase() == phaseReadingBody || c.refused.Load() || c.bodyAbandoned.Load() && c.exchange.cause.Load() == 0
	if sending && !c.server.stopping.Load() {
		return linger.Close(c.Conn)
	}
	return c.Conn.Close()
}

// releaseSlot gives the connection's place back.
func (c *conn) releaseSlot() {
	c.server.tracked.remove(c)
	c.release()
}

// markIdle notes that the connection has nothing to do from now on.
func (c *conn) markIdle() {
	if c.server.slots != nil {
		now := time.Now()
		c.idleSince.Store(&now)
	}
}

// phase is how far a connection is with its present request. It says what a missed deadline means, and whether an
// answer is a handler's or one that net/http makes by itself.
type phase uint32

const (
	// phaseIdle connections have nothing to do, since they are there or since the last answer.
	phaseIdle phase = iota
	// phaseAwaitingRequest ones have been given a time for the first byte of a request. None has come: nobody is late.
	phaseAwaitingRequest
	// arriving: the client owes the rest of the headers.
	phaseReadingHeaders
	// receiving: a handler is in charge, and the client owes the rest of the body.
	phaseReadingBody
	// answering: a handler is in charge, and the client owes nothing. What it sends is not for now.
	phaseResponding
	// over: the client has missed a deadline or was refused. It is counted once, whatever else it does.
	phaseFailed
)

func (c *conn) currentPhase() phase { return phase(c.phase.Load()) }

// setPhase goes on to a phase. The goroutine that serves the connection does, while the one by which net/http watches a client
// during an answer only looks.
func (c *conn) setPhase(p phase) { c.phase.Store(uint32(p)) }

// beginRequest hands the connection over to a handler.
func (c *conn) beginRequest(hasBody bool) {
	c.exchange.reset()
	c.hasReadDeadline.Store(false)
	if hasBody {
		c.setPhase(phaseReadingBody)
		return
	}
	c.setPhase(phaseResponding)
}

// advanceOnDeadline follows net/http, whose read deadlines tell where it is. A connection that was used gets two: one for the
// first four bytes of a request, one for its headers. A new one gets only the second.
func (c *conn) advanceOnDeadline(cleared bool) {
	switch now := c.currentPhase(); {
	case now == phaseIdle:
		c.setPhase(phaseAwaitingRequest)
	case now == phaseAwaitingRequest:
		// Not a byte was read in between: four or more of the request had come together with the one before.
		c.framing.pipelined = true
		c.setPhase(phaseReadingHeaders)
	case cleared && (now == phaseReadingHeaders || now == phaseReadingBody):
		c.setPhase(phaseResponding) // all of the request is there, and net/http begins to watch the client
	}
}
