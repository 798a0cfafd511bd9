package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpserver"
	"holon/transport/runtime/http/recheck"
	"holon/transport/status"
)

// AddStream adds a route with a StreamType. fn returns the handler that writes the stream, whose request ends when the caller loses
// its access or its tenant.
func AddStream[In any](t *RouteTable, r Route, fn func(context.Context, *In) (http.HandlerFunc, error)) {
	timeout := cmp.Or(r.Timeout, t.limits.RequestTimeout)
	Add(t, r, func(ctx context.Context, in *In) (*huma.StreamResponse, error) {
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
			access := tenantAccessOf(ctx)
			if access != nil {
				defer access.Watch(nil, func(error) { end() })()
			}
			if principal.Subject != "" && !access.HasKey() {
				defer RecheckAccess(req.Context(), t.chains.newAccessCheck(principal, req.Header.Values("Authorization")), func(error) { end() })()
			}
			if kept := recheck.Of(req.Context()); kept.NeedsChecks() {
				defer RecheckAccess(kept.Context(), kept.Check, func(error) { end() })()
			}
			if req.Method == http.MethodHead {
				end() // a HEAD response has only headers
			}
			serve(w, req.WithContext(streamCtx))
		}}, nil
	})
}

// DrainContext returns a context that ends when the request's server begins to drain. Outside of a Server it never ends.
func DrainContext(ctx context.Context) context.Context {
	if x := httpserver.ExchangeOf(ctx); x != nil {
		return x.DrainContext()
	}
	if draining, ok := ctx.Value(drainContextKey{}).(context.Context); ok {
		return draining
	}
	return context.Background()
}

// drainContextKey is the key under which Server.ServeHTTP stores the result of DrainContext.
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
