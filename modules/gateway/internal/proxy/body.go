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
	// maxBufferedBody is the largest body, in bytes, that is kept so that it can be sent twice.
	maxBufferedBody = 64 << 10
	// maxBufferedTotal bounds all that are kept at one time, in bytes.
	maxBufferedTotal = 64 << 20
)

// requestBody is a request's body on its way. One that is kept can be sent twice; of another it is known whether any was taken.
type requestBody struct {
	source   io.ReadCloser
	buffer   []byte
	buffered bool
	// unread says that nothing has been read yet, so that a client may be waiting for 100 Continue.
	unread bool
	// reader is the one attempt that has read from it, failed why the client's body did not come to its end.
	reader  atomic.Pointer[streamingBody]
	readErr atomic.Pointer[clientError]
	// idleTimer is the upstream's, which stands still while the client is waited for.
	idleTimer     *idleTimer
	bufferedBytes *atomic.Int64
	// reserved is what the body has of the pool.
	reserved int64
}

// newRequestBody prepares a body for the way, nil for none. It waits for one that is short, unless the route streams; of one whose
// length is not known it waits for so much.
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
	case buffer.Len() > maxBufferedBody: // there is more
		b.source = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(&buffer, r.Body), r.Body}
	default:
		b.buffered, b.buffer = true, buffer.Bytes()
	}
	return b, nil
}

// release gives the room of a body back.
func (b *requestBody) release() {
	if b != nil {
		b.bufferedBytes.Add(-b.reserved)
		b.reserved = 0
	}
}

// isConsumed reports whether the body cannot be sent once more.
func (b *requestBody) isConsumed() bool { return !b.buffered && b.reader.Load() != nil }

// clientErr is why the body could not be read from the client, nil if nothing has failed.
func (b *requestBody) clientErr() error {
	if b == nil || b.readErr.Load() == nil {
		return nil
	}
	return b.readErr.Load()
}

// allowEarlyResponse lets the body go on arriving after the response has begun, when net/http would discard a part of it and not
// send 100 Continue any more.
func (b *requestBody) allowEarlyResponse(w http.ResponseWriter, r *http.Request) {
	if b == nil || b.buffered {
		return
	}
	_ = http.NewResponseController(w).EnableFullDuplex() // a writer that lacks it discards nothing
	if b.unread && r.Header.Get("Expect") != "" && r.ProtoAtLeast(1, 1) {
		w.WriteHeader(http.StatusContinue)
	}
}

// attachTo gives the body to one attempt. The transport closes what it is given; the client's own stays open. Of one that is
// kept it may take another copy, where a connection turned out to be closed.
func (b *requestBody) attachTo(req *http.Request) {
	if !b.buffered {
		req.Body = &streamingBody{b}
		return
	}
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.buffer)), nil }
	req.Body, _ = req.GetBody() // it does not fail
}

// errBodyConsumed ends an attempt that would send the rest of a body as if it were all.
var errBodyConsumed = errors.New("an earlier attempt has sent a part of the request body")

// streamingBody hands a body through to one attempt.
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

// responseBody tells the balancer when an answer has been read, and whether all of it came.
type responseBody struct {
	body    io.ReadCloser
	attempt balance.Attempt
	// ctx ends when the client has gone, or the instance was silent for too long by the clock.
	ctx       context.Context
	idleTimer *idleTimer
	// requestBody is the request body, whose failure breaks the response too and is not the instance's.
	requestBody *requestBody
	// paused says that the clock stands still, as it does between two reads.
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

// Write is for connections that became another protocol.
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

// errUpstreamTimeout says that an upstream was silent for longer than the route lets it be.
var errUpstreamTimeout = errors.New("the service was silent for too long")

// idleTimer measures the silence of an upstream alone, until its answer begins and within it: it stands still while the client is
// waited for, which has a time of its own, and begins anew with each piece that came or went.
type idleTimer struct {
	timeout time.Duration
	cancel  context.CancelCauseFunc
	created time.Time
	// lastActivity is when the upstream got its turn, counted from began. The timer looks at it when it fires, so that a piece costs next
	// to nothing.
	lastActivity atomic.Int64
	// pauses is in how many directions the client is waited for: the request body and the response may flow at once.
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

// fire ends the request, or comes back when its time may be over.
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

// pause stops it while the client is waited for, until resume.
func (t *idleTimer) pause() { t.pauses.Add(1) }

// resume ends one pause.
func (t *idleTimer) resume() {
	t.restart()
	t.pauses.Add(-1)
}

// restart gives the upstream its whole time again.
func (t *idleTimer) restart() { t.lastActivity.Store(int64(time.Since(t.created))) }

// stop ends it.
func (t *idleTimer) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.timer.Stop()
}
