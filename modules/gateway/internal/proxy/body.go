package proxy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/balance"
)

const (
	// maxBufferedBody is the largest request body, in bytes, that is held in memory so that a retry can send it again.
	maxBufferedBody = 64 << 10
	// maxBufferedTotal limits the bytes of all buffered request bodies together. Further bodies are streamed.
	maxBufferedTotal = 64 << 20
)

// requestBody is the client's request body. A buffered body can be sent to several instances. Any other body is streamed, and can be
// sent again only if no attempt has read from it.
type requestBody struct {
	source   io.ReadCloser
	buffer   []byte
	buffered bool
	// unread is true if newRequestBody has read nothing, so that the client may still be waiting for 100 Continue.
	unread bool
	// reader is the only attempt that has read from source. readErr is the error that ended the client's body early.
	reader  atomic.Pointer[streamingBody]
	readErr atomic.Pointer[clientError]
	// idleTimer is the upstream's timeout. It is paused while the gateway waits for the client's bytes.
	idleTimer     *idleTimer
	bufferedBytes *atomic.Int64
	// reserved is how many bytes this body has added to bufferedBytes.
	reserved int64
}

// newRequestBody wraps the body of r, and returns nil if there is none. It reads a short body into memory, unless the route streams or
// the memory limit is reached. If the length is unknown, it reads just over maxBufferedBody bytes to find out whether the body is
// short.
func newRequestBody(r *http.Request, bufferedBytes *atomic.Int64, streams bool) (*requestBody, error) {
	if r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0 {
		return nil, nil
	}
	b := &requestBody{source: r.Body, bufferedBytes: bufferedBytes, unread: true}
	if streams || r.ContentLength > maxBufferedBody {
		return b, nil
	}
	b.reserved = r.ContentLength
	if b.reserved < 0 {
		b.reserved = maxBufferedBody
	}
	if bufferedBytes.Add(b.reserved) > maxBufferedTotal {
		b.release()
		return b, nil
	}
	b.unread = false
	var buffer bytes.Buffer
	if r.ContentLength > 0 {
		buffer.Grow(int(r.ContentLength) + bytes.MinRead)
	}
	switch _, err := io.Copy(&buffer, io.LimitReader(r.Body, maxBufferedBody+1)); {
	case err != nil:
		b.release()
		return nil, &clientError{err}
	case buffer.Len() > maxBufferedBody: // too long: stream it, starting with the bytes already read
		b.source = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(&buffer, r.Body), r.Body}
	default:
		b.buffered, b.buffer = true, buffer.Bytes()
	}
	return b, nil
}

// release returns the body's share of the memory limit. b may be nil.
func (b *requestBody) release() {
	if b != nil {
		b.bufferedBytes.Add(-b.reserved)
		b.reserved = 0
	}
}

// isConsumed reports whether an attempt has read from a streamed body, which then cannot be sent again.
func (b *requestBody) isConsumed() bool { return b != nil && !b.buffered && b.reader.Load() != nil }

// clientErr returns the error with which reading the client's body failed, or nil. b may be nil.
func (b *requestBody) clientErr() error {
	if b == nil || b.readErr.Load() == nil {
		return nil
	}
	return b.readErr.Load()
}

// allowEarlyResponse lets a streamed body keep arriving after the response has begun. By default, net/http would then discard a part
// of the body and no longer send 100 Continue.
func (b *requestBody) allowEarlyResponse(w http.ResponseWriter, r *http.Request) {
	if b == nil || b.buffered {
		return
	}
	_ = http.NewResponseController(w).EnableFullDuplex() // a writer without this feature discards nothing
	if b.unread && r.Header.Get("Expect") != "" && r.ProtoAtLeast(1, 1) {
		w.WriteHeader(http.StatusContinue)
	}
}

// attachTo sets the body of one attempt. The transport closes only a wrapper, so the client's body stays open. For a buffered body,
// the transport can get a fresh copy if it finds that its connection was closed.
func (b *requestBody) attachTo(req *http.Request) {
	if !b.buffered {
		req.Body = &streamingBody{b}
		return
	}
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.buffer)), nil }
	req.Body, _ = req.GetBody() // this GetBody cannot fail
}

// errBodyConsumed fails an attempt that would otherwise send the remainder of a body as if it were the whole body.
var errBodyConsumed = errors.New("an earlier attempt has sent a part of the request body")

// streamingBody passes an unbuffered request body to one attempt. The first attempt that reads becomes the body's only reader.
type streamingBody struct{ *requestBody }

func (p *streamingBody) Read(b []byte) (int, error) {
	if !p.reader.CompareAndSwap(nil, p) && p.reader.Load() != p {
		return 0, errBodyConsumed
	}
	p.idleTimer.pause()
	n, err := p.source.Read(b)
	p.idleTimer.resume()
	if err != nil && err != io.EOF {
		failed := &clientError{err}
		p.readErr.Store(failed)
		return n, failed
	}
	return n, err
}

func (p *streamingBody) Close() error { return nil }

// responseBody wraps an upstream's response body. It runs the idle timer during reads, and Close reports the outcome of the attempt to
// the balancer.
type responseBody struct {
	body    io.ReadCloser
	attempt balance.Attempt
	// ctx ends when the client disconnects or the idle timer expires.
	ctx       context.Context
	idleTimer *idleTimer
	// requestBody is checked at the end: if the client's upload failed, the broken response is not the instance's fault.
	requestBody *requestBody
	// paused is true once Read has paused the idle timer, which stays paused between two reads.
	paused     bool
	readFailed bool
	closed     bool
}

func (b *responseBody) Read(p []byte) (int, error) {
	if b.paused {
		b.idleTimer.resume()
	} else {
		b.idleTimer.restart()
	}
	n, err := b.body.Read(p)
	b.idleTimer.pause()
	b.paused = true
	b.readFailed = b.readFailed || err != nil && err != io.EOF
	return n, err
}

// Write lets httputil.ReverseProxy write to a connection that has switched protocols.
func (b *responseBody) Write(p []byte) (int, error) {
	w, ok := b.body.(io.Writer)
	if !ok {
		return 0, errors.ErrUnsupported
	}
	return w.Write(p)
}

func (b *responseBody) Close() error {
	if !b.closed {
		b.closed = true
		switch {
		case b.idleTimer.timeout >= balance.HangThreshold && errors.Is(context.Cause(b.ctx), errUpstreamTimeout):
			b.attempt.Done(balance.Failed)
		case errors.Is(context.Cause(b.ctx), errUpstreamTimeout):
			b.attempt.Done(balance.Late)
		case b.ctx.Err() != nil, b.requestBody.clientErr() != nil:
			b.attempt.Done(balance.Unknown)
		case b.readFailed:
			b.attempt.Done(balance.Broken)
		default:
			b.attempt.Done(balance.Worked)
		}
	}
	return b.body.Close()
}

// errUpstreamTimeout means that an upstream was silent for longer than the route's timeout.
var errUpstreamTimeout = errors.New("the service was silent for too long")

// idleTimer cancels a request when the upstream is silent for too long, before or during its response. Each chunk that is sent or
// received restarts the timer. It is paused while the gateway waits for the client, which has its own timeouts.
type idleTimer struct {
	timeout time.Duration
	cancel  context.CancelCauseFunc
	created time.Time
	// lastActivity is the time of the last restart, in nanoseconds since created. fire compares it with the timeout, so that a chunk
	// costs one atomic store and no timer reset.
	lastActivity atomic.Int64
	// pauses counts the directions in which the gateway waits for the client. The request body and the response may flow at once.
	pauses atomic.Int32

	mu      sync.Mutex
	timer   *time.Timer
	stopped bool
}

func newIdleTimer(timeout time.Duration, cancel context.CancelCauseFunc) *idleTimer {
	t := &idleTimer{timeout: timeout, cancel: cancel, created: time.Now()}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(timeout, t.fire)
	return t
}

// fire cancels the request if the timeout has passed. Otherwise it sets the timer to the earliest time at which that can happen.
func (t *idleTimer) fire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	left := t.timeout
	if t.pauses.Load() == 0 {
		left -= time.Since(t.created) - time.Duration(t.lastActivity.Load())
	}
	if left > 0 {
		t.timer.Reset(left)
		return
	}
	t.cancel(errUpstreamTimeout)
}

// pause suspends the timeout until resume is called.
func (t *idleTimer) pause() { t.pauses.Add(1) }

// resume ends one pause, and restarts the timeout.
func (t *idleTimer) resume() {
	t.restart()
	t.pauses.Add(-1)
}

// restart gives the upstream its full timeout again.
func (t *idleTimer) restart() { t.lastActivity.Store(int64(time.Since(t.created))) }

// stop ends the timer for good.
func (t *idleTimer) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.timer.Stop()
}
