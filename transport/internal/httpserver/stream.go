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

// responseBufferSize is how many bytes of an answer net/http keeps until the handler flushes or has returned.
const responseBufferSize = 4 << 10

// resetDelay is how long an error is ahead of the reset that stops an upload. curl drops an answer that comes together with it.
const resetDelay = 100 * time.Millisecond

// expiredDeadline is a deadline that net/http acts on at once.
var expiredDeadline = time.Unix(1, 0)

// stream is the ResponseWriter of a request by HTTP/2. It has the patience with the client that a conn has, and ends only itself.
type stream struct {
	http.ResponseWriter
	conn     *http2Conn
	exchange Exchange

	readTimer, writeTimer stallTimer
	// unreadBody is the bytes of the body that have not been read, and very many while that is not known.
	unreadBody atomic.Int64
	// isError says that the status is that of an error.
	isError bool
	// contentLength is the answer's Content-Length. Offered is the bytes that the handler has written, unflushed those since the last flush.
	contentLength, written, unflushed int64
}

// serveStream answers a request of HTTP/2.
func serveStream(m *http2Conn, w http.ResponseWriter, r *http.Request) {
	growStack(0)
	server := m.conn.server
	outcome, ok := m.beginHandler()
	if !ok {
		panic(http.ErrAbortHandler)
	}
	defer m.endHandler()
	refusal := validateHTTP2Head(r)
	switch outcome {
	case resetStream:
		server.handler.LimitExceeded(TooManyStreams)
		panic(http.ErrAbortHandler)
	case refuseStream:
		refusal = &Refusal{Cause: TooManyStreams, Status: http.StatusServiceUnavailable, Detail: "too many requests are open"}
	case admitStream:
	}

	s := &stream{ResponseWriter: w, conn: m, exchange: Exchange{server: server}}
	s.exchange.reset()
	s.writeTimer.onExpire = s.abortResponse
	defer s.writeTimer.stop()
	ctx, body := context.WithValue(r.Context(), exchangeKey{}, &s.exchange), io.ReadCloser(http.NoBody)
	if r.ContentLength != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		s.readTimer.onExpire = func(own bool) { s.abortBody(own, cancel) }
		defer s.readTimer.stop()
		if s.unreadBody.Store(r.ContentLength); r.ContentLength < 0 {
			s.unreadBody.Store(math.MaxInt64)
		}
		body = &streamBody{r.Body, s}
	}
	*r = *r.WithContext(ctx) // it saves a copy
	r.Body = body
	server.serveRequest(s, r, &s.exchange, refusal)
	// What net/http sends after the handler has no deadline. A flush costs a frame, so it is for answers that may have to wait.
	if s.unflushed > 0 && !m.transport.fitsWindows(s.written, min(s.unflushed, responseBufferSize)) {
		_ = s.FlushError() // the stream has ended then
	}
	if s.isError && s.written > 0 && s.unreadBody.Load() > maxFrameSize && ctx.Err() == nil && s.FlushError() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(resetDelay):
		}
	}
}

// growStack gives the goroutine a stack of 16 KiB while there is little to copy. Each stream has a new goroutine, whose stack would
// otherwise be doubled several times deep in the handler.
//
//go:noinline
func growStack(i int) byte {
	var pad [10 << 10]byte
	return pad[i]
}

// abortBody ends the request's context and makes its body fail, as a missed deadline does by HTTP/1.1. The answer can still be sent.
func (s *stream) abortBody(byHandler bool, cancel func()) {
	if !byHandler {
		s.exchange.fail(SlowBody)
	}
	_ = http.NewResponseController(s.ResponseWriter).SetReadDeadline(expiredDeadline) // a stream has deadlines
	cancel()
}

// abortResponse resets the stream.
func (s *stream) abortResponse(bool) {
	s.exchange.fail(SlowReader)
	_ = http.NewResponseController(s.ResponseWriter).SetWriteDeadline(expiredDeadline) // a stream has deadlines
}

// WriteHeader begins the answer.
func (s *stream) WriteHeader(httpStatus int) {
	s.isError = s.isError || httpStatus >= http.StatusBadRequest
	s.ResponseWriter.WriteHeader(httpStatus)
}

// Write sends a part of the answer, for as long as the client takes it. The requests of a connection share its line, so each owes
// only its share of the pace.
func (s *stream) Write(p []byte) (sent int, err error) {
	if s.exceedsLength(len(p)) {
		return 0, http.ErrContentLength
	}
	if s.unflushed+int64(len(p)) <= responseBufferSize { // nothing is sent, so nobody is waited for
		s.unflushed += int64(len(p))
		n, err := s.ResponseWriter.Write(p)
		return n, asNetError(err)
	}
	for {
		concurrency, began := s.conn.concurrency(), time.Now()
		s.writeTimer.setWait(s.exchange.responseDeadline(began))
		n, err := s.ResponseWriter.Write(p[sent:min(len(p), sent+max(maxFrameSize, writeChunkSize/concurrency))])
		s.writeTimer.setWait(time.Time{})
		s.exchange.responseBudget.recordTransfer(n*concurrency, time.Since(began))
		s.unflushed += int64(n)
		if sent += n; err != nil || sent == len(p) {
			return sent, asNetError(err)
		}
	}
}

// exceedsLength reports whether more bytes are beyond the answer's Content-Length. By HTTP/2 net/http would send some of them.
func (s *stream) exceedsLength(more int) bool {
	if s.written == 0 {
		s.contentLength = math.MaxInt64
		if declared := s.Header()["Content-Length"]; len(declared) > 0 {
			if n, err := strconv.ParseUint(declared[0], 10, 63); err == nil {
				s.contentLength = int64(n)
			}
		}
	}
	s.written += int64(more)
	return s.written > s.contentLength
}

// FlushError sends what there is.
func (s *stream) FlushError() error {
	began := time.Now()
	s.writeTimer.setWait(s.exchange.responseDeadline(began))
	err := http.NewResponseController(s.ResponseWriter).Flush()
	s.writeTimer.setWait(time.Time{})
	s.exchange.responseBudget.recordTransfer(0, time.Since(began))
	s.unflushed = 0
	return asNetError(err)
}

// asNetError makes a net.Error of the failure to write to a stream, as that of a connection is.
func asNetError(err error) error {
	if err == nil || errors.Is(err, http.ErrBodyNotAllowed) {
		return err
	}
	return &net.OpError{Op: "write", Net: "http2", Err: err}
}

// SetReadDeadline bounds how long all that is left of the body may take.
func (s *stream) SetReadDeadline(t time.Time) error {
	s.readTimer.setHandlerDeadline(t)
	return nil
}

// SetWriteDeadline bounds how long the whole answer may take.
func (s *stream) SetWriteDeadline(t time.Time) error {
	s.writeTimer.setHandlerDeadline(t)
	return nil
}

// Unwrap lets http.ResponseController find the rest.
func (s *stream) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// streamBody reads a request's body for as long as there is patience with its sender.
type streamBody struct {
	io.ReadCloser
	stream *stream
}

func (b *streamBody) Read(p []byte) (int, error) {
	s, began := b.stream, time.Now()
	until, _ := s.exchange.bodyDeadline(began)
	s.readTimer.setWait(until)
	n, err := b.ReadCloser.Read(p)
	s.readTimer.setWait(time.Time{})
	if s.unreadBody.Add(-int64(n)); err != nil {
		s.unreadBody.Store(0)
	}
	s.exchange.bodyBudget.recordTransfer(n*s.conn.concurrency(), time.Since(began))
	return n, err
}

// stallTimer is the deadline of one direction of a stream. Unlike net/http's it counts only while a read or a write waits, and it
// costs no message to the connection's goroutine.
type stallTimer struct {
	// onExpire ends the wait. Own says that the deadline was the handler's.
	onExpire func(own bool)

	mu    sync.Mutex
	timer *time.Timer
	// due is when the present wait ends, zero without one. Own replaces it where the handler has set a deadline.
	due, handlerDeadline time.Time
	// stopped says that it has rung, or that the handler has returned, whose ResponseWriter may not be used any more.
	stopped bool
}

// setWait begins a wait, and the zero time ends it.
func (t *stallTimer) setWait(due time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due = due
	t.update()
}

// setHandlerDeadline takes the handler's deadline, the zero time for none.
func (t *stallTimer) setHandlerDeadline(deadline time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handlerDeadline = deadline
	t.update()
}

func (t *stallTimer) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.update()
}

// update rings, or sets the timer. It is called with mu held.
func (t *stallTimer) update() {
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
			t.update()
		})
	}
}

// validateHTTP2Head returns what is wrong with the head of a request by HTTP/2, nil for nothing. net/http lets through what its HTTP/1.1
// parser refuses, and a service that gets such a request by HTTP/1.1 could read another one in it. validateHTTP2Head leaves the Host and
// Content-Length headers as that parser does.
func validateHTTP2Head(r *http.Request) *Refusal {
	hosts, lengths := r.Header["Host"], r.Header["Content-Length"]
	switch target := r.RequestURI; {
	case !httpguts.ValidHeaderFieldName(r.Method): // both are tokens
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
