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
	// body and answer are the patience with the client. Where the request streams, each piece has a time of its own, but for what
	// net/http reads of a body when the request is answered.
	body, answer patience
	// piece is the time for each piece of a body that streams, 0 for other requests.
	piece    time.Duration
	answered atomic.Bool
	// duplex says that the handler may read the request body after the answer has begun.
	duplex bool
	// missed is the Cause that has ended the request.
	missed atomic.Uint32
}

type exchangeKey struct{}

// Of returns the exchange of a request, nil for one that came through no Server.
func Of(ctx context.Context) *Exchange {
	x, _ := ctx.Value(exchangeKey{}).(*Exchange)
	return x
}

// begin is for a new request.
func (x *Exchange) begin() {
	x.piece, x.duplex = 0, false
	x.body.begin(BodyRest)
	x.answer.begin(AnswerRest)
	x.answered.Store(false)
	x.missed.Store(0)
}

// Secured reports whether the request came by TLS.
func (x *Exchange) Secured() bool { return x.server.tls != nil }

// Leaving ends when the server becomes lame.
func (x *Exchange) Leaving() context.Context { return x.server.leaving }

// Stream gives each piece of the body so much time, and each piece of the answer a time of its own too. It is called before either begins.
func (x *Exchange) Stream(piece time.Duration) { x.piece = piece }

// Streams reports whether Stream was called.
func (x *Exchange) Streams() bool { return x.piece > 0 }

// Duplex says that the handler may read the body while it writes the answer. By HTTP/1.1 an answer that begins before the body has
// ended is then the last on its connection: net/http would take what the handler leaves unread for the next request, if it failed
// to discard it.
func (x *Exchange) Duplex() { x.duplex = true }

// Waited returns for how long the client was waited for: to send the body, and to take the answer.
func (x *Exchange) Waited() (body, answer time.Duration) {
	return time.Duration(x.body.waited.Load()), time.Duration(x.answer.waited.Load())
}

// Ended reports whether the request has ended by a cause.
func (x *Exchange) Ended(c Cause) bool { return x.missed.Load() == uint32(c) }

// Answer is called before a status is written, and sets what the headers say about the connection.
func (x *Exchange) Answer(h http.Header, httpStatus int) {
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
		x.answered.Store(true)
	}
	if x.server.lame.Load() || final && x.conn.early() {
		h.Set("Connection", "close")
	}
}

// bodyDue returns when the next bytes of the body are due, and whether that is later than before.
func (x *Exchange) bodyDue(now time.Time) (until time.Time, moves bool) {
	if x.Streams() && !x.answered.Load() {
		x.body.renew(x.piece)
	}
	return x.body.deadline(now)
}

// answerDue returns when the client has to have taken the next piece of the answer.
func (x *Exchange) answerDue(now time.Time) time.Time {
	if x.Streams() {
		x.answer.renew(AnswerRest)
	}
	until, _ := x.answer.deadline(now)
	return until
}

// met counts the cause that ends the request, unless one has before. By HTTP/1.1 it ends the connection too.
func (x *Exchange) met(c Cause) {
	first := x.missed.CompareAndSwap(0, uint32(c))
	if x.conn != nil {
		first = phase(x.conn.phase.Swap(uint32(over))) != over
	}
	if first {
		x.server.front.Met(c)
	}
}

// A client may be slow, send and read in bursts and lose its line for a while, as phones do. One that stops, or lets bytes
// trickle to hold a connection, is cut.
const (
	// BodyRest is for how long nothing of a request's body may arrive.
	BodyRest = 30 * time.Second
	// AnswerRest is for how long a client may take nothing of its answer. It is longer, because systems tell of what a program
	// has read in lumps.
	AnswerRest = time.Minute
	// PaceStep is how many bytes buy another second.
	PaceStep = 4 << 10
	// answerPiece is how many bytes of an answer are written before it is asked again whether the client takes them.
	answerPiece = 64 << 10
	// StreamPiece is how long each piece of a body that streams may take.
	StreamPiece = time.Minute
	// Endless is longer than any connection lasts.
	Endless = 10 * 365 * 24 * time.Hour
)

// patience is what is left of the time for a client that owes something. It wanes only while the client is waited for, and
// what comes or goes restores it. So size / PaceStep seconds and one rest are the longest that anybody can be waited for.
type patience struct {
	rest, left time.Duration
	// until is the deadline in force.
	until time.Time
	// waited is how long the client was waited for, in nanoseconds.
	waited atomic.Int64
}

// begin is for a new request, renew for a new piece of a stream.
func (p *patience) begin(rest time.Duration) {
	p.renew(rest)
	p.until = time.Time{}
	p.waited.Store(0)
}

func (p *patience) renew(rest time.Duration) { p.rest, p.left = rest, rest }

// deadline returns when the next bytes are due, and whether that has to be set: it is not moved for less than a second.
func (p *patience) deadline(now time.Time) (until time.Time, moves bool) {
	until = now.Add(p.left)
	if until.Sub(p.until) < time.Second {
		return p.until, false
	}
	p.until = until
	return until, true
}

// moved takes account of bytes that came or went.
func (p *patience) moved(n int, took time.Duration) {
	p.waited.Add(int64(took))
	p.left = min(p.rest, p.left-took+time.Duration(n)*time.Second/PaceStep)
}
