package adapter

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/internal/httpchain"
	"holon/transport/status"
	"holon/transport/trust"
	"holon/transport/web"
)

// ServeLocal has the module's handler of this process answer a request, which says who asks (see Introduce). It reports false,
// and has done nothing, where the module takes no requests here. It panics with http.ErrAbortHandler when the answer breaks
// off, as handlers do.
func (a *Adapter) ServeLocal(w http.ResponseWriter, r *http.Request, module string) bool {
	streaming := r.Header.Get(headerStreaming) != ""
	h := a.beginRequest(module, streaming)
	if h == nil {
		return false
	}
	defer a.endRequest(h, streaming)
	a.serve(h, w, r)
	return true
}

// serve is all that happens around a handler, whichever way its request came.
func (a *Adapter) serve(h *moduleHandler, rw http.ResponseWriter, r *http.Request) {
	w := &responseWriter{inner: rw, upgradeProtocol: r.Header.Get("Upgrade")}
	w.portConn, _ = r.Context().Value(connKey{}).(*portConn)
	ctx, cancel := context.WithCancelCause(h.lifetime)
	defer cancel(nil)
	defer context.AfterFunc(r.Context(), func() { cancel(context.Cause(r.Context())) })()
	if r.Header.Get(headerStreaming) != "" {
		r.Header.Del(headerStreaming)
		defer context.AfterFunc(h.streamLifetime, func() { cancel(context.Cause(h.streamLifetime)) })()
		defer context.AfterFunc(ctx, w.closeHijacked)()
	}
	peer, _ := r.Context().Value(peerKey{}).(*trust.Peer)                                                        // nil for a gateway of this process
	if principal, _, _ := peer.Admit(readPrincipal(r.Header), takeSignature(r.Header)); !principal.Anonymous() { // the port has let in a gateway alone
		ctx = contract.WithPrincipal(ctx, principal)
	}
	ctx = propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header))
	var span trace.Span
	if a.tracer != nil && trace.SpanContextFromContext(ctx).IsSampled() {
		ctx, span = a.tracer.Start(ctx, h.module+" "+r.Method, trace.WithSpanKind(trace.SpanKindServer),
			trace.WithAttributes(attribute.String("holon.module", h.module), attribute.String("url.path", r.URL.Path)))
	}
	in := isolatedRequest(w.startMeasuring(ctx, r.Header), r)
	defer func() {
		p := recover()
		if p != nil {
			p = a.handlePanic(ctx, h, w, r, p)
		}
		w.finish()
		if in.MultipartForm != nil {
			_ = in.MultipartForm.RemoveAll() // of its own request net/http does so
		}
		if span != nil {
			endSpan(span, w.sentStatus(), p != nil)
		}
		if p != nil {
			panic(p)
		}
	}()
	h.http.ServeHTTP(w, in)
}

// errNodeStopping says that the node goes, errModuleStopping that one module does: what has no end in sight ends now.
var (
	errNodeStopping   = errors.New("the node is stopping")
	errModuleStopping = errors.New("the module is stopping")
)

// isolatedRequest is a request with nothing in it but what has come over the network, or could have.
func isolatedRequest(ctx context.Context, r *http.Request) *http.Request {
	in := &http.Request{
		Method: r.Method, URL: r.URL, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: r.Header, Body: r.Body,
		ContentLength: r.ContentLength, TransferEncoding: r.TransferEncoding, Host: r.Host, RemoteAddr: r.RemoteAddr,
		RequestURI: r.URL.RequestURI(), Trailer: r.Trailer,
	}
	if strings.HasPrefix(r.RequestURI, "/") {
		in.RequestURI = r.RequestURI // URL encodes a path with a sign such as { anew
	}
	if in.ContentLength < 0 {
		in.TransferEncoding = []string{"chunked"} // also where the client has sent it by HTTP/2
	}
	if in.Body == nil {
		in.Body = http.NoBody
	}
	return in.WithContext(ctx)
}

// handlePanic sees to a handler that panicked, and returns what to panic with, nil where the answer could be given in its place.
func (a *Adapter) handlePanic(ctx context.Context, h *moduleHandler, w *responseWriter, r *http.Request, p any) any {
	if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		return http.ErrAbortHandler
	}
	a.log.ErrorContext(ctx, "handler panicked", "module", h.module, "method", r.Method, "path", r.URL.Path,
		"err", fmt.Sprint(p), "stack", string(debug.Stack()))
	if w.sentStatus() != 0 {
		return http.ErrAbortHandler // half an answer must not look whole
	}
	clear(w.Header())
	web.WriteProblem(w, r.WithContext(ctx), status.New(status.Internal, "", "internal error"))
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

// Wrap returns a module's handler inside middleware, of which the first is the outermost. Health checks go straight to the handler: a
// limiter or a check of credentials must not make the module look unwell.
func Wrap(h http.Handler, middleware ...func(http.Handler) http.Handler) http.Handler {
	if len(middleware) == 0 || h == nil {
		return h
	}
	wrapped := httpchain.Wrap(h, middleware)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isHealthCheck(w) {
			h.ServeHTTP(w, r)
			return
		}
		wrapped.ServeHTTP(w, r)
	})
}

// isHealthCheck looks at the writer, which a client cannot imitate as it could a header or a path.
func isHealthCheck(w http.ResponseWriter) bool {
	response, ok := w.(*responseWriter)
	if ok {
		_, ok = response.inner.(*discardWriter)
	}
	return ok
}
