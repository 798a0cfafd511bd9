package httpserver

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"
)

// responseBufferSize is how many bytes of a response net/http buffers until the handler flushes or returns.
const responseBufferSize = 4 << 10

// resetDelay is the pause between an error response and the reset that stops the client's upload. curl drops a response that arrives
// together with the reset.
const resetDelay = 100 * time.Millisecond

// expiredDeadline is a time in the past. As a deadline, it makes net/http abort a read or write at once.
var expiredDeadline = time.Unix(1, 0)

// http2ResponseWriter is the ResponseWriter of an HTTP/2 request. It limits slow clients as an HTTP/1.1 connection does, but a timeout ends only
// this stream and not the connection.
type http2ResponseWriter struct {
	http.ResponseWriter
	conn     *http2Conn
	exchange Exchange

	readTimer, writeTimer stallTimer
	// unreadBody is how many bytes of the body have not been read. It starts at math.MaxInt64 if the length is unknown.
	unreadBody atomic.Int64
	// isError is true if the response has a status of 400 or more.
	isError bool
	// contentLength is the response's Content-Length, or math.MaxInt64. written counts the bytes that the handler has passed to Write,
	// and unflushed those since the last flush.
	contentLength, written, unflushed int64
}

// serveStream serves an HTTP/2 request.
func serveStream(conn *http2Conn, w http.ResponseWriter, r *http.Request) {
	growStack(0)
	server := conn.conn.server
	outcome, ok := conn.beginHandler()
	if !ok {
		panic(http.ErrAbortHandler)
	}
	defer conn.endHandler()
	refusal := validateHTTP2Head(r)
	switch outcome {
	case resetStream:
		server.handler.LimitExceeded(TooManyStreams)
		panic(http.ErrAbortHandler)
	case refuseStream:
		refusal = &Refusal{Cause: TooManyStreams, Status: http.StatusServiceUnavailable, Detail: "too many requests are open"}
	case admitStream:
	}

	s := &http2ResponseWriter{ResponseWriter: w, conn: conn, exchange: Exchange{server: server}}
	s.exchange.reset()
	s.writeTimer.onExpire = s.abortResponse
	defer s.writeTimer.stop()
	ctx, body := context.WithValue(r.Context(), exchangeKey{}, &s.exchange), io.ReadCloser(http.NoBody)
	if r.ContentLength != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		s.readTimer.onExpire = func(byHandler bool) { s.abortBody(byHandler, cancel) }
		defer s.readTimer.stop()
		if s.unreadBody.Store(r.ContentLength); r.ContentLength < 0 {
			s.unreadBody.Store(math.MaxInt64)
		}
		upload := &http2RequestBody{ReadCloser: r.Body, stream: s}
		defer upload.endReads()
		body = upload
	}
	*r = *r.WithContext(ctx) // in place, which saves an allocation
	r.Body = body
	r.TLS = conn.conn.tlsState
	server.serveRequest(s, r, &s.exchange, refusal)
	// net/http sends the buffered bytes after the handler has returned, without a deadline. Flushing them here puts a time limit on a
	// slow client. That costs an extra frame, so it is done only if flow control might block the write.
	if s.unflushed > 0 && !conn.transport.fitsFlowControlWindows(s.written, min(s.unflushed, responseBufferSize)) {
		_ = s.FlushError() // an error means that the stream has ended
	}
	if s.isError && s.written > 0 && s.unreadBody.Load() > maxFrameSize && ctx.Err() == nil && s.FlushError() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(resetDelay):
		}
	}
}

// growStack grows the goroutine's stack to 16 KiB in one step, while the stack is still cheap to copy. Each HTTP/2 request has a new
// goroutine, whose stack would otherwise be doubled several times deep in the handler.
//
//go:noinline
func growStack(i int) byte {
	var pad [10 << 10]byte
	return pad[i]
}

// abortBody cancels the request's context and makes reads of its body fail, as a missed deadline does with HTTP/1.1. The response can
// still be sent.
func (s *http2ResponseWriter) abortBody(byHandler bool, cancel func()) {
	if !byHandler {
		s.exchange.recordFailure(SlowBody)
	}
	_ = http.NewResponseController(s.ResponseWriter).SetReadDeadline(expiredDeadline) // net/http's streams always support deadlines
	cancel()
}

// abortResponse resets the stream.
func (s *http2ResponseWriter) abortResponse(bool) {
	s.exchange.recordFailure(SlowReader)
	_ = http.NewResponseController(s.ResponseWriter).SetWriteDeadline(expiredDeadline) // net/http's streams always support deadlines
}

// WriteHeader sends the status, and records whether it is an error.
func (s *http2ResponseWriter) WriteHeader(httpStatus int) {
	s.isError = s.isError || httpStatus >= http.StatusBadRequest
	s.ResponseWriter.WriteHeader(httpStatus)
}

// Write sends a part of the response, and fails if the client stalls or reads too slowly. The requests of a connection share its
// bandwidth, so each needs only its share of the minimum throughput.
func (s *http2ResponseWriter) Write(p []byte) (sent int, err error) {
	if s.exceedsContentLength(len(p)) {
		return 0, http.ErrContentLength
	}
	if s.unflushed+int64(len(p)) <= responseBufferSize { // the bytes are only buffered, so the write cannot block
		s.unflushed += int64(len(p))
		n, err := s.ResponseWriter.Write(p)
		return n, asNetError(err)
	}
	for {
		concurrency, start := s.conn.concurrentRequests(), time.Now()
		s.writeTimer.setWaitDeadline(s.exchange.responseDeadline(start))
		n, err := s.ResponseWriter.Write(p[sent:min(len(p), sent+max(maxFrameSize, writeChunkSize/concurrency))])
		s.writeTimer.setWaitDeadline(time.Time{})
		s.exchange.responseBudget.recordTransfer(n*concurrency, time.Since(start))
		s.unflushed += int64(n)
		if sent += n; err != nil || sent == len(p) {
			return sent, asNetError(err)
		}
	}
}

// exceedsContentLength counts more bytes as written, and reports whether the total exceeds the response's Content-Length. With HTTP/2,
// net/http would send some of the excess.
func (s *http2ResponseWriter) exceedsContentLength(newBytes int) bool {
	if s.written == 0 {
		s.contentLength = math.MaxInt64
		if declared := s.Header()["Content-Length"]; len(declared) > 0 {
			if n, err := strconv.ParseUint(declared[0], 10, 63); err == nil {
				s.contentLength = int64(n)
			}
		}
	}
	s.written += int64(newBytes)
	return s.written > s.contentLength
}

// FlushError sends the buffered bytes. It fails if the client stalls or reads too slowly.
func (s *http2ResponseWriter) FlushError() error {
	start := time.Now()
	s.writeTimer.setWaitDeadline(s.exchange.responseDeadline(start))
	err := http.NewResponseController(s.ResponseWriter).Flush()
	s.writeTimer.setWaitDeadline(time.Time{})
	s.exchange.responseBudget.recordTransfer(0, time.Since(start))
	s.unflushed = 0
	return asNetError(err)
}

// asNetError wraps a stream's write error as a net.Error, so that callers can treat it like the error of an HTTP/1.1 connection.
func asNetError(err error) error {
	if err == nil || errors.Is(err, http.ErrBodyNotAllowed) {
		return err
	}
	return &net.OpError{Op: "write", Net: "http2", Err: err}
}

// SetReadDeadline sets a deadline that replaces the server's own limit on slow clients for the rest of the body.
func (s *http2ResponseWriter) SetReadDeadline(t time.Time) error {
	s.readTimer.setHandlerDeadline(t)
	return nil
}

// SetWriteDeadline sets a deadline that replaces the server's own limit on slow clients for the whole response.
func (s *http2ResponseWriter) SetWriteDeadline(t time.Time) error {
	s.writeTimer.setHandlerDeadline(t)
	return nil
}

// Unwrap lets http.ResponseController find the other methods of net/http's writer.
func (s *http2ResponseWriter) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// http2RequestBody reads the body of an HTTP/2 request. A read fails if the client stalls or sends too slowly.
type http2RequestBody struct {
	io.ReadCloser
	stream *http2ResponseWriter
	// reading is held during a Read.
	reading sync.Mutex
}

// endReads closes the body, and waits for a Read in progress. A goroutine that outlives the handler may still be reading, such as that
// of a proxy after an early response. Its reads would queue window updates behind the end of the response. net/http panics if it sends
// one for a closed stream, which ends all requests of the connection.
func (b *http2RequestBody) endReads() {
	_ = b.Close() // net/http's body returns no error
	b.reading.Lock()
	defer b.reading.Unlock()
}

func (b *http2RequestBody) Read(p []byte) (int, error) {
	b.reading.Lock()
	defer b.reading.Unlock()
	s, start := b.stream, time.Now()
	until, _ := s.exchange.bodyDeadline(start)
	s.readTimer.setWaitDeadline(until)
	n, err := b.ReadCloser.Read(p)
	s.readTimer.setWaitDeadline(time.Time{})
	if s.unreadBody.Add(-int64(n)); err != nil {
		s.unreadBody.Store(0)
	}
	s.exchange.bodyBudget.recordTransfer(n*s.conn.concurrentRequests(), time.Since(start))
	return n, err
}

// stallTimer aborts a read or write of an HTTP/2 stream that stays blocked for too long. Unlike net/http's deadlines, it runs only
// during the read or write, and setting it sends no message to the connection's goroutine.
type stallTimer struct {
	// onExpire aborts the blocked read or write. Its argument is true if the deadline was the handler's.
	onExpire func(byHandler bool)

	mu    sync.Mutex
	timer *time.Timer
	// due is the deadline of the current wait, or zero if nothing waits. handlerDeadline replaces it if the handler has set one.
	due, handlerDeadline time.Time
	// stopped is true once the timer has expired or the handler has returned. The ResponseWriter must not be used after the handler
	// returns.
	stopped bool
}

// setWaitDeadline starts the timer for a read or write that must finish by due. Pass the zero time when the read or write has
// finished.
func (t *stallTimer) setWaitDeadline(due time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due = due
	t.expireOrReschedule()
}

// setHandlerDeadline sets a deadline that the HTTP handler has chosen, which replaces the server's limit on slow clients. The zero
// time clears it.
func (t *stallTimer) setHandlerDeadline(deadline time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handlerDeadline = deadline
	t.expireOrReschedule()
}

func (t *stallTimer) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.expireOrReschedule()
}

// expireOrReschedule calls onExpire if the deadline has passed, and otherwise sets or stops the timer. The caller holds mu.
func (t *stallTimer) expireOrReschedule() {
	if t.stopped || t.due.IsZero() {
		if t.timer != nil {
			t.timer.Stop()
		}
		return
	}
	due := t.due
	if !t.handlerDeadline.IsZero() {
		due = t.handlerDeadline
	}
	switch left := time.Until(due); {
	case left <= 0:
		t.stopped = true
		t.onExpire(!t.handlerDeadline.IsZero())
	case t.timer != nil:
		t.timer.Reset(left)
	default:
		t.timer = time.AfterFunc(left, func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.expireOrReschedule()
		})
	}
}

// validateHTTP2Head returns a refusal if the method, target or headers of an HTTP/2 request are invalid, and nil otherwise. net/http
// accepts input over HTTP/2 that its HTTP/1.1 parser refuses, and an upstream that gets such a request over HTTP/1.1 could find a
// second request in it. The function also normalizes the Host and Content-Length headers as that parser does.
func validateHTTP2Head(r *http.Request) *Refusal {
	hosts, lengths := r.Header["Host"], r.Header["Content-Length"]
	switch target := r.RequestURI; {
	case !httpguts.ValidHeaderFieldName(r.Method): // methods and header names have the same syntax
		return malformedRequest("the request's :method is not a valid method", "")
	case strings.ContainsAny(target, " \t"):
		return malformedRequest("the request's :path has a space", "write it as %20")
	case !strings.HasPrefix(target, "/") && target != "*" && r.Method != http.MethodConnect:
		return malformedRequest("the request's :path does not begin with /", "")
	case r.Host == "" || !httpguts.ValidHostHeader(r.Host):
		return malformedRequest("the request's :authority is missing or not a valid host", "")
	case len(hosts) > 1 || len(hosts) == 1 && !strings.EqualFold(hosts[0], r.Host):
		return malformedRequest("the request names more than one host", "send :authority alone")
	}
	for _, text := range lengths {
		if n, err := strconv.ParseUint(text, 10, 63); err != nil || int64(n) != r.ContentLength {
			return malformedRequest("the request's Content-Length is not the length of its body", "")
		}
	}
	delete(r.Header, "Host")
	if len(lengths) > 1 {
		r.Header["Content-Length"] = lengths[:1]
	}
	return nil
}
