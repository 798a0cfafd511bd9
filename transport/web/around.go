package web

import (
	"cmp"
	"context"
	"net/http"
	"sync/atomic"

	"holon/transport/status"
)

// passing is a request on its way through the Middleware of the whole API.
type passing struct {
	// before is the visit as the middleware got it. After is set when routing returns, which may be in another goroutine.
	before visit
	after  atomic.Pointer[visit]
}

type passingKey struct{}

// around serves a request through the middleware, and takes over what routing has noted.
func (a *API) around(w *answer, r *http.Request) {
	p := &passing{before: w.visit}
	httpStatus := http.StatusInternalServerError // if the middleware panics
	defer func() {
		if noted := p.after.Load(); noted != nil {
			w.visit = *noted
			return
		}
		a.metrics.requests.WithLabelValues(noRoutePattern, noRoutePattern, statusLabel(httpStatus)).Inc()
	}()
	a.middleware.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), passingKey{}, p)))
	httpStatus = cmp.Or(w.status, http.StatusOK)
}

// inside is the handler at the end of the middleware.
func (a *API) inside(w http.ResponseWriter, r *http.Request) {
	p, ok := r.Context().Value(passingKey{}).(*passing)
	if !ok {
		r = a.dialect.attach(r)
		writeProblem(w, r, a.problem(r.Context(), status.Wrap(errContextReplaced)))
		return
	}
	r = r.WithContext(r.Context()) // the rest changes its fields
	if r.Body == nil {
		r.Body = http.NoBody
	}
	own := &answer{ResponseWriter: w, visit: p.before}
	defer p.after.Store(&own.visit)
	a.route(own, r)
}
