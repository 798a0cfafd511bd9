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
	via     via
	// traced is true if this process records spans of requests.
	traced bool
}

// outgoing is the request as httputil.ReverseProxy would send it, without its body. It gets the headers, which are those of r.
func (rw *rewriter) outgoing(r *http.Request, header http.Header) *http.Request {
	out := *r
	at := *r.URL
	out.URL, out.Header, out.Body = &at, header, nil
	adapter.Unhop(out.Header)
	rw.rewrite(&httputil.ProxyRequest{In: r, Out: &out})
	return &out
}

// rewrite makes the request that is sent on.
func (rw *rewriter) rewrite(p *httputil.ProxyRequest) {
	c, out := rw.route, p.Out
	e := errandOf(p.In.Context())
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
	if said := p.In.Header["Forwarded"]; said != nil {
		out.Header["Forwarded"] = said // pass_headers has let it through, and ReverseProxy has removed it
	}
	rw.trusted.tell(p.In, out.Header, c.Strip)
	if told := out.Header["X-Forwarded-Prefix"]; told != nil {
		e.prefix = told[0]
	}
	if !c.ToHandler {
		out.Header.Add("Via", rw.via.of(p.In))
	}
	if c.Auth != routes.AuthNone && !c.ForwardToken {
		out.Header.Del("Authorization")
	}
	out.Header.Set(web.RequestIDHeader, e.id)
	adapter.Introduce(out.Header, e.who)
	rw.trace(p.In.Context(), out.Header)
	if _, named := out.Header["User-Agent"]; !named {
		out.Header.Set("User-Agent", "") // else the transport would give its own
	}
}

// trace joins the upstream to the request's trace. Where nobody here keeps spans, a service outside gets what the client has sent, or
// nothing: one that keeps them would take ids of ours for a trace that nobody wants.
func (rw *rewriter) trace(ctx context.Context, out http.Header) {
	if !rw.traced && !rw.route.ToHandler && len(out["Traceparent"]) == 1 && trace.SpanContextFromContext(ctx).IsRemote() {
		return
	}
	out.Del("Traceparent")
	out.Del("Tracestate")
	if rw.traced || rw.route.ToHandler {
		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(out))
	}
}

// dropOwn removes the headers of a response that only the gateway may set.
func (rw *rewriter) dropOwn(header http.Header) {
	header.Del(web.RequestIDHeader)
	for name := range header {
		// What browsers may is said once.
		if strings.HasPrefix(name, ours) || len(rw.route.CORS.Origins) > 0 && strings.HasPrefix(name, "Access-Control-") {
			delete(header, name)
		}
	}
}

// circles reports whether a request has passed this route before.
func (rw *rewriter) circles(r *http.Request) bool {
	return slices.ContainsFunc(r.Header["Via"], func(line string) bool { return strings.Contains(line, rw.via.by) })
}

// via is a route's entry in Via: without the protocol by which a request came, and with each.
type via struct{ by, http1, http2 string }

// newPseudonym names a gateway in Via, where its address is nobody's business.
func newPseudonym() string { return fmt.Sprintf("%s%08x", adapter.Gateway, rand.Uint32()) }

// viaOf is what a route adds to Via (RFC 9110, 7.6.3). It names the route too: a service may well ask this gateway for something
// else with the headers that it got, and only what comes to the same route again goes in a circle.
func viaOf(route, pseudonym string) via {
	by := " " + route + pseudonym
	return via{by: by, http1: "1.1" + by, http2: "2" + by}
}

// of returns the entry for a request.
func (v via) of(r *http.Request) string {
	if r.ProtoMajor == 2 {
		return v.http2
	}
	return v.http1
}

// toward addresses a request to an upstream, whose path goes before that of the request.
func toward(req *http.Request, at *url.URL) *http.Request {
	out, to := *req, *req.URL
	to.Scheme, to.Host = at.Scheme, at.Host
	if at.Path != "" {
		routes.SetPath(&to, basePath(at)+cmp.Or(to.Opaque, to.EscapedPath()))
	}
	out.URL, out.Host = &to, cmp.Or(out.Host, withoutDefaultPort(at.Scheme, at.Host))
	return &out
}

// basePath returns the path of an upstream's URL. At is nil for a handler of this process.
func basePath(at *url.URL) string {
	if at == nil {
		return ""
	}
	return strings.TrimSuffix(at.EscapedPath(), "/")
}

// withoutDefaultPort returns a host as browsers send it. Some services compare or sign the Host header.
func withoutDefaultPort(scheme, host string) string {
	if scheme == "https" {
		return strings.TrimSuffix(host, ":443")
	}
	return strings.TrimSuffix(host, ":80")
}
