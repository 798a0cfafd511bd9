package recheck

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

const (
	// MaxStreamTime is how long a stream may last after the middleware has last confirmed its tenant.
	MaxStreamTime = 5 * time.Second
	// checkTimeout limits one check. It is what the 3 s between two checks leave of MaxStreamTime.
	checkTimeout = 2 * time.Second
	// retryDelay is the pause before a check asks again, if the middleware could not decide.
	retryDelay = 500 * time.Millisecond
)

var (
	errRefused     = status.New(status.PermissionDenied, "tenant_lost", "the middleware no longer gives the request its tenant")
	errUnconfirmed = status.New(status.PermissionDenied, "tenant_unconfirmed", "the middleware could not confirm the request's tenant")
	errNoResponse  = errors.New("a middleware did not return in time")
)

// Chain is a handler inside a module's middleware. Only the requests from [Chain.Keep] can be checked again.
type Chain struct {
	http.Handler
	// KeepsTenant is true if the middleware cannot change a request's tenant, because holon has added all of it. Set it before serving.
	KeepsTenant bool

	unconfirmedWarning, uncoveredWarning rate.Sometimes
}

// Wrap is like httpchain.Wrap, for middleware that can be asked again.
func Wrap(h http.Handler, middleware []func(http.Handler) http.Handler) *Chain {
	return &Chain{
		Handler:            httpchain.Wrap(guard(h), middleware),
		unconfirmedWarning: rate.Sometimes{Interval: time.Minute},
		uncoveredWarning:   rate.Sometimes{Interval: time.Minute},
	}
}

// Keep returns the request to serve in place of r, in whose context [Of] finds r. It copies r at once, because a middleware or the
// handler may change it. The context of r must have a logger; see httpchain.WithLogger.
func (c *Chain) Keep(r *http.Request) *http.Request {
	kept := &Request{chain: c, original: r.Clone(r.Context())}
	r = r.WithContext(context.WithValue(r.Context(), requestKey{}, kept))
	if r.Body != nil && r.Body != http.NoBody {
		kept.body = &recordedBody{ReadCloser: r.Body}
		r.Body = kept.body
	}
	return r
}

// Request is a client's request, as it was before the middleware.
type Request struct {
	chain    *Chain
	original *http.Request
	// body is nil if the request has none.
	body *recordedBody
	// tenant is the tenant with which the request has reached guard.
	tenant      atomic.Pointer[tenancy.Tenant]
	followsFeed atomic.Bool
}

type requestKey struct{}

// Of returns the kept request of a handler's context, or nil.
func Of(ctx context.Context) *Request {
	kept, _ := ctx.Value(requestKey{}).(*Request)
	return kept
}

// NeedsChecks reports whether the request has a tenant that the middleware may take away. r may be nil.
func (r *Request) NeedsChecks() bool { return r.HasTenant() && !r.chain.KeepsTenant }

// HasTenant reports whether the request has passed the middleware with a tenant. r may be nil.
func (r *Request) HasTenant() bool {
	if r == nil {
		return false
	}
	tenant := r.tenant.Load()
	return tenant != nil && !tenant.IsMissing()
}

// Context returns the context from which to derive that of [Request.Check]. It has the original's values, and never ends, because an
// upgraded connection can outlive its request.
func (r *Request) Context() context.Context { return context.WithoutCancel(r.original.Context()) }

// Check returns nil if the middleware still gives the request the same tenant, and otherwise PermissionDenied. If the middleware cannot
// decide, as with the status 429 or 503, Check asks again. It returns within 2 s, and leaves a middleware behind that ignores its context.
func (r *Request) Check(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	err := r.ask(limited)
	for !isDecision(err) && sleep(limited, retryDelay) {
		err = r.ask(limited)
	}
	if isDecision(err) {
		return err
	}
	if ctx.Err() == nil {
		r.warnUnconfirmed(err)
	}
	return errUnconfirmed
}

func isDecision(err error) bool { return err == nil || status.CodeOf(err) == status.PermissionDenied }

// sleep reports whether the delay has passed with time to spare before the end of ctx.
func sleep(ctx context.Context, delay time.Duration) bool {
	if deadline, _ := ctx.Deadline(); time.Until(deadline) <= delay {
		return false
	}
	select {
	case <-time.After(delay):
		return true
	case <-ctx.Done():
		return false
	}
}

// ask sends one copy through the middleware. Its results are those of attempt.run.
func (r *Request) ask(ctx context.Context) error {
	a := &attempt{header: make(http.Header)}
	copied := r.original.Clone(a.newContext(ctx))
	copied.Header.Set(markHeader, markValue)
	copied.Body = r.body.replay()
	result := make(chan error, 1)
	go func() { result <- a.run(r.chain, copied, *r.tenant.Load()) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return errNoResponse
	}
}

func (r *Request) warnUnconfirmed(cause error) {
	r.chain.unconfirmedWarning.Do(func() {
		r.log().Warn("a stream was ended, because the middleware could not confirm its tenant", "err", cause,
			"hint", "a middleware that limits or counts requests should skip those for which web.IsRecheck is true")
	})
}

func (r *Request) log() *slog.Logger {
	return httpchain.LoggerOf(r.original.Context()).With("path", r.original.URL.Path)
}

// FollowsFeed reports whether [Covers] has returned true for the request, which is then a stream even before its response begins.
func (r *Request) FollowsFeed() bool { return r.followsFeed.Load() }

// Covers is for a feed whose client gets the events of the tenant with this ID. It returns false if ctx belongs to a kept request for which
// the handler has set that tenant itself. No recheck can then confirm the tenant, so the feed must end after [MaxStreamTime].
func Covers(ctx context.Context, id string) bool {
	r := Of(ctx)
	if r == nil {
		return true
	}
	if r.HasTenant() && r.tenant.Load().ID == id {
		r.followsFeed.Store(true)
		return true
	}
	r.chain.uncoveredWarning.Do(func() {
		r.log().Warn("a feed disconnects its clients every 5 s, because the handler sets their tenant, and holon cannot check it again",
			"hint", "give the route a Tenant rule, or set the tenant in a middleware that you pass to modules.RouteMiddleware")
	})
	return false
}
