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

	"holon/transport/runtime/http/linger"
)

// conn is a client's connection while it uses HTTP/1.1. It observes net/http's reads, writes and deadlines for two purposes. It
// disconnects clients that are too slow. It also counts and replaces the errors that net/http sends for requests that reach no
// handler.
type conn struct {
	net.Conn
	server  *Server
	release func()
	// pendingTLS is the TLS connection until its handshake starts, and nil otherwise. negotiatedHTTP2 is true if the handshake chose
	// HTTP/2.
	pendingTLS      *tls.Conn
	negotiatedHTTP2 bool
	// tlsState is the result of the handshake, for Request.TLS. net/http does not see the TLS connection.
	tlsState *tls.ConnectionState
	// used is true once the connection has had a request.
	used     bool
	exchange Exchange

	// phase is how far the current request has progressed, such as phaseReadingBody.
	phase atomic.Uint32
	// idleSince is when the connection last became idle. It holds nil if the server has no connection limit.
	idleSince atomic.Pointer[time.Time]
	// hasWriteDeadline is true if the handler or net/http has set a deadline for the response, and hasReadDeadline if one is set for
	// the remaining body.
	hasWriteDeadline, hasReadDeadline atomic.Bool
	// deadlineMu makes setting a deadline atomic with checking or changing hasWriteDeadline and hasReadDeadline.
	deadlineMu sync.Mutex
	// bodyAbandoned is true if a full-duplex handler has returned without reading the whole body. From then on, only Close reads from
	// the connection.
	bodyAbandoned atomic.Bool
	// refused is true if the client was refused in the middle of a request, and may still be sending it.
	refused atomic.Bool
	// framing checks the raw headers of the arriving request for Content-Length and Transfer-Encoding. It needs no lock, because only
	// one goroutine uses the connection while headers arrive.
	framing bodyFramingScanner
}

// Read reads from the client. It checks arriving headers for Content-Length and Transfer-Encoding, and limits how slowly a body may
// arrive.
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
		c.exchange.recordFailure(SlowHeaders)
	}
	return n, err
}

// handshakeAndRead reads from the connection, after the TLS handshake if that is still pending.
func (c *conn) handshakeAndRead(p []byte) (int, error) {
	if c.pendingTLS != nil {
		if err := c.handshake(); err != nil {
			return 0, err
		}
	}
	return c.Conn.Read(p)
}

// readBody reads a part of the request body. It fails if the client stalls or sends too slowly.
func (c *conn) readBody(p []byte) (int, error) {
	start := time.Now()
	if until, changed := c.exchange.bodyDeadline(start); changed {
		c.extendDeadline(net.Conn.SetReadDeadline, until, &c.hasReadDeadline)
	}
	n, err := c.Conn.Read(p)
	c.exchange.bodyBudget.recordTransfer(n, time.Since(start))
	if err != nil && errors.Is(err, os.ErrDeadlineExceeded) && !c.hasReadDeadline.Load() {
		c.exchange.recordFailure(SlowBody)
	}
	return n, err
}

// Write sends a part of a response, which is a handler's or net/http's own. Unless the handler has set a deadline, only the time spent
// waiting for the client is limited. A handler may thus work for any time, but a client that reads nothing cannot hold the connection.
func (c *conn) Write(p []byte) (int, error) {
	if c.currentPhase() < phaseReadingBody {
		return c.writeOutsideHandler(p)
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

// writeChunk writes a part of a response. It fails if the client stalls or reads too slowly.
func (c *conn) writeChunk(p []byte) (int, error) {
	start := time.Now()
	c.extendDeadline(net.Conn.SetWriteDeadline, c.exchange.responseDeadline(start), &c.hasWriteDeadline)
	n, err := c.Conn.Write(p)
	c.exchange.responseBudget.recordTransfer(n, time.Since(start))
	if err != nil && errors.Is(err, os.ErrDeadlineExceeded) {
		c.exchange.recordFailure(SlowReader)
	}
	return n, err
}

// extendDeadline gives the client more time, unless the handler or net/http has set its own deadline.
//
// Their deadline must not be overwritten, because it may lie in the past to interrupt another goroutine's read or write. That
// goroutine would stay blocked. Hijack interrupts a read in this way after the HTTP/2 preface.
func (c *conn) extendDeadline(set func(net.Conn, time.Time) error, until time.Time, overridden *atomic.Bool) {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	if !overridden.Load() {
		_ = set(c.Conn, until) // the next read or write reports the error
	}
}

// SetReadDeadline sets the deadline of the next reads. If a body is arriving, this deadline replaces the server's own limit on slow
// clients for the rest of the body.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	c.hasReadDeadline.Store(!t.IsZero() && c.currentPhase() == phaseReadingBody)
	c.inferPhaseFromDeadline(t.IsZero())
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline sets a deadline that replaces the server's own limit on slow clients for the whole response. net/http clears the
// deadline after the response.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	c.hasWriteDeadline.Store(!t.IsZero())
	return c.Conn.SetWriteDeadline(t)
}

// CloseWrite lets net/http half-close the connection, so that a client that is still sending does not lose the response.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// Close closes the connection, which then no longer counts towards the connection limits. A client that is still sending its request
// gets some time to finish, because many clients read the response only afterwards.
func (c *conn) Close() error {
	defer c.releaseConnSlot() // after closing, so that the limit is never exceeded
	sending := c.currentPhase() == phaseReadingBody || c.refused.Load() || c.bodyAbandoned.Load() && c.exchange.cause.Load() == 0
	if sending && !c.server.stopping.Load() {
		return linger.Close(c.Conn)
	}
	return c.Conn.Close()
}

// releaseConnSlot removes the connection from the server's counts, which lets a waiting client in.
func (c *conn) releaseConnSlot() {
	c.server.tracked.remove(c)
	c.release()
}

// markIdle records the time at which the connection became idle, if the server may need to evict it.
func (c *conn) markIdle() {
	if c.server.slots != nil {
		now := time.Now()
		c.idleSince.Store(&now)
	}
}

// requestPhase says how far a connection's current request has progressed, such as reading the headers or responding. The phase shows
// what the client was too slow for, and whether a response comes from a handler or from net/http.
type requestPhase uint32

const (
	// phaseIdle: the connection is new, or its last response has ended.
	phaseIdle requestPhase = iota
	// phaseAwaitingRequest: net/http has set a deadline for the next request, but no byte has arrived. A timeout is not the client's
	// fault.
	phaseAwaitingRequest
	// phaseReadingHeaders: a request has begun, and its headers are incomplete.
	phaseReadingHeaders
	// phaseReadingBody: a handler runs, and the body is incomplete.
	phaseReadingBody
	// phaseResponding: a handler runs, and the request is complete. Further bytes belong to the next request.
	phaseResponding
	// phaseFailed: the client has missed a deadline or was refused. Further failures of the connection are not counted.
	phaseFailed
)

func (c *conn) currentPhase() requestPhase { return requestPhase(c.phase.Load()) }

// setPhase records how far the current request has progressed. The value is atomic, because net/http's background read loads it
// concurrently. That read detects a disconnect during a response.
func (c *conn) setPhase(p requestPhase) { c.phase.Store(uint32(p)) }

// beginRequest resets the connection's state for a new request, just before the handler runs.
func (c *conn) beginRequest(hasBody bool) {
	c.exchange.reset()
	c.hasReadDeadline.Store(false)
	if hasBody {
		c.setPhase(phaseReadingBody)
		return
	}
	c.setPhase(phaseResponding)
}

// inferPhaseFromDeadline updates the progress of the current request whenever net/http sets a read deadline. On a reused connection,
// net/http sets one deadline for the first four bytes of a request, and another for the headers. On a new connection it sets only the
// deadline for the headers.
func (c *conn) inferPhaseFromDeadline(deadlineCleared bool) {
	switch now := c.currentPhase(); {
	case now == phaseIdle:
		c.setPhase(phaseAwaitingRequest)
	case now == phaseAwaitingRequest:
		// net/http has set two deadlines without a read in between. So it had already buffered the start of this request, at least
		// four bytes, together with the previous request.
		c.framing.pipelined = true
		c.setPhase(phaseReadingHeaders)
	case deadlineCleared && (now == phaseReadingHeaders || now == phaseReadingBody):
		c.setPhase(phaseResponding) // the request is complete, and net/http starts its background read
	}
}
