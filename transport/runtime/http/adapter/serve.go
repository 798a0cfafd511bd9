package adapter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/http/recheck"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tracedetail"
	"holon/transport/status"
)

// ServeLocal passes a request from a gateway in this process to a module's handler. The request's headers must identify the user; see
// [SetPrincipal]. If the module does not accept requests on this node, or already runs the maximum number, ServeLocal does nothing and
// returns false. Like any handler, it panics with http.ErrAbortHandler to abort a response.
func (a *Adapter) ServeLocal(w http.ResponseWriter, r *http.Request, module string) bool {
	streaming := r.Header.Get(headerStreaming) != ""
	h, _ := a.beginRequest(module, streaming)
	if h == nil {
		return false
	}
	defer a.endRequest(h, streaming)
	a.serve(h, w, r)
	return true
}

// serve calls a module's handler, and recovers from its panics. Local requests, remote requests and health checks all go through
// serve. The handler gets a new context that holds only the user, the declared context values, the trace, and the recorder of the
// request's calls to modules. A handler with AsSent also has the context of an application's server in this process.
func (a *Adapter) serve(h *moduleHandler, rw http.ResponseWriter, r *http.Request) {
	sent := originalOf(r)
	w := &responseWriter{inner: rw, original: sent, upgradeProtocol: r.Header.Get("Upgrade")}
	w.deadlines = deadlines{writer: w, received: r}
	w.isStreaming = r.Header.Get(headerStreaming) != ""
	w.lifetime = h.lifetime
	w.gatewayConn, _ = r.Context().Value(connContextKey{}).(*gatewayConn)
	parent := h.lifetime
	if sent.AsSent && !a.strict {
		parent = httpchain.WithLogger(httpchain.HostContext(r.Context()), h.log)
	}
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	w.cancelRequest = cancel
	if parent != h.lifetime {
		defer context.AfterFunc(h.lifetime, func() { cancel(nil) })()
	}
	if sent.IsCall && r.ProtoMajor == 2 && r.Body != nil {
		body := r.Body
		defer context.AfterFunc(ctx, func() { _ = body.Close() })() // a handler that waits for a message may not watch its context
	}
	defer context.AfterFunc(r.Context(), func() { cancel(context.Cause(r.Context())) })()
	if w.isStreaming {
		defer context.AfterFunc(h.streamLifetime, func() { cancel(context.Cause(h.streamLifetime)) })()
		defer context.AfterFunc(ctx, w.closeHijackedConn)()
	}
	ctx = a.withPrincipal(ctx, r)
	ctx = callctx.WithEncodedValues(ctx, r.Header.Get(headerValues))
	r.Header.Del(headerValues)
	r.Header.Del(headerStreaming)
	ctx, span := a.startTrace(ctx, h, r, sent)
	handlerRequest := httpchain.WatchBody(sent.restore(w.startRecordingCalls(ctx, r.Header), r))
	w.request = handlerRequest
	defer func() {
		panicValue := recover()
		if panicValue != nil {
			panicValue = a.handlePanic(ctx, h, w, r, panicValue)
		}
		if w.isAborted() {
			panicValue = http.ErrAbortHandler
		}
		w.rejectFurtherWrites()
		if handlerRequest.MultipartForm != nil {
			_ = handlerRequest.MultipartForm.RemoveAll() // net/http does this only for its own copy of the request
		}
		if span != nil {
			endSpan(span, w.sentStatus(), panicValue != nil)
		}
		if panicValue != nil {
			panic(panicValue)
		}
	}()
	h.http.ServeHTTP(w, handlerRequest)
	if sent.IsCall {
		h.logGRPCCause(ctx, w, r)
	}
}

// withPrincipal adds to ctx the user whom the headers of r name.
func (a *Adapter) withPrincipal(ctx context.Context, r *http.Request) context.Context {
	principal := readPrincipal(r.Header)
	signature := extractSignature(r.Header)
	if principal.Anonymous() {
		return ctx
	}
	peer, _ := r.Context().Value(peerContextKey{}).(*trust.Peer) // nil for a gateway in this process
	// Admit checks that the sending node may act for the user. Its error can be ignored, because only gateways can send requests here,
	// and gateways always may.
	principal, _, _ = peer.Admit(principal, signature)
	if a.strict {
		principal = trust.Seal(principal, signatureDeadline(r.Header))
	}
	return contract.WithPrincipal(ctx, principal)
}

// startTrace puts the gateway's trace into ctx. It returns the request's span, or nil if this node records none.
//
// A sampler usually follows the decision of a parent span, so a parent from the gateway would overrule the sampler of a handler with
// AsSent. Such a handler gets only the trace's ID, which connects its logs to the gateway's, unless holon alone does the tracing.
func (a *Adapter) startTrace(ctx context.Context, h *moduleHandler, r *http.Request, sent *original) (context.Context, trace.Span) {
	joined := propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header))
	parent := trace.SpanContextFromContext(joined)
	beginsTrace := sent.AsSent && !sent.HasParentSpan
	switch {
	case trace.SpanContextFromContext(ctx).IsValid(): // the application's own span
		return ctx, nil
	case beginsTrace && !a.tracesAlone():
		return trace.ContextWithSpanContext(ctx, trace.SpanContext{}.WithTraceID(parent.TraceID())), nil
	case a.recordsChildOf(parent):
		return a.tracer.Start(joined, h.module+" "+r.Method, trace.WithSpanKind(trace.SpanKindServer),
			trace.WithAttributes(attribute.String("holon.module", h.module), attribute.String("url.path", r.URL.Path)))
	}
	return joined, nil
}

// tracesAlone reports whether the node traces, and the program has no tracer of its own.
func (a *Adapter) tracesAlone() bool { return a.tracer != nil && !hasOwnTracer() }

// recordsChildOf reports whether the node records a span for a request with the given parent.
func (a *Adapter) recordsChildOf(parent trace.SpanContext) bool {
	if a.tracer == nil {
		return false
	}
	return parent.IsSampled() || (a.tracesAll && parent.IsValid())
}

// hasOwnTracer reports whether the program has installed an SDK with otel.SetTracerProvider. Neither OpenTelemetry's default nor the
// provider that a node installs can be flushed.
func hasOwnTracer() bool {
	_, ok := otel.GetTracerProvider().(interface{ ForceFlush(context.Context) error })
	return ok
}

// errNodeStopping and errModuleStopping are the causes with which the contexts of streaming requests are cancelled.
var (
	errNodeStopping   = errors.New("the node is stopping")
	errModuleStopping = errors.New("the module is stopping")
)

// copyWireFields returns a copy of r with only the fields that can be sent over the network. A handler thus sees no difference
// between a local and a remote gateway.
func copyWireFields(ctx context.Context, r *http.Request) *http.Request {
	in := &http.Request{
		Method: r.Method, URL: r.URL, Header: r.Header, Body: r.Body,
		ContentLength: r.ContentLength, TransferEncoding: r.TransferEncoding, Host: r.Host, RemoteAddr: r.RemoteAddr,
		RequestURI: r.RequestURI, Trailer: r.Trailer,
	}
	if !strings.HasPrefix(r.RequestURI, "/") { // otherwise keep it, because URL.RequestURI would re-encode characters such as {
		in.RequestURI = r.URL.RequestURI()
	}
	if in.ContentLength < 0 {
		in.TransferEncoding = []string{"chunked"} // even if the client used HTTP/2
	}
	return in.WithContext(ctx)
}

// handlePanic logs a handler's panic. If the response has not begun, handlePanic sends status 500 and returns nil. Otherwise it
// returns http.ErrAbortHandler, and the caller must panic with that value.
func (a *Adapter) handlePanic(ctx context.Context, h *moduleHandler, w *responseWriter, r *http.Request, panicValue any) any {
	if err, ok := panicValue.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		return http.ErrAbortHandler
	}
	attrs := w.withTenantAttr("module", h.module, "method", r.Method, "path", r.URL.Path, "err", fmt.Sprint(panicValue), "stack", string(debug.Stack()))
	a.log.ErrorContext(tracedetail.AsCause(ctx), "handler panicked", attrs...)
	if w.sentStatus() != 0 {
		return http.ErrAbortHandler // a partial response must not appear to be complete
	}
	maps.DeleteFunc(w.Header(), func(name string, _ []string) bool { return name != headerRoute })
	httpapi.WriteProblem(w, r.WithContext(ctx), status.New(status.Internal, "", "internal error"))
	return nil
}

func endSpan(span trace.Span, code int, aborted bool) {
	switch {
	case aborted:
		span.SetStatus(codes.Error, "broke off")
	case code >= http.StatusInternalServerError:
		span.SetStatus(codes.Error, strconv.Itoa(code))
	}
	if code != 0 {
		span.SetAttributes(attribute.Int("http.response.status_code", code))
	}
	span.End()
}

// Wrap wraps a module's handler in middleware, the first of which is the outermost. Health checks bypass the middleware, so that a
// rate limiter or a check of credentials cannot make the module appear unhealthy. In a module with tenants, a stream ends when the
// middleware no longer gives it its tenant. With keepsTenant, the middleware cannot change the tenant, and is not asked again.
func Wrap(h http.Handler, tenant tenancy.Name, keepsTenant bool, middleware ...func(http.Handler) http.Handler) http.Handler {
	if len(middleware) == 0 || h == nil {
		return h
	}
	wrapped := recheck.Wrap(withTenantReport(withTenantRecheck(withPatternHeader(h))), middleware)
	wrapped.KeepsTenant = keepsTenant
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isHealthCheck(w) {
			h.ServeHTTP(w, r)
			return
		}
		if tenant != "" {
			r = wrapped.Keep(r)
		}
		wrapped.ServeHTTP(w, r)
	})
}

// isHealthCheck reports whether w belongs to a health check. It tests the writer's type, which a client cannot forge, unlike a header
// or a path.
func isHealthCheck(w http.ResponseWriter) bool {
	response, ok := w.(*responseWriter)
	if ok {
		_, ok = response.inner.(*healthCheckWriter)
	}
	return ok
}
