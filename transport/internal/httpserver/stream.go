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

// heldBack is how many bytes of an answer net/http keeps until the handler flushes or has returned.
const heldBack = 4 << 10

// headStart is how long an error is ahead of the reset that stops an upload. curl drops an answer that comes together with it.
const headStart = 100 * time.Millisecond

// past is a deadline that net/http acts on at once.
var past = time.Unix(1, 0)

// stream is the ResponseWriter of a request by HTTP/2. It has the patience with the client that a conn has, and ends only itself.
type stream struct {
	http.ResponseWriter
	mux      *mux
	exchange Exchange

	reading, writing alarm
	// owed is the bytes of the body that have not been read, and very many while that is not known.
	owed atomic.Int64
	// failed says that the status is that of an error.
	failed bool
	// length is the answer's Content-Length. Offered is the bytes that the handler has written, unflushed those since the last flush.
	length, offered, unflushed int64
}

// serveStream answers a request of HTTP/2.
func serveStream(m *mux, w http.ResponseWriter, r *http.Request) {
	growStack(0)
	server := m.conn.server
	decided, ok := m.enter()
	if !ok {
		panic(http.ErrAbortHandler)
	}
	defer m.leave()
	fault := headFault(r)
	switch decided {
	case reset:
		server.front.Met(ManyStreams)
		panic(http.ErrAbortHandler)
	case refuse:
		fault = &Refusal{Cause: ManyStreams, Status: http.StatusServiceUnavailable, Detail: "too many requests are open"}
	case admit:
	}

	s := &stream{ResponseWriter: w, mux: m, exchange: Exchange{server: server}}
	s.exchange.begin()
	s.writing.ring = s.cutAnswer
	defer s.writing.turnOff()
	ctx, body := context.WithValue(r.Context(), exchangeKey{}, &s.exchange), io.ReadCloser(http.NoBody)
	if r.ContentLength != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		s.reading.ring = func(own bool) { s.cutBody(own, cancel) }
		defer s.reading.turnOff()
		if s.owed.Store(r.ContentLength); r.ContentLength < 0 {
			s.owed.Store(math.MaxInt64)
		}
		body = &streamBody{r.Body, s}
	}
	*r = *r.WithContext(ctx) // it saves a copy
	r.Body = body
	server.answer(s, r, &s.exchange, fault)
	// What net/http sends after the handler has no deadline. A flush costs a frame, so it is for answers that may have to wait.
	if s.unflushed > 0 && !m.line.takes(s.offered, min(s.unflushed, heldBack)) {
		_ = s.FlushError() // the stream has ended then
	}
	if s.failed && s.offered > 0 && s.owed.Load() > frameSize && ctx.Err() == nil && s.FlushError() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(headStart):
		}
	}
}

// growStack gives the goroutine a stack of 16 KiB while there is little to copy. Each stream has a new goroutine, whose stack would
// otherwise be doubled several times deep in the handler.
//
//go:noinline
func growStack(i int) byte {
	var room [10 << 10]byte
	return room[i]
}

// cutBody ends the request's context and makes its body fail, as a missed deadline does by HTTP/1.1. The answer can still be sent.
func (s *stream) cutBody(own bool, cancel func()) {
	if !own {
		s.exchange.met(SlowBody)
	}
	_ = http.NewResponseController(s.ResponseWriter).SetReadDeadline(past) // a stream has deadlines
	cancel()
}

// cutAnswer resets the stream.
func (s *stream) cutAnswer(bool) {
	s.exchange.met(SlowReader)
	_ = http.NewResponseController(s.ResponseWriter).SetWriteDeadline(past) // a stream has deadlines
}

// WriteHeader begins the answer.
func (s *stream) WriteHeader(httpStatus int) {
	s.failed = s.failed || httpStatus >= http.StatusBadRequest
	s.ResponseWriter.WriteHeader(httpStatus)
}

// Write sends a part of the answer, for as long as the client takes it. The requests of a connection share its line, so each owes
// only its share of the pace.
func (s *stream) Write(p []byte) (sent int, err error) {
	if s.tooLong(len(p)) {
		return 0, http.ErrContentLength
	}
	if s.unflushed+int64(len(p)) <= heldBack { // nothing is sent, so nobody is waited for
		s.unflushed += int64(len(p))
		n, err := s.ResponseWriter.Write(p)
		return n, lost(err)
	}
	for {
		sharers, began := s.mux.sharers(), time.Now()
		s.writing.wait(s.exchange.answerDue(began))
		n, err := s.ResponseWriter.Write(p[sent:min(len(p), sent+max(frameSize, answerPiece/sharers))])
		s.writing.wait(time.Time{})
		s.exchange.answer.moved(n*sharers, time.Since(began))
		s.unflushed += int64(n)
		if sent += n; err != nil || sent == len(p) {
			return sent, lost(err)
		}
	}
}

// tooLong reports whether more bytes are beyond the answer's Content-Length. By HTTP/2 net/http would send some of them.
func (s *stream) tooLong(more int) bool {
	if s.offered == 0 {
		s.length = math.MaxInt64
		if said := s.Header()["Content-Length"]; len(said) > 0 {
			if n, err := strconv.ParseUint(said[0], 10, 63); err == nil {
				s.length = int64(n)
			}
		}
	}
	s.offered += int64(more)
	return s.offered > s.length
}

// FlushError sends what there is.
func (s *stream) FlushError() error {
	began := time.Now()
	s.writing.wait(s.exchange.answerDue(began))
	err := http.NewResponseController(s.ResponseWriter).Flush()
	s.writing.wait(time.Time{})
	s.exchange.answer.moved(0, time.Since(began))
	s.unflushed = 0
	return lost(err)
}

// lost makes a net.Error of the failure to write to a stream, as that of a connection is.
func lost(err error) error {
	if err == nil || errors.Is(err, http.ErrBodyNotAllowed) {
		return err
	}
	return &net.OpError{Op: "write", Net: "http2", Err: err}
}

// SetReadDeadline bounds how long all that is left of the body may take.
func (s *stream) SetReadDeadline(t time.Time) error {
	s.reading.set(t)
	return nil
}

// SetWriteDeadline bounds how long the whole answer may take.
func (s *stream) SetWriteDeadline(t time.Time) error {
	s.writing.set(t)
	return nil
}

// Unwrap lets http.ResponseController find the rest.
func (s *stream) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// streamBody reads a request's body for as long as there is patience with its sender.
type streamBody struct {
	io.ReadCloser
	of *stream
}

func (b *streamBody) Read(p []byte) (int, error) {
	s, began := b.of, time.Now()
	until, _ := s.exchange.bodyDue(began)
	s.reading.wait(until)
	n, err := b.ReadCloser.Read(p)
	s.reading.wait(time.Time{})
	if s.owed.Add(-int64(n)); err != nil {
		s.owed.Store(0)
	}
	s.exchange.body.moved(n*s.mux.sharers(), time.Since(began))
	return n, err
}

// alarm is the deadline of one direction of a stream. Unlike net/http's it counts only while a read or a write waits, and it
// costs no message to the connection's goroutine.
type alarm struct {
	// ring ends the wait. Own says that the deadline was the handler's.
	ring func(own bool)

	mu    sync.Mutex
	timer *time.Timer
	// due is when the present wait ends, zero without one. Own replaces it where the handler has set a deadline.
	due, own time.Time
	// off says that it has rung, or that the handler has returned, whose ResponseWriter may not be used any more.
	off bool
}

// wait begins a wait, and the zero time ends it.
func (a *alarm) wait(due time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.due = due
	a.check()
}

// set takes the handler's deadline, the zero time for none.
func (a *alarm) set(own time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.own = own
	a.check()
}

func (a *alarm) turnOff() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.off = true
	a.check()
}

// check rings, or sets the timer. It is called with mu held.
func (a *alarm) check() {
	if a.off || a.due.IsZero() {
		if a.timer != nil {
			a.timer.Stop()
		}
		return
	}
	due := a.due
	if !a.own.IsZero() {
		due = a.own
	}
	switch left := time.Until(due); {
	case left <= 0:
		a.off = true
		a.ring(!a.own.IsZero())
	case a.timer != nil:
		a.timer.Reset(left)
	default:
		a.timer = time.AfterFunc(left, func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.check()
		})
	}
}

// headFault returns what is wrong with the head of a request by HTTP/2, nil for nothing. net/http lets through what its HTTP/1.1
// parser refuses, and a service that gets such a request by HTTP/1.1 could read another one in it. headFault leaves the Host and
// Content-Length headers as that parser does.
func headFault(r *http.Request) *Refusal {
	hosts, lengths := r.Header["Host"], r.Header["Content-Length"]
	switch target := r.RequestURI; {
	case !httpguts.ValidHeaderFieldName(r.Method): // both are tokens
		return malformed("the request's :method is not a valid method", "")
	case strings.ContainsAny(target, " \t"):
		return malformed("the request's :path has a space", "write it as %20")
	case !strings.HasPrefix(target, "/") && target != "*" && r.Method != http.MethodConnect:
		return malformed("the request's :path does not begin with /", "")
	case r.Host == "" || !httpguts.ValidHostHeader(r.Host):
		return malformed("the request's :authority is missing or not a valid host", "")
	case len(hosts) > 1 || len(hosts) == 1 && !strings.EqualFold(hosts[0], r.Host):
		return malformed("the request names more than one host", "send :authority alone")
	}
	for _, text := range lengths {
		if n, err := strconv.ParseUint(text, 10, 63); err != nil || int64(n) != r.ContentLength {
			return malformed("the request's Content-Length is not the length of its body", "")
		}
	}
	delete(r.Header, "Host")
	if len(lengths) > 1 {
		r.Header["Content-Length"] = lengths[:1]
	}
	return nil
}
