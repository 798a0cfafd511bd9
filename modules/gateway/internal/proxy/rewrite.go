package proxy

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
)

// requestRewriter builds the request that a route sends upstream, and removes from the response the headers that only the gateway may
// set.
type requestRewriter struct {
	route   *routes.CompiledRoute
	trusted TrustedProxies
	via     viaEntry
	// traced is true if this process sends spans of requests to a collector.
	traced bool
}

// outgoingRequest returns the request that httputil.ReverseProxy would send for r, without a body. header is r.Header or a copy of it,
// and is modified in place.
func (rw *requestRewriter) outgoingRequest(r *http.Request, header http.Header) *http.Request {
	out := *r
	target := *r.URL
	out.URL, out.Header, out.Body = &target, header, nil
	adapter.CleanRequestHeaders(out.Header)
	rw.rewrite(&httputil.ProxyRequest{In: r, Out: &out})
	return &out
}

// rewrite sets the path, the host and the gateway's headers on the outgoing request.
func (rw *requestRewriter) rewrite(p *httputil.ProxyRequest) {
	c, out := rw.route, p.Out
	st := requestStateFrom(p.In.Context())
	routes.SetPath(out.URL, c.UpstreamPath(p.In.URL))
	out.URL.RawQuery = p.In.URL.RawQuery // passed on unparsed, because only the upstream defines its meaning
	out.Host = ""
	if c.KeepHost || c.ToHandler {
		out.Host = p.In.Host
	}
	if c.ToHandler && st.upstream.isStream {
		adapter.SetStreaming(out.Header)
	}
	out.Trailer = p.In.Trailer // not a copy, because the values follow the body; the sanitizer leaves them only with AsSent
	out.Header.Del("Expect")   // the gateway sends its own 100 Continue
	if values := p.In.Header["Forwarded"]; values != nil {
		out.Header["Forwarded"] = values // pass_headers has allowed it, but ReverseProxy has removed it
	}
	rw.trusted.setForwardedHeaders(p.In, out.Header, c.Strip)
	if prefix := out.Header["X-Forwarded-Prefix"]; prefix != nil {
		st.forwardedPrefix = prefix[0]
	}
	if c.ToHandler {
		adapter.SetValues(p.In.Context(), out.Header)
	} else {
		out.Header.Add("Via", rw.via.forRequest(p.In))
	}
	if c.Auth != routes.AuthNone && !c.ForwardToken {
		out.Header.Del("Authorization")
	}
	out.Header.Set(httpapi.RequestIDHeader, st.requestID)
	adapter.SetPrincipal(out.Header, st.principal)
	rw.propagateTrace(p.In.Context(), out.Header)
	if _, named := out.Header["User-Agent"]; !named {
		out.Header.Set("User-Agent", "") // otherwise the transport would add its own
	}
}

// propagateTrace sets the trace headers, so that the upstream joins the request's trace. If tracing is off in this process, an
// external service gets only the client's trace headers. Headers from the gateway would say "not sampled", and the service would then
// drop its spans.
func (rw *requestRewriter) propagateTrace(ctx context.Context, out http.Header) {
	if !rw.traced && !rw.route.ToHandler && len(out["Traceparent"]) == 1 && hasJoinedTrace(ctx, out["Traceparent"][0]) {
		return
	}
	out.Del("Traceparent")
	out.Del("Tracestate")
	if rw.traced || rw.route.ToHandler {
		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(out))
	}
}

// hasJoinedTrace reports whether the request continues the trace of the client's traceparent header, which is then valid. The context has
// the client's span, or a span of its own if the node keeps its requests.
func hasJoinedTrace(ctx context.Context, traceparent string) bool {
	span := trace.SpanContextFromContext(ctx)
	return span.IsRemote() || strings.Contains(traceparent, span.TraceID().String())
}

// dropGatewayHeaders removes from an upstream's response the headers that only the gateway may set.
func (rw *requestRewriter) dropGatewayHeaders(header http.Header) {
	if !rw.route.AsSent {
		header.Del(httpapi.RequestIDHeader)
	}
	for name := range header {
		// If the route has a CORS policy, that policy replaces the upstream's.
		if strings.HasPrefix(name, holonHeaderPrefix) || len(rw.route.CORS.Origins) > 0 && strings.HasPrefix(name, "Access-Control-") {
			delete(header, name)
		}
	}
}

// isLoop reports whether the Via header shows that r has already passed through this route of this gateway.
func (rw *requestRewriter) isLoop(r *http.Request) bool {
	return slices.ContainsFunc(r.Header["Via"], func(line string) bool { return strings.Contains(line, rw.via.receivedBy) })
}

// viaEntry is the text that a route adds to the Via header. receivedBy names the route and the gateway. http1 and http2 are that name
// with the client's protocol version before it.
type viaEntry struct{ receivedBy, http1, http2 string }

// newViaPseudonym returns a random name for this gateway in the Via header, which must not reveal its address.
func newViaPseudonym() string { return fmt.Sprintf("%s%08x", adapter.ViaMarker, rand.Uint32()) }

// newViaEntry returns the entry that a route adds to Via (RFC 9110, section 7.6.3). The entry includes the route's name, because a
// service may call another route of this gateway with the headers that it received. Only a return to the same route is a loop.
func newViaEntry(route, pseudonym string) viaEntry {
	receivedBy := " " + route + pseudonym
	return viaEntry{receivedBy: receivedBy, http1: "1.1" + receivedBy, http2: "2" + receivedBy}
}

// forRequest returns the Via header entry for the HTTP version that the client of r uses.
func (v viaEntry) forRequest(r *http.Request) string {
	if r.ProtoMajor == 2 {
		return v.http2
	}
	return v.http1
}

// withUpstreamURL returns a copy of req that is addressed to the upstream. The path of the upstream's URL is put before the request's
// path.
func withUpstreamURL(req *http.Request, upstream *url.URL) *http.Request {
	out, target := *req, *req.URL
	target.Scheme, target.Host = upstream.Scheme, upstream.Host
	if upstream.Path != "" {
		routes.SetPath(&target, basePath(upstream)+cmp.Or(target.Opaque, target.EscapedPath()))
	}
	out.URL, out.Host = &target, cmp.Or(out.Host, withoutDefaultPort(upstream.Scheme, upstream.Host))
	return &out
}

// basePath returns the path of an upstream's URL, without a trailing slash. upstream is nil for a handler in this process.
func basePath(upstream *url.URL) string {
	if upstream == nil {
		return ""
	}
	return strings.TrimSuffix(upstream.EscapedPath(), "/")
}

// withoutDefaultPort removes the scheme's default port from host, as browsers do. Some services compare or sign the Host header.
func withoutDefaultPort(scheme, host string) string {
	if scheme == "https" {
		return strings.TrimSuffix(host, ":443")
	}
	return strings.TrimSuffix(host, ":80")
}
