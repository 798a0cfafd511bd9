package httpapi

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
	"uuid"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"golang.org/x/time/rate"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/routestats"
	"holon/transport/runtime/tracedetail"
)

// RequestIDHeader is the response header with the ID that the API assigns to every request. An ID from the client is ignored, because
// it would let clients write into the logs.
const RequestIDHeader = "X-Request-Id"

const tracerName = "holon/transport/web"

// requestObserver traces and logs each request. It also adds failed, slow and refused requests to the Recorder, an in-memory list for
// operators.
type requestObserver struct {
	tracer   trace.Tracer
	recorder *Recorder
	log      *slog.Logger
	// denialLogLimit limits the log messages about refused tokens, since any client can cause any number of them.
	denialLogLimit *rate.Limiter
}

// newRequestObserver leaves the tracer nil if tracing is off. Requests then get only trace IDs, which are cheaper than spans.
func newRequestObserver(p Params) requestObserver {
	o := requestObserver{recorder: p.Recorder, log: p.Log, denialLogLimit: rate.NewLimiter(rate.Every(6*time.Second), 10)}
	if _, off := p.Tracer.(noop.TracerProvider); !off && p.Tracer != nil {
		o.tracer = p.Tracer.Tracer(tracerName)
	}
	return o
}

// beginRequest assigns the request's ID and starts its trace. The returned context also holds the journal, which lists the request's calls to
// modules.
func (o *requestObserver) beginRequest(w *response, r *http.Request) context.Context {
	state := &w.state
	state.start, state.route, state.log = time.Now(), routestats.NoRoute, o.log
	state.id = uuid.NewV7().String()                            // sorts by time
	header, values := w.Header(), []string{"nosniff", state.id} // one allocation for both
	state.hostNosniff = header["X-Content-Type-Options"]
	state.hostRequestID = header[RequestIDHeader]
	header["X-Content-Type-Options"], header[RequestIDHeader] = values[:1:1], values[1:]
	ctx := o.startTrace(state, r)
	if given := callctx.JournalOf(ctx); given.Measured() { // a test has supplied its own journal
		state.journal = given
	} else if o.recorder != nil {
		ctx, state.journal = callctx.WithJournal(ctx, state.start)
	}
	return ctx
}

// endRequest ends the request's span, logs the request and records it. It is the last step of a request, and also runs during a panic.
func (o *requestObserver) endRequest(w *response, r *http.Request) {
	state, httpStatus := &w.state, w.reportedStatus()
	if httpStatus == 0 && state.abortCode == "" {
		httpStatus = http.StatusOK // net/http is about to send this status
	}
	if state.span != nil {
		endSpan(state, httpStatus)
	}
	if state.denialCode != "" {
		o.logDenial(r.Context(), state)
	}
	if state.duration == 0 {
		state.duration = time.Since(state.start)
	}
	if ctx := r.Context(); o.log.Enabled(ctx, slog.LevelDebug) {
		attrs := state.logAttrs("method", r.Method, "route", state.route, "status", httpStatus, "took", state.duration)
		if why := cmp.Or(state.reason, state.abortCode); why != "" {
			attrs = append(attrs, "why", why)
		}
		o.log.DebugContext(ctx, "request answered", attrs...)
	}
	if o.recorder == nil {
		return
	}
	if w.exchange != nil {
		state.bodyWait, state.responseWait = w.exchange.ClientWaitTimes()
	}
	ring, kind := o.recorder.classify(state, httpStatus)
	waiter := o.recorder.takeWaiterForContext(r.Context())
	if ring == nil && waiter == nil && w.kept == nil {
		return
	}
	record := newRequestRecord(state, r, httpStatus)
	record.Kind = kind
	if ring != nil {
		o.recorder.add(ring, record)
	}
	if w.kept != nil {
		w.kept.addToTrace(record, w, r)
	}
	if waiter != nil {
		waiter <- record // never blocks: the channel has a capacity of 1 and gets only this value
	}
}

// codeTokenExpired is the error code of an expired token. Expiry is routine, so logDenial skips it.
const codeTokenExpired = "token_expired"

// logDenial logs why a token was refused, in more detail than the client gets. These messages are rate-limited, but each request's
// debug message has the reason too.
func (o *requestObserver) logDenial(ctx context.Context, state *requestState) {
	if state.denialCode != codeTokenExpired && o.denialLogLimit.Allow() {
		o.log.InfoContext(ctx, "token refused", "route", state.route, "why", state.reason)
	}
}

// newRequestRecord describes a finished request for the list of recent failed, slow and refused requests. It may allocate, because few
// requests are listed unless the node keeps all of them.
func newRequestRecord(state *requestState, r *http.Request, httpStatus int) Request {
	out := Request{
		Time: state.start, Method: truncateText(r.Method, maxRecordedMethod), Route: state.route, Path: truncateText(r.URL.Path, maxRecordedPath),
		Status: httpStatus, Code: state.journal.Code(), Took: state.duration, Waited: state.bodyWait, Read: state.responseWait,
		TraceID:   trace.SpanContextFromContext(r.Context()).TraceID().String(),
		RequestID: state.id, Subject: state.subject, Tenant: state.tenant, Why: state.reason,
	}
	switch {
	case state.abortCode != "":
		out.Code = state.abortCode
	case out.Code == "" && httpStatus >= http.StatusBadRequest:
		out.Code = defaultErrorCode(httpStatus) // huma's own errors do not reach the journal
	}
	out.Calls, out.MoreCalls = state.journal.Calls()
	return out
}

// startTrace joins the client's trace or begins a new one. If tracing is on, it also starts the request's span. The provider's sampler
// decides whether the span is recorded, and only a recorded span gets attributes.
//
// The default sampler follows the sampled flag of the client's traceparent header, and records requests without that header. To keep
// clients from deciding, set OTEL_TRACES_SAMPLER to always_on, or to traceidratio with the share in OTEL_TRACES_SAMPLER_ARG. With
// parentbased_traceidratio, a client that sends the header still decides.
func (o *requestObserver) startTrace(state *requestState, r *http.Request) context.Context {
	ctx := r.Context()
	if r.Header.Get("Traceparent") != "" {
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header))
	}
	if o.tracer != nil {
		var span trace.Span
		if ctx, span = o.tracer.Start(ctx, knownMethodOr(r.Method, otherMethodInName), trace.WithSpanKind(trace.SpanKindServer)); span.IsRecording() {
			state.span = span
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

// newSpanContext returns the IDs of a new trace. They must be unlikely to collide, but need not be hard to guess.
func newSpanContext() trace.SpanContext {
	var traceID trace.TraceID
	var spanID trace.SpanID
	binary.LittleEndian.PutUint64(traceID[:8], rand.Uint64()|1) // an ID of all zeros is invalid
	binary.LittleEndian.PutUint64(traceID[8:], rand.Uint64())
	binary.LittleEndian.PutUint64(spanID[:], rand.Uint64()|1)
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: traceID, SpanID: spanID})
}

// endSpan adds the request's outcome to its span and ends the span. Only a panic or a status of 500 or more counts as an error.
func endSpan(state *requestState, httpStatus int) {
	if state.grpc.httpStatus != 0 {
		state.span.SetAttributes(attribute.Int("http.response.status_code", http.StatusOK), attribute.String("rpc.system", "grpc"),
			attribute.Int("rpc.grpc.status_code", int(state.grpc.code)))
	} else if httpStatus != 0 { // 0 means that the response never began
		state.span.SetAttributes(attribute.Int("http.response.status_code", httpStatus))
	}
	if state.tenant != "" {
		state.span.SetAttributes(tracedetail.TenantKey.String(state.tenant))
	}
	switch {
	case state.abortCode == codePanicked:
		state.span.SetAttributes(attribute.String("error.type", codePanicked))
		state.span.SetStatus(codes.Error, "")
	case httpStatus >= http.StatusInternalServerError:
		state.span.SetAttributes(attribute.String("error.type", strconv.Itoa(httpStatus)))
		state.span.SetStatus(codes.Error, "")
	}
	state.span.End()
}

// knownMethods are the methods that spans and metrics show by name. Clients can invent any number of others.
var knownMethods = []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete,
	http.MethodConnect, http.MethodOptions, http.MethodTrace}

// OpenTelemetry's conventions replace an unknown method with these values, in a span's name and in its attribute.
const (
	otherMethodInName      = "HTTP"
	otherMethodInAttribute = "_OTHER"
)

// knownMethodOr returns method if it is one of knownMethods, and fallback otherwise.
func knownMethodOr(method, fallback string) string {
	if slices.Contains(knownMethods, method) {
		return method
	}
	return fallback
}
