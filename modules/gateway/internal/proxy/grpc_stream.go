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

// callCheckInterval is how often a running gRPC call is checked, to see whether it is a stream or must end for a shutdown. Most calls
// end before the first check.
const callCheckInterval = time.Second

// grpcCallWatcher supervises a gRPC call, which may be a stream that lasts for days. Once a call turns out to be long, it no longer
// counts toward the concurrency limit. If the call has to stop, the watcher ends it between two messages. After a partial message,
// clients would report an internal error in place of the real status.
type grpcCallWatcher struct {
	clientCtx context.Context
	body      *replayableBody
	// timeout is the route's timeout.
	timeout time.Duration
	cancel  context.CancelCauseFunc

	mu    sync.Mutex
	timer *time.Timer
	ended bool
	// release frees the call's slot in the concurrency limit. It is nil once it has been called.
	release func(httpStatus int)
	// attempt is the handle for reporting the responding instance's health to the load balancer. It is cleared after a long-running
	// stream has been reported as a success, so that the success counts only once.
	attempt   balance.Attempt
	responses messageCounter
	// wasStream is true if the call appeared to be a stream at the previous periodic check.
	wasStream bool
	// drainStarted is when the gateway began to shut down gracefully, or zero. A callback sets it, and stopOnDrain unregisters that
	// callback. stopOnDrain is nil until checkLongRunningCall first runs.
	drainStarted time.Time
	stopOnDrain  func() bool
	// stopCause, if not nil, ends the call after the current message.
	stopCause error
}

func (w *grpcCallWatcher) start(client context.Context, body *replayableBody, timeout time.Duration, cancel context.CancelCauseFunc, releaseSlot func(int)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clientCtx, w.body, w.timeout, w.cancel, w.release = client, body, timeout, cancel, releaseSlot
	w.timer = time.AfterFunc(callCheckInterval, w.checkLongRunningCall)
}

// checkLongRunningCall runs periodically during a long gRPC call. If the call is a stream, the watcher stops counting it toward the
// concurrency limit, and marks its instance healthy. It also ends the call if the gateway is shutting down.
func (w *grpcCallWatcher) checkLongRunningCall() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended {
		return
	}
	if w.stopCause != nil {
		w.cancel(w.stopCause) // the current message did not complete in time
		return
	}
	if w.stopOnDrain == nil {
		w.stopOnDrain = web.OnDrain(w.clientCtx, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.drainStarted = time.Now()
		})
	}
	_, ended := w.body.progress()
	streams := ended.IsZero() || w.responses.complete > 0
	if streams || time.Since(ended) > w.timeout+callCheckInterval {
		w.releaseConcurrencySlotLocked(0)
	}
	if w.wasStream && streams && w.attempt.Entry != nil {
		w.attempt.MarkHealthy() // the stream may not end for hours
		w.attempt = balance.Attempt{}
	}
	// On shutdown, a stream ends at once, but a unary call gets the route's timeout to finish. Just before its trailers, a unary call
	// can be mistaken for a stream. So two consecutive checks must agree that the call is a stream.
	if !w.drainStarted.IsZero() && (w.wasStream && streams || time.Since(w.drainStarted) >= w.timeout) {
		w.cancelAtMessageBoundaryLocked(errGatewayStopping)
	}
	w.wasStream = streams
	w.timer.Reset(callCheckInterval)
}

// setUpstreamAttempt records which instance has begun to respond to the call.
func (w *grpcCallWatcher) setUpstreamAttempt(attempt balance.Attempt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.attempt = attempt
}

// forwardableBytes returns how many bytes of p may go to the client. If the call has to stop after these bytes, it also returns the
// cause.
func (w *grpcCallWatcher) forwardableBytes(p []byte) (n int, stopped error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n = w.responses.consumeBytes(p, w.stopCause != nil)
	if w.stopCause != nil && w.responses.atBoundary() {
		w.cancel(w.stopCause)
		return n, w.stopCause
	}
	return n, nil
}

// responseCount returns the number of complete messages that the upstream has sent.
func (w *grpcCallWatcher) responseCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.responses.complete
}

// timeWaitedForFirstResponse returns how long the upstream has kept the client waiting for its first message. The time counts from the
// end of the client's request, up to deadline at most. It is 0 if the client is still sending, or if a message has arrived.
func (w *grpcCallWatcher) timeWaitedForFirstResponse(deadline time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ended := w.body.progress()
	if ended.IsZero() || w.responses.complete > 0 {
		return 0
	}
	return min(time.Since(ended), deadline.Sub(ended))
}

// cancelAtMessageBoundary ends the call after the message that is being forwarded. If that message does not complete, the next
// periodic check ends the call anyway.
func (w *grpcCallWatcher) cancelAtMessageBoundary(cause error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cancelAtMessageBoundaryLocked(cause)
}

func (w *grpcCallWatcher) cancelAtMessageBoundaryLocked(cause error) {
	if w.stopCause = cause; w.responses.atBoundary() {
		w.cancel(cause)
	}
}

// releaseConcurrencySlot stops counting the gRPC call toward the concurrency limit, and reports httpStatus to the limiter. The limiter
// does not adapt its limit to a status of 0.
func (w *grpcCallWatcher) releaseConcurrencySlot(httpStatus int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.releaseConcurrencySlotLocked(httpStatus)
}

func (w *grpcCallWatcher) releaseConcurrencySlotLocked(httpStatus int) {
	if w.release != nil {
		w.release(httpStatus)
		w.release = nil
	}
}

// close stops the watcher when the call is over.
func (w *grpcCallWatcher) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = true
	w.timer.Stop()
	w.releaseConcurrencySlotLocked(0)
	if w.stopOnDrain != nil {
		w.stopOnDrain()
	}
}

// initialReplayBuffer is the initial size, in bytes, of a replayableBody's buffer. Most calls send less.
const initialReplayBuffer = 512

// replayableBody is the request body of a gRPC call. It passes each chunk on as it arrives, and keeps up to maxBufferedBody bytes for a
// retry.
//
// A separate goroutine reads from the client, so that a Read by net/http can be interrupted. net/http cannot end a failed attempt
// while its Read is blocked, and a client may be idle for hours.
type replayableBody struct {
	source  io.ReadCloser
	filling sync.WaitGroup

	mu      sync.Mutex
	changed sync.Cond
	// buffer holds the gRPC request's bytes from the client. buffer[sent:] has not been sent to the current upstream instance yet.
	// Only readFromClient moves or overwrites bytes.
	buffer []byte
	sent   int
	// replayable is true while the body can be sent again: the buffer still has the first byte, and no response has been accepted.
	replayable bool
	// err is the error that ended the reading of the client's body. It is io.EOF if the body ended normally, and endedAt is then the
	// time of that end.
	err      error
	endedAt  time.Time
	messages messageCounter
	current  *replayableBodyReader
}

func newReplayableBody(from io.ReadCloser) *replayableBody {
	b := &replayableBody{source: from, replayable: true}
	b.changed.L = &b.mu
	b.filling.Go(b.readFromClient)
	return b
}

// readFromClient reads the client's body into the buffer until the body ends or is closed.
func (b *replayableBody) readFromClient() {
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
		b.messages.consumeBytes(free[:n], false)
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

// ensureSpace grows or reuses the buffer if it is full. It returns false if the buffer has its maximum size and the current attempt
// has not read all of it. The caller holds mu.
func (b *replayableBody) ensureSpace() bool {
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

// readerFromStart returns a reader that starts again at the body's first byte, and closes the previous reader. It returns nil if the
// body can no longer be sent again.
func (b *replayableBody) readerFromStart() io.ReadCloser {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.replayable {
		return nil
	}
	b.current, b.sent = &replayableBodyReader{b}, 0
	b.changed.Broadcast()
	return b.current
}

// disableReplay declares that the call will not be retried, so that bytes which have been sent can be overwritten in the buffer.
func (b *replayableBody) disableReplay() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replayable = false
}

// isConsumed reports whether the body can no longer be replayed.
func (b *replayableBody) isConsumed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.replayable
}

// readError returns the error that has ended the client's body, or nil.
func (b *replayableBody) readError() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// progress returns the number of messages that the client has sent, and the time when it ended its request, or zero.
func (b *replayableBody) progress() (messages int, endedAt time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.messages.complete, b.endedAt
}

// close stops reading from the client, and waits for the reading goroutine.
func (b *replayableBody) close(w http.ResponseWriter) {
	b.mu.Lock()
	open := b.err == nil
	if open {
		b.err = http.ErrBodyReadAfterClose
	}
	b.changed.Broadcast()
	b.mu.Unlock()
	if open {
		// Interrupt a blocked Read of the client's body, both by closing the body and by setting a read deadline. Either is enough,
		// but a middleware may have disabled one of the two.
		_ = b.source.Close()
		_ = http.NewResponseController(w).SetReadDeadline(time.Now())
	}
	b.filling.Wait()
}

// replayableBodyReader reads the buffered request body of a gRPC call, for one attempt to send the call upstream.
type replayableBodyReader struct{ *replayableBody }

// Read returns the next bytes of the request. It returns io.EOF together with the last bytes if it can, which saves an empty HTTP/2
// frame.
func (r *replayableBodyReader) Read(p []byte) (int, error) {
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

// Close interrupts a blocked Read. It leaves the client's body open.
func (r *replayableBodyReader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == r {
		r.current = nil
		r.changed.Broadcast()
	}
	return nil
}
