package httpapi

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"regexp"
	"sync/atomic"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/http/recheck"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// middlewareContinuation remembers how to continue serving a request, while the request passes through a module's own middleware
// (Surface.Middleware).
type middlewareContinuation struct {
	operation *huma.Operation
	next      func(huma.Context)
	// request is the request before the middleware, and wildcards are the names of its path values.
	request   *http.Request
	wildcards []string
	// state holds the results of the steps that run inside the module's middleware, such as the caller's ID. It is set when those
	// steps return. That may happen in another goroutine, after the response has ended.
	state atomic.Pointer[requestState]
	// tenant is the ID of the tenant that the middleware has set. It is stored before those steps, which may panic or time out.
	tenant atomic.Pointer[string]
}

type middlewareContinuationKey struct{}

var wildcardPattern = regexp.MustCompile(`\{(\w+)`)

// asHumaMiddleware adapts a module's own net/http middleware (Surface.Middleware) so that it can run as huma middleware of a route.
func asHumaMiddleware(middleware *recheck.Chain, route Route, log *slog.Logger) func(huma.Context, func(huma.Context)) {
	var wildcards []string
	for _, found := range wildcardPattern.FindAllStringSubmatch(route.Path, -1) {
		wildcards = append(wildcards, found[1])
	}
	return func(c huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(c)
		s := &middlewareContinuation{operation: c.Operation(), next: next, request: r, wildcards: wildcards}
		defer func() {
			if tenant := s.tenant.Load(); tenant != nil {
				SetTenant(w, *tenant)
			}
		}()
		r = r.WithContext(context.WithValue(c.Context(), middlewareContinuationKey{}, s))
		if route.StreamType != "" {
			r = middleware.Keep(r.WithContext(httpchain.WithLogger(r.Context(), log)))
		}
		middleware.ServeHTTP(w, r)
		if result := s.state.Load(); result != nil {
			state := requestStateOf(w)
			state.subject, state.reason, state.denialCode = cmp.Or(result.subject, state.subject), cmp.Or(result.reason, state.reason), cmp.Or(result.denialCode, state.denialCode)
		}
	}
}

var errContextReplaced = errors.New("an HTTP middleware replaced the request's context: derive the new context from r.Context()")

// resumeAfterModuleMiddleware is the inner handler of a module's own middleware (Surface.Middleware). It runs the route's remaining
// steps, with the request and the writer that the middleware has passed on.
func (cv *authAndErrorSettings) resumeAfterModuleMiddleware(w http.ResponseWriter, r *http.Request) {
	s, ok := r.Context().Value(middlewareContinuationKey{}).(*middlewareContinuation)
	if !ok {
		writeProblem(w, r, cv.errors.logAndConvertToProblem(r.Context(), status.Wrap(errContextReplaced)))
		return
	}
	r = r.WithContext(r.Context()) // a copy, because later steps change its fields
	if r.Pattern == "" {           // the middleware has made a new request, which lacks the path values
		for _, name := range s.wildcards {
			r.SetPathValue(name, s.request.PathValue(name))
		}
	}
	if r.Body == nil {
		r.Body = http.NoBody
	}
	if tenant := tenancy.NameOf(r.Context()).Of(r.Context()).ID; tenant != "" {
		s.tenant.Store(new(tenant))
	}
	resp := &response{ResponseWriter: w}
	s.next(humago.NewContext(s.operation, r, resp))
	s.state.Store(&resp.state)
}
