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

	"holon/transport/runtime/peers/balance"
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
	// unread is true if the gateway has not started to read the request body into memory. The client may then still be waiting for 100
	// Continue before it sends the body.
	unread bool
	// reader identifies the one attempt to send the request upstream that has begun to read the streamed body. Retries must not read
	// the body after that. readErr is the error that ended the client's body early.
	reader  atomic.Pointer[streamingBody]
	readErr atomic.Pointer[clientError]
	// idleTimer is the upstream's timeout. It is paused while the gateway waits for the client's bytes.
	idleTimer     *idleTimer
	bufferedBytes *atomic.Int64
	// reserved is how many bytes this body counts toward the gateway-wide limit on buffered request bodies.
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
		b.releaseBufferQuota()
		return b, nil
	}
	b.unread = false
	var buffer bytes.Buffer
	if r.ContentLength > 0 {
		buffer.Grow(int(r.ContentLength) + bytes.MinRead)
	}
	switch _, err := io.Copy(&buffer, io.LimitReader(r.Body, maxBufferedBody+1)); {
	case err != nil:
		b.releaseBufferQuota()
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

// releaseBufferQuota gives back the memory that the body has reserved under the gateway-wide limit on buffered bodies. b may be nil.
func (b *requestBody) releaseBufferQuota() {
	if b != nil {
		b.bufferedBytes.Add(-b.reserved)
		b.reserved = 0
	}
}

// isConsumed reports whether a streamed request body has already been partly read. The request then cannot be retried.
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

// attachTo makes b the body of an outgoing request. Closing req.Body does not close the client's body. For a buffered body it also
// sets GetBody, so that the transport can resend the request on a new connection.
func (b *requestBody) attachTo(req *http.Request) {
	if !b.buffered {
		req.Body = &streamingBody{b}
		return
	}
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.buffer)), nil }
	req.Body, _ = req.GetBody() // this GetBody cannot fail
}

// errBodyConsumed fails a retry whose request body has already been partly read. The retry would otherwise send the remainder as if it
// were the whole body.
var errBodyConsumed = errors.New("an earlier attempt has sent a part of the request body")

// streamingBody passes an unbuffered request body to one attempt to send the request upstream. Once an attempt has read from the body,
// no other attempt can read it.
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
	// requestBody is the client's upload. If the upload failed, Close does not blame the instance for a broken response.
	requestBody *requestBody
	// paused is true after the first Read of the upstream's response. From then on, the upstream's timeout is paused between reads, so
	// that a slow client does not cause an upstream timeout.
	paused  bool
	readErr error
	closed  bool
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
	if err != nil && err != io.EOF {
		b.readErr = err
	}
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
		case b.readErr != nil:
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
	// lastActivity is when the timeout was last restarted, in nanoseconds since the timer was created. Storing this time for each
	// chunk of data is cheaper than resetting a timer. cancelIfExpired checks it when the timer fires.
	lastActivity atomic.Int64
	// pauses counts the reads and writes on the client's connection that are in progress. The upstream's timeout cannot expire during
	// any of them. A boolean would not do, because the upload and the response may flow at the same time.
	pauses atomic.Int32

	mu      sync.Mutex
	timer   *time.Timer
	stopped bool
}

func newIdleTimer(timeout time.Duration, cancel context.CancelCauseFunc) *idleTimer {
	t := &idleTimer{timeout: timeout, cancel: cancel, created: time.Now()}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(timeout, t.cancelIfExpired)
	return t
}

// cancelIfExpired runs when the underlying timer expires. It cancels the request if the upstream has been silent for the whole
// timeout. Otherwise it sets the timer for the remaining time.
func (t *idleTimer) cancelIfExpired() {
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
