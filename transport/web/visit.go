package web

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
)

// noRoutePattern stands for the route of a request that no route takes, in metrics and elsewhere.
const noRoutePattern = "none"

// How an answer may break off.
const (
	// aborted: by the client, or by a handler that wanted it.
	aborted = "aborted"
	// panicked: half of it was out when the handler panicked.
	panicked = "panicked"
)

// visit is what the edge remembers of a request until it has been answered.
type visit struct {
	began time.Time
	// queued is how long the request waited for an overloaded node before that.
	queued time.Duration
	// took is set by the route's clock, 0 where there is no route.
	took time.Duration
	// waited is the part of it in which the client's body arrived, read that in which the client took the answer.
	waited, read time.Duration
	id           string
	route        string
	// subject is who asks, once that is known.
	subject string
	// broke is aborted, panicked or a code of Cut where the answer broke off.
	broke string
	// why says in a sentence what went wrong, "" where the code says it all.
	why string
	// denied is the code with which the client's token was refused.
	denied string
	grpc   grpcEnd
	// journal and span are nil where nobody keeps them.
	journal *contract.Journal
	span    trace.Span
}

// visitOf finds the visit of an answer, however it is wrapped; nil where there is none.
func visitOf(w http.ResponseWriter) *visit {
	if a := unwrap[*answer](w); a != nil {
		return &a.visit
	}
	return nil
}

// unwrap finds the writer of a type among those that w wraps, the zero W where there is none.
func unwrap[W http.ResponseWriter](w http.ResponseWriter) (none W) {
	for {
		switch of := w.(type) {
		case W:
			return of
		case interface{ Unwrap() http.ResponseWriter }:
			w = of.Unwrap()
		default:
			return none
		}
	}
}

// enter names the request, and opens what is kept of it.
func (a *API) enter(w *answer, r *http.Request) context.Context {
	v := &w.visit
	v.began, v.id, v.route = time.Now(), requestID(), noRoutePattern
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set(RequestIDHeader, v.id)
	ctx := a.withTrace(v, r)
	if given := contract.JournalOf(ctx); given.Measured() { // by a test
		v.journal = given
	} else if a.recorder != nil {
		ctx, v.journal = contract.WithJournal(ctx, v.began)
	}
	return ctx
}

// leave is the last that happens to a request, also while a panic passes.
func (a *API) leave(w *answer, r *http.Request) {
	v, httpStatus := &w.visit, w.outcome()
	if httpStatus == 0 && v.broke == "" {
		httpStatus = http.StatusOK // net/http is about to write it
	}
	if v.span != nil {
		endSpan(v, httpStatus)
	}
	if v.denied != "" {
		a.tellDenied(r.Context(), v)
	}
	if v.took == 0 {
		v.took = time.Since(v.began)
	}
	if ctx := r.Context(); a.log.Enabled(ctx, slog.LevelDebug) {
		attrs := []any{"method", r.Method, "route", v.route, "status", httpStatus, "took", v.took}
		if why := cmp.Or(v.why, v.broke); why != "" {
			attrs = append(attrs, "why", why)
		}
		a.log.DebugContext(ctx, "request answered", attrs...)
	}
	if a.recorder == nil {
		return
	}
	if w.exchange != nil {
		v.waited, v.read = w.exchange.Waited()
	}
	place, kind := a.recorder.placeOf(v, httpStatus)
	awaited := a.recorder.awaits(r.Context())
	if place == nil && awaited == nil {
		return
	}
	q := requestOf(v, r, httpStatus)
	q.Kind = kind
	if place != nil {
		a.recorder.keep(place, q)
	}
	if awaited != nil {
		awaited <- q // there is room for one, and only one is sent
	}
}

// requestOf writes down a request. It is called for few.
func requestOf(v *visit, r *http.Request, httpStatus int) Request {
	out := Request{
		Time: v.began, Method: cut(r.Method, maxMethod), Route: v.route, Path: cut(r.URL.Path, maxPath),
		Status: httpStatus, Code: v.journal.Code(), Took: v.took, Waited: v.waited, Read: v.read,
		TraceID:   trace.SpanContextFromContext(r.Context()).TraceID().String(),
		RequestID: v.id, Subject: v.subject, Why: v.why,
	}
	switch {
	case v.broke != "":
		out.Code = v.broke
	case out.Code == "" && httpStatus >= http.StatusBadRequest:
		out.Code = codeName(httpStatus) // huma's own
	}
	out.Calls, out.MoreCalls = v.journal.Calls()
	return out
}

// statusLabel is a status as metrics and spans have it.
func statusLabel(httpStatus int) string { return strconv.Itoa(httpStatus) }
