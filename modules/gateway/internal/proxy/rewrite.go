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
	"holon/transport/adapter"
	"holon/transport/web"
)

// rewriter builds the request that a route sends upstream, and removes from the response the headers that only the gateway may set.
type rewriter struct {
	route   *routes.Compiled
	trusted TrustedProxies
	via     viaEntry
	// traced is true if this process records spans of requests.
	traced bool
}

// outgoingRequest is the request as httputil.ReverseProxy would send it, without its body. It gets the headers, which are those of r.
func (rw *rewriter) outgoingRequest(r *http.Request, header http.Header) *http.Request {
	out := *r
	target := *r.URL
	out.URL, out.Header, out.Body = &target, header, nil
	adapter.Unhop(out.Header)
	rw.rewrite(&httputil.ProxyRequest{In: r, Out: &out})
	return &out
}

// rewrite makes the request that is sent on.
func (rw *rewriter) rewrite(p *httputil.ProxyRequest) {
	c, out := rw.route, p.Out
	st := requestStateFrom(p.In.Context())
	routes.SetPath(out.URL, c.UpstreamPath(p.In.URL))
	out.URL.RawQuery = p.In.URL.RawQuery // as it is: its upstream knows what it means
	out.Host = ""
	if c.KeepHost || c.ToHandler {
		out.Host = p.In.Host
	}
	if c.ToHandler && isStream(c, p.In) {
		adapter.Streams(out.Header)
	}
	out.Trailer = nil
	out.Header.Del("Expect") // the gateway has told the client to continue
	if values := p.In.Header["Forwarded"]; values != nil {
		out.Header["Forwarded"] = values // pass_headers has let it through, and ReverseProxy has removed it
	}
	rw.trusted.setForwardedHeaders(p.In, out.Header, c.Strip)
	if prefix := out.Header["X-Forwarded-Prefix"]; prefix != nil {
		st.forwardedPrefix = prefix[0]
	}
	if !c.ToHandler {
		out.Header.Add("Via", rw.via.forRequest(p.In))
	}
	if c.Auth != routes.AuthNone && !c.ForwardToken {
		out.Header.Del("Authorization")
	}
	out.Header.Set(web.RequestIDHeader, st.requestID)
	adapter.Introduce(out.Header, st.principal)
	rw.propagateTrace(p.In.Context(), out.Header)
	if _, named := out.Header["User-Agent"]; !named {
		out.Header.Set("User-Agent", "") // else the transport would give its own
	}
}

// propagateTrace joins the upstream to the request's trace. Where nobody here keeps spans, a service outside gets what the client has sent, or
// nothing: one that keeps them would take ids of ours for a trace that nobody wants.
func (rw *rewriter) propagateTrace(ctx context.Context, out http.Header) {
	if !rw.traced && !rw.route.ToHandler && len(out["Traceparent"]) == 1 && trace.SpanContextFromContext(ctx).IsRemote() {
		return
	}
	out.Del("Traceparent")
	out.Del("Tracestate")
	if rw.traced || rw.route.ToHandler {
		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(out))
	}
}

// dropGatewayHeaders removes the headers of a response that only the gateway may set.
func (rw *rewriter) dropGatewayHeaders(header http.Header) {
	header.Del(web.RequestIDHeader)
	for name := range header {
		// What browsers may is said once.
		if strings.HasPrefix(name, holonHeaderPrefix) || len(rw.route.CORS.Origins) > 0 && strings.HasPrefix(name, "Access-Control-") {
			delete(header, name)
		}
	}
}

// isLoop reports whether a request has passed this route before.
func (rw *rewriter) isLoop(r *http.Request) bool {
	return slices.ContainsFunc(r.Header["Via"], func(line string) bool { return strings.Contains(line, rw.via.receivedBy) })
}

// viaEntry is a route's entry in Via: without the protocol by which a request came, and with each.
type viaEntry struct{ receivedBy, http1, http2 string }

// newPseudonym names a gateway in Via, where its address is nobody's business.
func newPseudonym() string { return fmt.Sprintf("%s%08x", adapter.Gateway, rand.Uint32()) }

// newViaEntry is what a route adds to Via (RFC 9110, 7.6.3). It names the route too: a service may well ask this gateway for something
// else with the headers that it got, and only what comes to the same route again goes in a circle.
func newViaEntry(route, pseudonym string) viaEntry {
	receivedBy := " " + route + pseudonym
	return viaEntry{receivedBy: receivedBy, http1: "1.1" + receivedBy, http2: "2" + receivedBy}
}

// forRequest returns the entry for a request.
func (v viaEntry) forRequest(r *http.Request) string {
	if r.ProtoMajor == 2 {
		return v.http2
	}
	return v.http1
}

// withUpstreamURL addresses a request to an upstream, whose path goes before that of the request.
func withUpstreamURL(req *http.Request, upstream *url.URL) *http.Request {
	out, target := *req, *req.URL
	target.Scheme, target.Host = upstream.Scheme, upstream.Host
	if upstream.Path != "" {
		routes.SetPath(&target, basePath(upstream)+cmp.Or(target.Opaque, target.EscapedPath()))
	}
	out.URL, out.Host = &target, cmp.Or(out.Host, withoutDefaultPort(upstream.Scheme, upstream.Host))
	return &out
}

// basePath returns the path of an upstream's URL. At is nil for a handler of this process.
func basePath(upstream *url.URL) string {
	if upstream == nil {
		return ""
	}
	return strings.TrimSuffix(upstream.EscapedPath(), "/")
}

// withoutDefaultPort returns a host as browsers send it. Some services compare or sign the Host header.
func withoutDefaultPort(scheme, host string) string {
	if scheme == "https" {
		return strings.TrimSuffix(host, ":443")
	}
	return strings.TrimSuffix(host, ":80")
}
