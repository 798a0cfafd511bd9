package httpserver

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"
)

// Exchange is the state of one request and its response, with either protocol. An HTTP/1.1 connection reuses one Exchange for all its
// requests.
type Exchange struct {
	server *Server
	// conn is the request's HTTP/1.1 connection. It is nil for an HTTP/2 request.
	conn *conn
	// bodyBudget and responseBudget limit how long the server waits for the client to send the body and to read the response. For a
	// streaming request, each chunk gets the full time again. That does not apply while net/http discards an unread body after the
	// response has begun.
	bodyBudget, responseBudget clientTimeBudget
	// chunkTimeout is how long each chunk of a streaming request's body may take. It is 0 for other requests.
	chunkTimeout time.Duration
	responded    atomic.Bool
	// duplex is true if the handler may read the request body after the response has begun.
	duplex bool
	// cause says why the request was refused or aborted, as a Cause. It is 0 if neither has happened.
	cause atomic.Uint32
}

type exchangeKey struct{}

// ExchangeOf returns the server's state for the request that ctx belongs to. It returns nil if the request did not come through a
// Server.
func ExchangeOf(ctx context.Context) *Exchange {
	x, _ := ctx.Value(exchangeKey{}).(*Exchange)
	return x
}

// reset clears the state of the previous request, so that x can be used for a new request.
func (x *Exchange) reset() {
	x.chunkTimeout, x.duplex = 0, false
	x.bodyBudget.reset(MaxBodyStall)
	x.responseBudget.reset(MaxResponseStall)
	x.responded.Store(false)
	x.cause.Store(0)
}

// IsTLS reports whether the request arrived over TLS.
func (x *Exchange) IsTLS() bool { return x.server.tls != nil }

// DrainContext returns a context that ends when the server begins to drain.
func (x *Exchange) DrainContext() context.Context { return x.server.drainCtx }

// SetStreaming exempts a long-lived request from the minimum throughput. Each chunk of the body may then take chunkTimeout, and each
// chunk of the response MaxResponseStall. Call it before the body is read or the response is written.
func (x *Exchange) SetStreaming(chunkTimeout time.Duration) { x.chunkTimeout = chunkTimeout }

// IsStreaming reports whether the request has a timeout for each chunk instead of a minimum throughput. SetStreaming selects that
// mode.
func (x *Exchange) IsStreaming() bool { return x.chunkTimeout > 0 }

// EnableDuplex records that the handler may read the body while it writes the response. With HTTP/1.1, a response that begins before
// the body has ended then closes the connection. Otherwise net/http could fail to discard the unread body, and would parse it as the
// next request.
func (x *Exchange) EnableDuplex() { x.duplex = true }

// ClientWaitTimes returns how long the server has waited for the client to send the body, and to read the response.
func (x *Exchange) ClientWaitTimes() (body, response time.Duration) {
	return time.Duration(x.bodyBudget.waited.Load()), time.Duration(x.responseBudget.waited.Load())
}

// WasAbortedFor reports whether the request was refused or aborted for the reason c.
func (x *Exchange) WasAbortedFor(c Cause) bool { return x.cause.Load() == uint32(c) }

// PrepareHeader sets or removes the response headers that concern the connection. Call it before each status is written.
func (x *Exchange) PrepareHeader(h http.Header, httpStatus int) {
	if x.conn == nil {
		// HTTP/2 forbids these headers, and "Connection: close" would make net/http end the connection with all its streams.
		for _, name := range [...]string{"Connection", "Keep-Alive", "Proxy-Connection", "Upgrade"} {
			delete(h, name)
		}
		// Remove Content-Length from a response that has no body. net/http does that only with HTTP/1.1, and an HTTP/2 client would
		// report a missing body.
		if httpStatus == http.StatusNoContent || httpStatus == http.StatusNotModified {
			delete(h, "Content-Length")
		}
		return
	}
	final := httpStatus >= http.StatusOK
	if final && !x.duplex {
		x.responded.Store(true)
	}
	if x.server.draining.Load() || final && x.conn.isDuplexBodyArriving() {
		h.Set("Connection", "close")
	}
}

// bodyDeadline returns the deadline for the next bytes of the body, and whether it has changed.
func (x *Exchange) bodyDeadline(now time.Time) (until time.Time, changed bool) {
	if x.IsStreaming() && !x.responded.Load() {
		x.bodyBudget.refill(x.chunkTimeout)
	}
	return x.bodyBudget.deadline(now)
}

// responseDeadline returns the deadline for writing the next chunk of the response.
func (x *Exchange) responseDeadline(now time.Time) time.Time {
	if x.IsStreaming() {
		x.responseBudget.refill(MaxResponseStall)
	}
	until, _ := x.responseBudget.deadline(now)
	return until
}

// recordFailure records why the request was refused or aborted. Only the first cause is reported to the Handler. With HTTP/1.1, it also marks
// the connection as failed.
func (x *Exchange) recordFailure(c Cause) {
	first := x.cause.CompareAndSwap(0, uint32(c))
	if x.conn != nil {
		first = requestPhase(x.conn.phase.Swap(uint32(phaseFailed))) != phaseFailed
	}
	if first {
		x.server.handler.LimitExceeded(c)
	}
}

// A client may be slow, send and read in bursts, and lose its network for a while, as phones do. A client that stops, or that trickles
// bytes to hold a connection, is disconnected.
const (
	// MaxBodyStall is how long a client may send no byte of a request's body.
	MaxBodyStall = 30 * time.Second
	// MaxResponseStall is how long a client may read no byte of a response. It is longer than MaxBodyStall, because operating systems
	// report a reader's progress only in large steps.
	MaxResponseStall = time.Minute
	// MinBytesPerSecond is the minimum throughput: each time this many bytes are transferred, the client gains one second.
	MinBytesPerSecond = 4 << 10
	// writeChunkSize is how many bytes of a response are written between two updates of the deadline.
	writeChunkSize = 64 << 10
	// StreamChunkTimeout is how long each chunk of a streaming request's body may take.
	StreamChunkTimeout = time.Minute
	// NoTimeout is a duration that is longer than any connection lasts.
	NoTimeout = 10 * 365 * 24 * time.Hour
)

// clientTimeBudget is the time that a client has left to send a body or to read a response. It shrinks only while the server waits for the
// client, and each transferred byte restores a little, up to max. The total wait is thus at most max plus size / MinBytesPerSecond
// seconds.
type clientTimeBudget struct {
	max, remaining time.Duration
	// until is the current deadline.
	until time.Time
	// waited is the total time spent waiting for the client, in nanoseconds.
	waited atomic.Int64
}

// reset gives the client of a new request its full waiting time, maxStall.
func (b *clientTimeBudget) reset(maxStall time.Duration) {
	b.refill(maxStall)
	b.until = time.Time{}
	b.waited.Store(0)
}

// refill resets the time for which the client may stall to maxStall. A stream calls it for each new chunk.
func (b *clientTimeBudget) refill(maxStall time.Duration) { b.max, b.remaining = maxStall, maxStall }

// deadline returns the deadline for the next transfer, and whether it has changed. To keep updates rare, the deadline moves only by a
// second or more.
func (b *clientTimeBudget) deadline(now time.Time) (until time.Time, changed bool) {
	until = now.Add(b.remaining)
	if until.Sub(b.until) < time.Second {
		return b.until, false
	}
	b.until = until
	return until, true
}

// recordTransfer subtracts the duration of a read or write from the client's remaining time, and adds time for the bytes that were
// transferred.
func (b *clientTimeBudget) recordTransfer(byteCount int, elapsed time.Duration) {
	b.waited.Add(int64(elapsed))
	b.remaining = min(b.max, b.remaining-elapsed+time.Duration(byteCount)*time.Second/MinBytesPerSecond)
}
