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
	// denialLogLimit bounds how many refusals are in the log: anybody can cause as many as they like.
	denialLogLimit *rate.Limiter
}

// newObserver leaves the tracer nil where nobody wants spans: requests have ids then, which cost less.
func newObserver(p Params) observer {
	o := observer{recorder: p.Recorder, log: p.Log, denialLogLimit: rate.NewLimiter(rate.Every(6*time.Second), 10)}
	if _, off := p.Tracer.(noop.TracerProvider); !off && p.Tracer != nil {
		o.tracer = p.Tracer.Tracer(tracerName)
	}
	return o
}

// begin names the request, and opens what is kept of it.
func (o *observer) begin(w *response, r *http.Request) context.Context {
	v := &w.state
	v.start, v.id, v.route = time.Now(), newRequestID(), routestats.NoRoute
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set(RequestIDHeader, v.id)
	ctx := o.startTrace(v, r)
	if given := contract.JournalOf(ctx); given.Measured() { // by a test
		v.journal = given
	} else if o.recorder != nil {
		ctx, v.journal = contract.WithJournal(ctx, v.start)
	}
	return ctx
}

func newRequestID() string {
	id, err := uuid.NewV7()
	if err != nil {
		return uuid.Nil.String() // no randomness left: the request matters more than its name
	}
	return id.String()
}

// end is the last that happens to a request, also while a panic passes.
func (o *observer) end(w *response, r *http.Request) {
	v, httpStatus := &w.state, w.reportedStatus()
	if httpStatus == 0 && v.abortCode == "" {
		httpStatus = http.StatusOK // net/http is about to write it
	}
	if v.span != nil {
		endSpan(v, httpStatus)
	}
	if v.denialCode != "" {
		o.logDenial(r.Context(), v)
	}
	if v.duration == 0 {
		v.duration = time.Since(v.start)
	}
	if ctx := r.Context(); o.log.Enabled(ctx, slog.LevelDebug) {
		attrs := []any{"method", r.Method, "route", v.route, "status", httpStatus, "took", v.duration}
		if why := cmp.Or(v.reason, v.abortCode); why != "" {
			attrs = append(attrs, "why", why)
		}
		o.log.DebugContext(ctx, "request answered", attrs...)
	}
	if o.recorder == nil {
		return
	}
	if w.exchange != nil {
		v.bodyWait, v.responseWait = w.exchange.ClientWait()
	}
	ring, kind := o.recorder.classify(v, httpStatus)
	waiter := o.recorder.waiterFor(r.Context())
	if ring == nil && waiter == nil {
		return
	}
	record := newRecord(v, r, httpStatus)
	record.Kind = kind
	if ring != nil {
		o.recorder.add(ring, record)
	}
	if waiter != nil {
		waiter <- record // there is room for one, and only one is sent
	}
}

// codeTokenExpired is the reason of a refusal that happens to everybody.
const codeTokenExpired = "token_expired"

// logDenial tells the operator why a token was refused, which its client learns only in part. Each is in the line for debugging.
func (o *observer) logDenial(ctx context.Context, v *requestState) {
	if v.denialCode != codeTokenExpired && o.denialLogLimit.Allow() {
		o.log.InfoContext(ctx, "token refused", "route", v.route, "why", v.reason)
	}
}

// newRecord writes down a request. It is called for few.
func newRecord(v *requestState, r *http.Request, httpStatus int) Request {
	out := Request{
		Time: v.start, Method: truncateText(r.Method, maxRecordedMethod), Route: v.route, Path: truncateText(r.URL.Path, maxRecordedPath),
		Status: httpStatus, Code: v.journal.Code(), Took: v.duration, Waited: v.bodyWait, Read: v.responseWait,
		TraceID:   trace.SpanContextFromContext(r.Context()).TraceID().String(),
		RequestID: v.id, Subject: v.subject, Why: v.reason,
	}
	switch {
	case v.abortCode != "":
		out.Code = v.abortCode
	case out.Code == "" && httpStatus >= http.StatusBadRequest:
		out.Code = defaultCode(httpStatus) // huma's own
	}
	out.Calls, out.MoreCalls = v.journal.Calls()
	return out
}

// startTrace joins the trace that the client sent or begins one of its own. Where spans are wanted, it opens the
// request's: whether it is kept is for the provider to say, and nothing is written down for one that is not.
//
// A provider says by default what the client's traceparent does: its last flag has a request kept, or not, and one
// without the header is kept. Where clients are not to decide, set OTEL_TRACES_SAMPLER to always_on, or to traceidratio
// with the share in OTEL_TRACES_SAMPLER_ARG; parentbased_traceidratio leaves the decision with them, where they make one.
func (o *observer) startTrace(v *requestState, r *http.Request) context.Context {
	ctx := r.Context()
	if r.Header.Get("Traceparent") != "" {
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header))
	}
	if o.tracer != nil {
		var span trace.Span
		if ctx, span = o.tracer.Start(ctx, knownMethodOr(r.Method, otherMethodInName), trace.WithSpanKind(trace.SpanKindServer)); span.IsRecording() {
			v.span = span
			span.SetAttributes(attribute.String("http.request.method", knownMethodOr(r.Method, otherMethodInAttribute)),
				attribute.String("url.scheme", urlScheme(r)), attribute.String("url.path", truncateText(r.URL.EscapedPath(), maxRecordedPath)))
		}
	}
	if trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}
	return trace.ContextWithSpanContext(ctx, newSpanContext())
}

func urlScheme(r *http.Request) string {
	if IsTLS(r) {
		return "https"
	}
	return "http"
}

// newSpanContext begins a trace. The ids need to be unlikely to meet, not hard to guess.
func newSpanContext() trace.SpanContext {
	var traceID trace.TraceID
	var spanID trace.SpanID
	binary.LittleEndian.PutUint64(traceID[:8], rand.Uint64()|1) // an id of zeros is no id
	binary.LittleEndian.PutUint64(traceID[8:], rand.Uint64())
	binary.LittleEndian.PutUint64(spanID[:], rand.Uint64()|1)
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: traceID, SpanID: spanID})
}

// endSpan says how the request ended. Only what is our fault is an error.
func endSpan(v *requestState, httpStatus int) {
	if v.grpc.httpStatus != 0 {
		v.span.SetAttributes(attribute.Int("http.response.status_code", http.StatusOK), attribute.String("rpc.system", "grpc"),
			attribute.Int("rpc.grpc.status_code", int(v.grpc.code)))
	} else if httpStatus != 0 { // else the answer never began
		v.span.SetAttributes(attribute.Int("http.response.status_code", httpStatus))
	}
	switch {
	case v.abortCode == codePanicked:
		v.span.SetAttributes(attribute.String("error.type", codePanicked))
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
