package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpserver"
	"holon/transport/status"
)

// Stream is a response that need not end. It ends when the client disconnects or loses its access, or when the server ends it.
type Stream struct {
	w        http.ResponseWriter
	control  *http.ResponseController
	ctx      context.Context
	draining <-chan struct{}
}

// OpenStream begins a streaming response in an ordinary http.Handler. The stream ends with the request, or when the server stops.
func OpenStream(w http.ResponseWriter, r *http.Request, mediaType string) *Stream {
	h := w.Header()
	h.Set("Content-Type", mediaType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // nginx would otherwise buffer the stream
	return &Stream{w: w, control: http.NewResponseController(w), ctx: r.Context(), draining: drainContext(r.Context()).Done()}
}

// Context returns the context of the stream's request.
func (s *Stream) Context() context.Context { return s.ctx }

// streamWriteTimeout is how long one write to a stream may take. A slower client is disconnected, and is expected to reconnect.
const streamWriteTimeout = 10 * time.Second

// ErrStreamOver means that a stream has ended.
var ErrStreamOver = errors.New("the stream has ended")

// Write sends p to the client at once, without buffering.
func (s *Stream) Write(p []byte) (int, error) {
	select {
	case <-s.ctx.Done(): // checked here too, because a busy writer may never call Wait
		return 0, ErrStreamOver
	default:
	}
	_ = s.control.SetWriteDeadline(time.Now().Add(streamWriteTimeout)) // fails if the writer has no deadlines, as in tests
	n, err := s.w.Write(p)
	if err == nil {
		err = s.control.Flush()
	}
	return n, err
}

// Wait returns nil when it receives from wakeup or when timeout has passed, and ErrStreamOver when the stream must end.
func (s *Stream) Wait(wakeup <-chan struct{}, timeout time.Duration) error {
	select {
	case <-s.ctx.Done():
		return ErrStreamOver
	case <-s.draining:
		return ErrStreamOver
	case <-wakeup:
	case <-time.After(timeout):
	}
	return nil
}

// AddStream adds a route whose response is a stream of the given media type. Within the route's Timeout, fn returns the function that
// writes the stream, or a status.Error. That function has no deadline, and does not count towards the limits on concurrent requests.
func AddStream[In any](a *API, r Route, mediaType string, fn func(context.Context, *In) (func(*Stream), error)) {
	r.streamType = mediaType
	timeout := cmp.Or(r.Timeout, a.table.limits.RequestTimeout)
	Add(a, r, func(ctx context.Context, in *In) (*huma.StreamResponse, error) {
		setupCtx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		serve, err := fn(setupCtx, in)
		if err != nil {
			return nil, err
		}
		principal := contract.PrincipalOf(ctx)
		return &huma.StreamResponse{Body: func(c huma.Context) {
			req, w := humago.Unwrap(c)
			endSampleBeforeStream(w)
			streamCtx, end := context.WithCancel(req.Context())
			defer end()
			if principal.Subject != "" {
				defer RecheckAccess(req.Context(), a.table.chains.newAccessCheck(principal, req.Header.Values("Authorization")), func(error) { end() })()
			}
			if req.Method == http.MethodHead {
				end() // a HEAD response has only headers
			}
			serve(OpenStream(w, req.WithContext(streamCtx), mediaType))
		}}, nil
	})
}

// drainContext returns a context that ends when the request's server begins to drain. Outside of a Server it never ends.
func drainContext(ctx context.Context) context.Context {
	if x := httpserver.ExchangeOf(ctx); x != nil {
		return x.DrainContext()
	}
	if draining, ok := ctx.Value(drainContextKey{}).(context.Context); ok {
		return draining
	}
	return context.Background()
}

// drainContextKey is the key under which Server.ServeHTTP stores the result of drainContext.
type drainContextKey struct{}

// recheckInterval is the time between two checks of RecheckAccess. A gateway learns of a revoked token within a second, so a stream
// ends within five seconds.
const recheckInterval = 3 * time.Second

// recheckTimeout limits one check of RecheckAccess. It is the time that the first check of a request has by default.
const recheckTimeout = 10 * time.Second

// maxUncheckedTime is how long a request may continue after its last successful check. It outlasts a restart or a database's failover.
const maxUncheckedTime = time.Minute

var errAccessUnchecked = status.New(status.Unavailable, "sign_in_unchecked", "the sign-in could not be checked again for a minute")

// RecheckAccess calls check every 3 s during a long request, to verify that the caller still has access. If check returns
// Unauthenticated or PermissionDenied, it calls onDenied once with that error, and checks no more. After other errors the request
// continues. But if a check fails a minute or more after the last success, onDenied gets an Unavailable error.
//
// check must return when its context ends, which is after 10 s. stop ends the checks, and waits for a running check to return.
func RecheckAccess(ctx context.Context, check func(context.Context) error, onDenied func(error)) (stop func()) {
	c := &accessChecker{ctx: ctx, check: check, onDenied: onDenied, verifiedAt: time.Now()}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending.Add(1)
	c.timer = time.AfterFunc(recheckInterval, c.run)
	return c.stop
}

// accessChecker periodically verifies that the caller of a long request still has access. It uses a timer instead of a goroutine,
// because most requests end before the first check.
type accessChecker struct {
	ctx      context.Context
	check    func(context.Context) error
	onDenied func(error)
	// pending lets stop wait for a scheduled or running access check.
	pending sync.WaitGroup

	mu    sync.Mutex
	timer *time.Timer
	// cancel cancels the running check.
	cancel  context.CancelFunc
	stopped bool
	// verifiedAt is the time of the last successful check.
	verifiedAt time.Time
}

// run performs one check, and schedules the next unless the request must end.
func (c *accessChecker) run() {
	defer c.pending.Done()
	ctx, cancel := context.WithTimeout(c.ctx, recheckTimeout)
	defer cancel()
	if !c.beginCheck(cancel) {
		return
	}
	err := c.check(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.verifiedAt = time.Now()
	}
	switch {
	case c.stopped:
	case isAuthRefusal(err):
		c.onDenied(err)
	case time.Since(c.verifiedAt) >= maxUncheckedTime:
		c.onDenied(errAccessUnchecked.WithCause(err))
	default:
		c.pending.Add(1)
		c.timer.Reset(recheckInterval)
	}
}

// beginCheck stores the function that cancels the next access check. It returns false if the checks have been stopped.
func (c *accessChecker) beginCheck(cancel context.CancelFunc) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel = cancel
	return !c.stopped
}

func (c *accessChecker) stop() {
	c.mu.Lock()
	c.stopped = true
	if c.cancel != nil {
		c.cancel()
	}
	if c.timer.Stop() {
		c.pending.Done()
	}
	c.mu.Unlock()
	c.pending.Wait()
}
