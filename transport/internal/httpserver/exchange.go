package httpserver

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"
)

// Exchange is one request and its answer, by either protocol. An HTTP/1.1 connection uses the same one for all its requests.
type Exchange struct {
	server *Server
	// conn is nil for a stream of HTTP/2.
	conn *conn
	// bodyBudget and answer are the patience with the client. Where the request streams, each piece has a time of its own, but for what
	// net/http reads of a body when the request is answered.
	bodyBudget, responseBudget timeBudget
	// chunkTimeout is the time for each piece of a body that streams, 0 for other requests.
	chunkTimeout time.Duration
	responded    atomic.Bool
	// duplex says that the handler may read the request body after the answer has begun.
	duplex bool
	// cause is the Cause that has ended the request.
	cause atomic.Uint32
}

type exchangeKey struct{}

// Of returns the exchange of a request, nil for one that came through no Server.
func Of(ctx context.Context) *Exchange {
	x, _ := ctx.Value(exchangeKey{}).(*Exchange)
	return x
}

// reset is for a new request.
func (x *Exchange) reset() {
	x.chunkTimeout, x.duplex = 0, false
	x.bodyBudget.reset(MaxBodyStall)
	x.responseBudget.reset(MaxResponseStall)
	x.responded.Store(false)
	x.cause.Store(0)
}

// IsTLS reports whether the request came by TLS.
func (x *Exchange) IsTLS() bool { return x.server.tls != nil }

// DrainContext ends when the server becomes lame.
func (x *Exchange) DrainContext() context.Context { return x.server.drainCtx }

// SetStreaming gives each piece of the body so much time, and each piece of the answer a time of its own too. It is called before either begins.
func (x *Exchange) SetStreaming(chunkTimeout time.Duration) { x.chunkTimeout = chunkTimeout }

// IsStreaming reports whether Stream was called.
func (x *Exchange) IsStreaming() bool { return x.chunkTimeout > 0 }

// EnableDuplex says that the handler may read the body while it writes the answer. By HTTP/1.1 an answer that begins before the body has
// ended is then the last on its connection: net/http would take what the handler leaves unread for the next request, if it failed
// to discard it.
func (x *Exchange) EnableDuplex() { x.duplex = true }

// ClientWait returns for how long the client was waited for: to send the body, and to take the answer.
func (x *Exchange) ClientWait() (body, response time.Duration) {
	return time.Duration(x.bodyBudget.waited.Load()), time.Duration(x.responseBudget.waited.Load())
}

// EndedBy reports whether the request has ended by a cause.
func (x *Exchange) EndedBy(c Cause) bool { return x.cause.Load() == uint32(c) }

// PrepareHeader is called before a status is written, and sets what the headers say about the connection.
func (x *Exchange) PrepareHeader(h http.Header, httpStatus int) {
	if x.conn == nil {
		// HTTP/2 forbids these, and net/http would end the whole connection for a "close".
		for _, name := range [...]string{"Connection", "Keep-Alive", "Proxy-Connection", "Upgrade"} {
			delete(h, name)
		}
		// net/http drops it by HTTP/1.1 only, and clients of HTTP/2 would miss the body.
		if httpStatus == http.StatusNoContent || httpStatus == http.StatusNotModified {
			delete(h, "Content-Length")
		}
		return
	}
	final := httpStatus >= http.StatusOK
	if final && !x.duplex {
		x.responded.Store(true)
	}
	if x.server.draining.Load() || final && x.conn.bodyPending() {
		h.Set("Connection", "close")
	}
}

// bodyDeadline returns when the next bytes of the body are due, and whether that is later than before.
func (x *Exchange) bodyDeadline(now time.Time) (until time.Time, changed bool) {
	if x.IsStreaming() && !x.responded.Load() {
		x.bodyBudget.refill(x.chunkTimeout)
	}
	return x.bodyBudget.deadline(now)
}

// responseDeadline returns when the client has to have taken the next piece of the answer.
func (x *Exchange) responseDeadline(now time.Time) time.Time {
	if x.IsStreaming() {
		x.responseBudget.refill(MaxResponseStall)
	}
	until, _ := x.responseBudget.deadline(now)
	return until
}

// fail counts the cause that ends the request, unless one has before. By HTTP/1.1 it ends the connection too.
func (x *Exchange) fail(c Cause) {
	first := x.cause.CompareAndSwap(0, uint32(c))
	if x.conn != nil {
		first = phase(x.conn.phase.Swap(uint32(phaseFailed))) != phaseFailed
	}
	if first {
		x.server.handler.LimitExceeded(c)
	}
}

// A client may be slow, send and read in bursts and lose its line for a while, as phones do. One that stops, or lets bytes
// trickle to hold a connection, is cut.
const (
	// MaxBodyStall is for how long nothing of a request's body may arrive.
	MaxBodyStall = 30 * time.Second
	// MaxResponseStall is for how long a client may take nothing of its answer. It is longer, because systems tell of what a program
	// has read in lumps.
	MaxResponseStall = time.Minute
	// MinBytesPerSecond is how many bytes buy another second.
	MinBytesPerSecond = 4 << 10
	// writeChunkSize is how many bytes of an answer are written before it is asked again whether the client takes them.
	writeChunkSize = 64 << 10
	// StreamChunkTimeout is how long each piece of a body that streams may take.
	StreamChunkTimeout = time.Minute
	// NoTimeout is longer than any connection lasts.
	NoTimeout = 10 * 365 * 24 * time.Hour
)

// timeBudget is what is left of the time for a client that owes something. It wanes only while the client is waited for, and
// what comes or goes restores it. So size / MinBytesPerSecond seconds and one rest are the longest that anybody can be waited for.
type timeBudget struct {
	max, remaining time.Duration
	// until is the deadline in force.
	until time.Time
	// waited is how long the client was waited for, in nanoseconds.
	waited atomic.Int64
}

// reset is for a new request, renew for a new piece of a stream.
func (b *timeBudget) reset(maxStall time.Duration) {
	b.refill(maxStall)
	b.until = time.Time{}
	b.waited.Store(0)
}

func (b *timeBudget) refill(maxStall time.Duration) { b.max, b.remaining = maxStall, maxStall }

// deadline returns when the next bytes are due, and whether that has to be set: it is not moved for less than a second.
func (b *timeBudget) deadline(now time.Time) (until time.Time, changed bool) {
	until = now.Add(b.remaining)
	if until.Sub(b.until) < time.Second {
		return b.until, false
	}
	b.until = until
	return until, true
}

// recordTransfer takes account of bytes that came or went.
func (b *timeBudget) recordTransfer(n int, took time.Duration) {
	b.waited.Add(int64(took))
	b.remaining = min(b.max, b.remaining-took+time.Duration(n)*time.Second/MinBytesPerSecond)
}
