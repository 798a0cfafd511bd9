package proxy

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"holon/transport/balance"
	"holon/transport/web"
)

// reviewInterval is the time between two reviews of a call that goes on. Most calls end before the first.
const reviewInterval = time.Second

// callWatcher watches a gRPC call, which may be a stream that lasts for days. It frees what only short calls may hold, and ends the call
// between two messages: after a part of one, clients report an internal error in the place of the status.
type callWatcher struct {
	clientCtx context.Context
	body      *replayBody
	// timeout is the route's.
	timeout time.Duration
	cancel  context.CancelCauseFunc

	mu    sync.Mutex
	timer *time.Timer
	ended bool
	// release frees the call's place in the concurrency limit; it is nil afterwards.
	release func(httpStatus int)
	// attempt is the instance that has responded, until it has been told that it works.
	attempt   balance.Attempt
	responses messageCounter
	// wasStream says that the call looked like a stream at the last review.
	wasStream bool
	// drainStarted is when the gateway began to stop, zero while it has not. Unwatch is nil before the first review.
	drainStarted time.Time
	stopOnDrain  func() bool
	// stopCause is why the call ends after the current message.
	stopCause error
}

func (w *callWatcher) start(client context.Context, body *replayBody, timeout time.Duration, cancel context.CancelCauseFunc, done func(int)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clientCtx, w.body, w.timeout, w.cancel, w.release = client, body, timeout, cancel, done
	w.timer = time.AfterFunc(reviewInterval, w.review)
}

func (w *callWatcher) review() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended {
		return
	}
	if w.stopCause != nil {
		w.cancel(w.stopCause) // the message has had its time
		return
	}
	if w.stopOnDrain == nil {
		w.stopOnDrain = web.OnLeaving(w.clientCtx, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.drainStarted = time.Now()
		})
	}
	_, ended := w.body.state()
	streams := ended.IsZero() || w.responses.complete > 0
	if streams || time.Since(ended) > w.timeout+reviewInterval {
		w.releaseSlotLocked(0)
	}
	if w.wasStream && streams && w.attempt.Entry != nil {
		w.attempt.MarkHealthy() // its end may be hours away
		w.attempt = balance.Attempt{}
	}
	// A unary call gets the time that a request would. It looks like a stream for a moment, before its trailers.
	if !w.drainStarted.IsZero() && (w.wasStream && streams || time.Since(w.drainStarted) >= w.timeout) {
		w.stopLocked(errGatewayStopping)
	}
	w.wasStream = streams
	w.timer.Reset(reviewInterval)
}

// setAttempt notes that the response has begun.
func (w *callWatcher) setAttempt(e balance.Attempt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.attempt = e
}

// forwardable returns how many of the next bytes of the response go to the client, and why the call ends behind them, if it does.
func (w *callWatcher) forwardable(p []byte) (n int, stopped error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n = w.responses.advance(p, w.stopCause != nil)
	if w.stopCause != nil && w.responses.atBoundary() {
		w.cancel(w.stopCause)
		return n, w.stopCause
	}
	return n, nil
}

// responseCount returns how many the service has sent.
func (w *callWatcher) responseCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.responses.complete
}

// firstResponseWait returns for how long before the deadline the service has owed its first message: 0 while the client may still send, and after
// that message.
func (w *callWatcher) firstResponseWait(deadline time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ended := w.body.state()
	if ended.IsZero() || w.responses.complete > 0 {
		return 0
	}
	return min(time.Since(ended), deadline.Sub(ended))
}

// stop ends the call after the current message, or at the next review.
func (w *callWatcher) stop(cause error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopLocked(cause)
}

func (w *callWatcher) stopLocked(cause error) {
	if w.stopCause = cause; w.responses.atBoundary() {
		w.cancel(cause)
	}
}

// releaseSlot frees the call's place in the concurrency limit. Status 0 says nothing about the service.
func (w *callWatcher) releaseSlot(httpStatus int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.releaseSlotLocked(httpStatus)
}

func (w *callWatcher) releaseSlotLocked(httpStatus int) {
	if w.release != nil {
		w.release(httpStatus)
		w.release = nil
	}
}

func (w *callWatcher) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = true
	w.timer.Stop()
	w.releaseSlotLocked(0)
	if w.stopOnDrain != nil {
		w.stopOnDrain()
	}
}

// initialReplayBuffer is the size, in bytes, with which the buffer of a replay starts. Most calls send less.
const initialReplayBuffer = 512

// replayBody is the request body of a gRPC call. It passes each piece on as it arrives, and keeps up to maxBufferedBody bytes for another attempt.
// A goroutine of its own reads from the client: net/http ends an attempt only when its Read has returned, and a client may be idle for hours.
type replayBody struct {
	source  io.ReadCloser
	filling sync.WaitGroup

	mu      sync.Mutex
	changed sync.Cond
	// buffer[requestBody:] is what the current attempt has not read. Only fill moves the bytes.
	buffer []byte
	sent   int
	// replayable says that the buffer still starts with the first byte, and that another attempt may be made.
	replayable bool
	// err is io.EOF at the end of the body, and ended is when that came.
	err      error
	endedAt  time.Time
	messages messageCounter
	current  *replayReader
}

func newReplayBody(from io.ReadCloser) *replayBody {
	b := &replayBody{source: from, replayable: true}
	b.changed.L = &b.mu
	b.filling.Go(b.fill)
	return b
}

func (b *replayBody) fill() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.err == nil {
		if !b.ensureSpace() {
			b.changed.Wait()
			continue
		}
		free := b.buffer[len(b.buffer):cap(b.buffer)]
		b.mu.Unlock()
		n, err := b.source.Read(free)
		b.mu.Lock()
		b.buffer = b.buffer[:len(b.buffer)+n]
		b.messages.advance(free[:n], false)
		if err == io.EOF {
			b.endedAt = time.Now()
		} else if err != nil {
			err = &clientError{err}
		}
		if b.err == nil {
			b.err = err
		}
		b.changed.Broadcast()
	}
}

// ensureSpace reports false while the buffer is full of what the service has not taken.
func (b *replayBody) ensureSpace() bool {
	switch size := cap(b.buffer); {
	case len(b.buffer) < size:
	case b.sent == size && size > 0 && (!b.replayable || size >= maxBufferedBody):
		b.buffer, b.sent, b.replayable = b.buffer[:0], 0, false
		if b.messages.payloadLeft > int64(size) && size < maxBufferedBody {
			b.buffer = make([]byte, 0, maxBufferedBody)
		}
	case size < maxBufferedBody:
		b.buffer = append(make([]byte, 0, min(max(4*size, initialReplayBuffer, size+int(min(b.messages.payloadLeft, maxBufferedBody))+1), maxBufferedBody)), b.buffer...)
	default:
		return false
	}
	return true
}

// newAttempt returns the body from its first byte, and ends the attempt before. It returns nil if that is no longer possible.
func (b *replayBody) newAttempt() io.ReadCloser {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.replayable {
		return nil
	}
	b.current, b.sent = &replayReader{b}, 0
	b.changed.Broadcast()
	return b.current
}

// commit says that there will be no other attempt.
func (b *replayBody) commit() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replayable = false
}

// isConsumed reports whether the body cannot be sent once more.
func (b *replayBody) isConsumed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.replayable
}

// state returns how many messages the client has sent, and when it ended the request: zero if it has not.
func (b *replayBody) state() (messages int, ended time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.messages.complete, b.endedAt
}

// close returns when the client's body is not read any more.
func (b *replayBody) close(w http.ResponseWriter) {
	b.mu.Lock()
	open := b.err == nil
	if open {
		b.err = http.ErrBodyReadAfterClose
	}
	b.changed.Broadcast()
	b.mu.Unlock()
	if open {
		// Each ends the Read that waits. A middleware may have hidden one of them.
		_ = b.source.Close()
		_ = http.NewResponseController(w).SetReadDeadline(time.Now())
	}
	b.filling.Wait()
}

// replayReader is the body of one attempt.
type replayReader struct{ *replayBody }

// Read returns io.EOF together with the last bytes if it can, which saves a frame.
func (r *replayReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.current == r && r.sent == len(r.buffer) && r.err == nil {
		r.changed.Wait()
	}
	if r.current != r {
		return 0, http.ErrBodyReadAfterClose
	}
	n := copy(p, r.buffer[r.sent:])
	if r.sent += n; r.sent < len(r.buffer) {
		return n, nil
	}
	r.changed.Broadcast()
	return n, r.err
}

// Close ends a Read that waits.
func (r *replayReader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == r {
		r.current = nil
		r.changed.Broadcast()
	}
	return nil
}
