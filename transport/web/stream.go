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
	"holon/transport/internal/httpserver"
	"holon/transport/status"
)

// Stream is a response that need not end. It ends when the client disconnects or loses its access, or when the server ends it.
type Stream struct {
	w        http.ResponseWriter
	control  *http.ResponseController
	done     <-chan struct{}
	draining <-chan struct{}
}

// OpenStream begins a stream as the response of a plain handler. It ends with the request, or when the server stops.
func OpenStream(w http.ResponseWriter, r *http.Request, mediaType string) *Stream {
	h := w.Header()
	h.Set("Content-Type", mediaType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // nginx would keep the pieces until there are many
	return &Stream{w: w, control: http.NewResponseController(w), done: r.Context().Done(), draining: drainContext(r.Context()).Done()}
}

// streamWriteTimeout is how long a client may take to read a piece. Who is slower is cut off, and comes back.
const streamWriteTimeout = 10 * time.Second

// ErrStreamOver says that a stream has ended.
var ErrStreamOver = errors.New("the stream has ended")

// Write sends p to the client at once, without buffering.
func (s *Stream) Write(p []byte) (int, error) {
	select {
	case <-s.done: // who has much to write may never wait
		return 0, ErrStreamOver
	default:
	}
	_ = s.control.SetWriteDeadline(time.Now().Add(streamWriteTimeout)) // a test's recorder knows no deadlines
	n, err := s.w.Write(p)
	if err == nil {
		err = s.control.Flush()
	}
	return n, err
}

// Wait returns nil when it receives from news or when d has passed, and ErrStreamOver when the stream must end.
func (s *Stream) Wait(wakeup <-chan struct{}, d time.Duration) error {
	select {
	case <-s.done:
		return ErrStreamOver
	case <-s.draining:
		return ErrStreamOver
	case <-wakeup:
	case <-time.After(d):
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
			endSampleAtStream(w)
			streamCtx, end := context.WithCancel(req.Context())
			defer end()
			if principal.Subject != "" {
				defer RecheckAccess(req.Context(), a.table.chains.accessCheck(principal, req.Header.Values("Authorization")), func(error) { end() })()
			}
			if req.Method == http.MethodHead {
				end() // there is nothing to wait for
			}
			serve(OpenStream(w, req.WithContext(streamCtx), mediaType))
		}}, nil
	})
}

// drainContext ends when the request's server wants to be rid of its clients. It is nil outside of a Server.
func drainContext(ctx context.Context) context.Context {
	x := httpserver.Of(ctx)
	if x == nil {
		return context.Background()
	}
	return x.DrainContext()
}

// recheckInterval is the time between two checks. A gateway learns of a revoked token within a second, so a stream ends within five.
const recheckInterval = 3 * time.Second

// RecheckAccess asks now and then, while a request goes on, whether its caller still may. It calls no with the error, once, when that is
// Unauthenticated or PermissionDenied; while nobody can tell, the request goes on. Stop ends it and returns when nobody asks.
func RecheckAccess(ctx context.Context, check func(context.Context) error, onDenied func(error)) (stop func()) {
	c := &accessChecker{ctx: ctx, check: check, onDenied: onDenied}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending.Add(1)
	c.timer = time.AfterFunc(recheckInterval, c.run)
	return c.stop
}

// accessChecker has no goroutine while it waits: most requests end before it asks at all.
type accessChecker struct {
	ctx      context.Context
	check    func(context.Context) error
	onDenied func(error)
	// pending counts a question from when its timer is set.
	pending sync.WaitGroup

	mu    sync.Mutex
	timer *time.Timer
	// cancel ends the question that is being asked.
	cancel  context.CancelFunc
	stopped bool
}

func (c *accessChecker) run() {
	defer c.pending.Done()
	ctx, cancel := context.WithTimeout(c.ctx, recheckInterval)
	defer cancel()
	if !c.begin(cancel) {
		return
	}
	err := c.check(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch code := status.CodeOf(err); {
	case c.stopped:
	case err != nil && (code == status.Unauthenticated || code == status.PermissionDenied):
		c.onDenied(err)
	default:
		c.pending.Add(1)
		c.timer.Reset(recheckInterval)
	}
}

func (c *accessChecker) begin(cancel context.CancelFunc) bool {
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
