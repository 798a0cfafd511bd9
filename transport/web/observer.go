package web

import (
	"cmp"
	"context"
	"encoding/binary"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"golang.org/x/time/rate"

	"holon/transport/contract"
	"holon/transport/web/internal/routestats"
)

// RequestIDHeader carries the id that the edge gives to every request. A client's own is not taken over: it would be
// a way to write into our logs.
const RequestIDHeader = "X-Request-Id"

const tracerName = "holon/transport/web"

// observer traces, logs and records requests.
type observer struct {
	tracer   trace.Tracer
	recorder *Recorder
	log      *slog.Logger
	// denials bounds how many refusals are in the log: anybody can cause as many as they like.
	denials *rate.Limiter
}

// newObserver leaves the tracer nil where nobody wants spans: requests have ids then, which cost less.
func newObserver(p Params) observer {
	o := observer{recorder: p.Recorder, log: p.Log, denials: rate.NewLimiter(rate.Every(6*time.Second), 10)}
	if _, off := p.Tracer.(noop.TracerProvider); !off && p.Tracer != nil {
		o.tracer = p.Tracer.Tracer(tracerName)
	}
	return o
}

// enter names the request, and opens what is kept of it.
func (o *observer) enter(w *answer, r *http.Request) context.Context {
	v := &w.visit
	v.began, v.id, v.route = time.Now(), requestID(), routestats.NoRoute
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set(RequestIDHeader, v.id)
	ctx := o.withTrace(v, r)
	if given := contract.JournalOf(ctx); given.Measured() { // by a test
		v.journal = given
	} else if o.recorder != nil {
		ctx, v.journal = contract.WithJournal(ctx, v.began)
	}
	return ctx
}

func requestID() string {
	id, err := uuid.NewV7()
	if err != nil {
		return uuid.Nil.String() // no randomness left: the request matters more than its name
	}
	return id.String()
}

// leave is the last that happens to a request, also while a panic passes.
func (o *observer) leave(w *answer, r *http.Request) {
	v, httpStatus := &w.visit, w.outcome()
	if httpStatus == 0 && v.broke == "" {
		httpStatus = http.StatusOK // net/http is about to write it
	}
	if v.span != nil {
		endSpan(v, httpStatus)
	}
	if v.denied != "" {
		o.tellDenied(r.Context(), v)
	}
	if v.took == 0 {
		v.took = time.Since(v.began)
	}
	if ctx := r.Context(); o.log.Enabled(ctx, slog.LevelDebug) {
		attrs := []any{"method", r.Method, "route", v.route, "status", httpStatus, "took", v.took}
		if why := cmp.Or(v.why, v.broke); why != "" {
			attrs = append(attrs, "why", why)
		}
		o.log.DebugContext(ctx, "request answered", attrs...)
	}
	if o.recorder == nil {
		return
	}
	if w.exchange != nil {
		v.waited, v.read = w.exchange.Waited()
	}
	place, kind := o.recorder.placeOf(v, httpStatus)
	awaited := o.recorder.awaits(r.Context())
	if place == nil && awaited == nil {
		return
	}
	q := requestOf(v, r, httpStatus)
	q.Kind = kind
	if place != nil {
		o.recorder.keep(place, q)
	}
	if awaited != nil {
		awaited <- q // there is room for one, and only one is sent
	}
}

// expiredToken is the reason of a refusal that happens to everybody.
const expiredToken = "token_expired"

// tellDenied tells the operator why a token was refused, which its client learns only in part. Each is in the line for debugging.
func (o *observer) tellDenied(ctx context.Context, v *visit) {
	if v.denied != expiredToken && o.denials.Allow() {
		o.log.InfoContext(ctx, "token refused", "route", v.route, "why", v.why)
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

// withTrace joins the trace that the client sent or begins one of its own. Where spans are wanted, it opens the
// request's: whether it is kept is for the provider to say, and nothing is written down for one that is not.
//
// A provider says by default what the client's traceparent does: its last flag has a request kept, or not, and one
// without the header is kept. Where clients are not to decide, set OTEL_TRACES_SAMPLER to always_on, or to traceidratio
// with the share in OTEL_TRACES_SAMPLER_ARG; parentbased_traceidratio leaves the decision with them, where they make one.
func (o *observer) withTrace(v *visit, r *http.Request) context.Context {
	ctx := r.Context()
	if r.Header.Get("Traceparent") != "" {
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header))
	}
	if o.tracer != nil {
		var span trace.Span
		if ctx, span = o.tracer.Start(ctx, knownMethodOr(r.Method, otherMethodInName), trace.WithSpanKind(trace.SpanKindServer)); span.IsRecording() {
			v.span = span
			span.SetAttributes(attribute.String("http.request.method", knownMethodOr(r.Method, otherMethodInAttribute)),
				attribute.String("url.scheme", schemeOf(r)), attribute.String("url.path", cut(r.URL.EscapedPath(), maxPath)))
		}
	}
	if trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}
	return trace.ContextWithSpanContext(ctx, newIDs())
}

func schemeOf(r *http.Request) string {
	if Secured(r) {
		return "https"
	}
	return "http"
}

// newIDs begins a trace. The ids need to be unlikely to meet, not hard to guess.
func newIDs() trace.SpanContext {
	var traceID trace.TraceID
	var spanID trace.SpanID
	binary.LittleEndian.PutUint64(traceID[:8], rand.Uint64()|1) // an id of zeros is no id
	binary.LittleEndian.PutUint64(traceID[8:], rand.Uint64())
	binary.LittleEndian.PutUint64(spanID[:], rand.Uint64()|1)
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: traceID, SpanID: spanID})
}

// endSpan says how the request ended. Only what is our fault is an error.
func endSpan(v *visit, httpStatus int) {
	if v.grpc.httpStatus != 0 {
		v.span.SetAttributes(attribute.Int("http.response.status_code", http.StatusOK), attribute.String("rpc.system", "grpc"),
			attribute.Int("rpc.grpc.status_code", int(v.grpc.code)))
	} else if httpStatus != 0 { // else the answer never began
		v.span.SetAttributes(attribute.Int("http.response.status_code", httpStatus))
	}
	switch {
	case v.broke == panicked:
		v.span.SetAttributes(attribute.String("error.type", panicked))
		v.span.SetStatus(codes.Error, "")
	case httpStatus >= http.StatusInternalServerError:
		v.span.SetAttributes(attribute.String("error.type", strconv.Itoa(httpStatus)))
		v.span.SetStatus(codes.Error, "")
	}
	v.span.End()
}

// knownMethods are the methods there are names for; a client may invent others.
var knownMethods = []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete,
	http.MethodConnect, http.MethodOptions, http.MethodTrace}

// What OpenTelemetry's conventions put in the place of an unknown method.
const (
	otherMethodInName      = "HTTP"
	otherMethodInAttribute = "_OTHER"
)

// knownMethodOr returns a method that is known, and else the fallback.
func knownMethodOr(method, fallback string) string {
	if slices.Contains(knownMethods, method) {
		return method
	}
	return fallback
}
