package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"regexp"
	"sync/atomic"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/internal/httpchain"
	"holon/transport/status"
)

// suspended is the rest of a route's chain, while the request passes through the Middleware of its surface.
type suspended struct {
	operation *huma.Operation
	next      func(huma.Context)
	// request is the original, and wildcards are the names of its path values.
	request   *http.Request
	wildcards []string
	// visit is what the rest has noted. It is set when the rest returns, which may be after the response and in another goroutine.
	visit atomic.Pointer[visit]
}

type suspendedKey struct{}

// wrapperOf builds the middleware of a surface once for all its routes. It returns nil for a surface without any.
func wrapperOf(s Surface, errs errorWriter) http.Handler {
	if len(s.Middleware) == 0 {
		return nil
	}
	return httpchain.Wrap(resumeChain{errs}, s.Middleware)
}

var wildcard = regexp.MustCompile(`\{(\w+)`)

// through is the step of a route's chain that leads through its surface's middleware.
func through(wrapper http.Handler, route Route) func(huma.Context, func(huma.Context)) {
	var wildcards []string
	for _, found := range wildcard.FindAllStringSubmatch(route.Path, -1) {
		wildcards = append(wildcards, found[1])
	}
	return func(c huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(c)
		s := &suspended{operation: c.Operation(), next: next, request: r, wildcards: wildcards}
		wrapper.ServeHTTP(w, r.WithContext(context.WithValue(c.Context(), suspendedKey{}, s)))
		if noted := s.visit.Load(); noted != nil {
			v := visitOf(w)
			v.subject, v.why, v.denied = cmp.Or(noted.subject, v.subject), cmp.Or(noted.why, v.why), cmp.Or(noted.denied, v.denied)
		}
	}
}

var errContextReplaced = errors.New("an HTTP middleware replaced the request's context: derive the new context from r.Context()")

// resumeChain is the handler at the end of a surface's middleware.
type resumeChain struct{ errors errorWriter }

// ServeHTTP goes on with the route, with the request and the writer that the middleware has passed on.
func (h resumeChain) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s, ok := r.Context().Value(suspendedKey{}).(*suspended)
	if !ok {
		writeProblem(w, r, h.errors.problem(r.Context(), status.Wrap(errContextReplaced)))
		return
	}
	r = r.WithContext(r.Context()) // the rest changes its fields
	if r.Pattern == "" {           // a new request, and not a copy
		for _, name := range s.wildcards {
			r.SetPathValue(name, s.request.PathValue(name))
		}
	}
	if r.Body == nil {
		r.Body = http.NoBody
	}
	own := &answer{ResponseWriter: w}
	s.next(humago.NewContext(s.operation, r, own))
	s.visit.Store(&own.visit)
}
