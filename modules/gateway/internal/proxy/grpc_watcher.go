package proxy

import (
	"context"
	"sync"
	"time"

	"holon/transport/runtime/http/grpcwire"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
)

// callCheckInterval is how often a running gRPC call is checked, to see whether it is a stream or must end for a shutdown. Most calls
// end before the first check.
const callCheckInterval = time.Second

// grpcCallWatcher supervises a gRPC call, which may be a stream that lasts for days. Once a call turns out to be long, it no longer
// counts toward the concurrency limit. If the call has to stop, the watcher ends it between two messages. After a partial message,
// clients would report an internal error in place of the real status.
//
// A call to a module needs no checks, because its method is known. Its watcher is not started, and only counts messages.
type grpcCallWatcher struct {
	request *requestState
	body    *replayableBody
	// timeout is the route's timeout.
	timeout time.Duration
	cancel  context.CancelCauseFunc

	mu    sync.Mutex
	timer *time.Timer
	ended bool
	// attempt is the handle for reporting the responding instance's health to the load balancer. It is cleared after a long-running
	// stream has been reported as a success, so that the success counts only once.
	attempt   balance.Attempt
	responses grpcwire.Counter
	// wasStream is true if the call appeared to be a stream at the previous periodic check.
	wasStream bool
	// drainStarted is when the gateway began to shut down gracefully, or zero. A callback sets it, and stopOnDrain unregisters that
	// callback. stopOnDrain is nil until checkLongRunningCall first runs.
	drainStarted time.Time
	stopOnDrain  func() bool
	// stopCause, if not nil, ends the call after the current message.
	stopCause error
}

// start begins the periodic checks.
func (w *grpcCallWatcher) start() {
	w.mu.Lock()
	defer w.mu.Unlock()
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
		w.stopOnDrain = httpapi.OnDrain(w.request.in.Context(), func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.drainStarted = time.Now()
		})
	}
	_, ended := w.body.progress()
	streams := ended.IsZero() || w.responses.Complete > 0
	if streams || time.Since(ended) > w.timeout+callCheckInterval {
		w.request.releaseSlot(0)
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

// countResponse counts the bytes of p that belong to one message, and returns their number. If the call has to stop before them, it
// returns the cause instead.
func (w *grpcCallWatcher) countResponse(p []byte) (n int, endsMessage bool, stopped error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopCause != nil && w.responses.AtBoundary() {
		return 0, false, w.stopCause
	}
	n = w.responses.ConsumeMessage(p)
	if w.stopCause != nil && w.responses.AtBoundary() {
		w.cancel(w.stopCause)
	}
	return n, w.responses.AtBoundary(), nil
}

// responseCount returns the number of complete messages that the upstream has sent.
func (w *grpcCallWatcher) responseCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.responses.Complete
}

// timeWaitedForFirstResponse returns how long the upstream has kept the client waiting for its first message. The time counts from the
// end of the client's request, up to deadline at most. It is 0 if the client is still sending, or if a message has arrived.
func (w *grpcCallWatcher) timeWaitedForFirstResponse(deadline time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ended := w.body.progress()
	if ended.IsZero() || w.responses.Complete > 0 {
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
	w.stopCause = cause
	if w.responses.AtBoundary() {
		w.cancel(cause)
	}
}

// close stops the watcher when the call is over.
func (w *grpcCallWatcher) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = true
	w.timer.Stop()
	if w.stopOnDrain != nil {
		w.stopOnDrain()
	}
}
