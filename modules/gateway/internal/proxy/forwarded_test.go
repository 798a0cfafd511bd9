package proxy_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/httpapi"
)

// foreignProxy is a third-party proxy that forwards each request with all its headers.
func foreignProxy(t *testing.T, to string) *upstream {
	t.Helper()
	at, err := url.Parse(to)
	require.NoError(t, err)
	return newUpstream(t, (&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) { p.SetURL(at) }}).ServeHTTP)
}

// TestLoopsAreDetected checks that a request is rejected when it reaches the same route twice, but not when it passes several gateways
// or returns to another route.
func TestLoopsAreDetected(t *testing.T) {
	t.Parallel()
	service := newUpstream(t, echo)
	f := newFront(t)
	back := foreignProxy(t, "http://"+f.addr)
	second := newFront(t, to("shop", "/{rest...}", service))
	f.load(to("round", "/round", back), with(to("page", "/page", back), func(r *routes.Route) { r.Rewrite = "/shop" }),
		with(to("people", "/people", back), func(r *routes.Route) { r.Rewrite = "/users/7" }), to("shop", "/shop", foreignProxy(t, "http://"+second.addr)))
	a := f.request("POST", "/round", "x")
	require.Equal(t, []any{508, "loop"}, []any{a.code, a.problem()})
	require.Equal(t, 1, back.count())
	for _, path := range []string{"/shop", "/page", "/people"} {
		require.Equal(t, 200, f.request("GET", path, "").code, path)
	}
	require.Regexp(t, `^1\.1 page\.holon-\w{8},1\.1 shop\.holon-\w{8},1\.1 shop\.holon-\w{8}$`, strings.Join(service.last().Header.Values("Via"), ","))
}

// TestTrustedProxy checks that the X-Forwarded headers of a trusted proxy reach the service, and that those of other clients do not.
func TestTrustedProxy(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, echo)
	shop := with(to("shop", "/shop/{rest...}", u), func(r *routes.Route) { r.Strip = "/shop" })
	near := newFrontWith(t, func(p *proxy.Params) { p.TrustedProxies = proxy.TrustedProxies{netip.MustParsePrefix("127.0.0.0/8")} }, shop, to("all", "/all", u))
	far := newFront(t, shop, to("all", "/all", u))
	for _, row := range []struct {
		front                             *front
		path, proto, prefix               string
		protoTold, prefixTold, clientTold string
	}{
		{near, "/shop/x", "https", "/eu/", "https", "/eu/shop", "203.0.113.5, 127.0.0.1"},
		{near, "/all", "wss", "/eu", "https", "/eu", "203.0.113.5, 127.0.0.1"},
		{near, "/all", "https, http", "", "https", "", "203.0.113.5, 127.0.0.1"},
		{near, "/all", "ws", "/", "http", "", "203.0.113.5, 127.0.0.1"},
		{far, "/shop/x", "wss", "/eu", "http", "/shop", "127.0.0.1"},
		{far, "/all", "https", "/eu", "http", "", "127.0.0.1"},
	} {
		require.Equal(t, 200, row.front.request("GET", row.path, "", "X-Forwarded-Proto", row.proto, "X-Forwarded-Prefix", row.prefix, "X-Forwarded-For", "203.0.113.5").code)
		h := u.last().Header
		require.Equal(t, []string{row.protoTold, row.prefixTold, row.clientTold}, []string{h.Get("X-Forwarded-Proto"), h.Get("X-Forwarded-Prefix"), h.Get("X-Forwarded-For")}, "%+v", row)
	}
}

// TestUnixSocket checks that clients behind a trusted proxy on a Unix socket are distinguished by their forwarded addresses.
func TestUnixSocket(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, echo)
	for _, row := range []struct {
		trusted           proxy.TrustedProxies
		sent, client, via string
	}{
		{proxy.TrustedProxies{proxy.UnixSocket}, "203.0.113.5", "203.0.113.5", "203.0.113.5"},
		{proxy.TrustedProxies{proxy.UnixSocket}, "198.51.100.1, 203.0.113.5, unix:", "203.0.113.5", "198.51.100.1, 203.0.113.5, unix:"},
		{proxy.TrustedProxies{proxy.UnixSocket}, "", "invalid IP", ""},
		{proxy.TrustedProxies{netip.MustParsePrefix("0.0.0.0/0")}, "203.0.113.5", "invalid IP", ""},
	} {
		f := newFrontWith(t, func(p *proxy.Params) { p.TrustedProxies = row.trusted }, to("all", "/all", u))
		path := filepath.Join(t.TempDir(), "s")
		ln, err := net.Listen("unix", path)
		require.NoError(t, err)
		server := httpapi.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Client", row.trusted.ClientAddr(r).String())
			f.api.ServeHTTP(w, r)
		}), httpapi.Limits{MaxHeaderBytes: 1 << 10, MaxURL: 1 << 10}, slog.New(slog.DiscardHandler))
		server.Start(ln, func(error) {})
		c := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", path)
		}}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://h/all", nil)
		require.NoError(t, err)
		if row.sent != "" {
			r.Header.Set("X-Forwarded-For", row.sent)
		}
		resp, err := c.RoundTrip(r)
		require.NoError(t, err)
		_, _ = io.Copy(io.Discard, resp.Body)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, 200, resp.StatusCode)
		require.Equal(t, row.client, resp.Header.Get("X-Client"), "%+v", row)
		require.Equal(t, row.via, u.last().Header.Get("X-Forwarded-For"), "%+v", row)
		require.NoError(t, server.Shutdown(t.Context()))
	}
}

// TestUntracedGatewayKeepsClientTrace checks that a gateway which records no spans sends the client's trace headers, or none.
func TestUntracedGatewayKeepsClientTrace(t *testing.T) {
	t.Parallel()
	const good = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	u := newUpstream(t, echo)
	f := newFront(t, to("all", "/all", u))
	kept := newFrontWith(t, func(p *proxy.Params) { p.Traced = true }, to("all", "/all", u))
	for _, row := range []struct{ parent, state, parentTold, stateTold string }{
		{"", "", "", ""}, {good, "a=1", good, "a=1"}, {"nonsense", "a=1", "", ""}, {"", "a=1", "", ""},
	} {
		var headers []string
		for name, value := range map[string]string{"Traceparent": row.parent, "Tracestate": row.state} {
			if value != "" {
				headers = append(headers, name, value)
			}
		}
		f.request("GET", "/all", "", headers...)
		h := u.last().Header
		require.Equal(t, []string{row.parentTold, row.stateTold}, []string{h.Get("Traceparent"), h.Get("Tracestate")}, "%+v", row)
		kept.request("GET", "/all", "", headers...)
		require.NotEmpty(t, u.last().Header.Get("Traceparent"))
	}
}

// TestEncodedSlashes checks that a route which allows encoded slashes forwards them unchanged, and still rejects other ambiguous
// paths.
func TestEncodedSlashes(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, echo)
	means := func(edit func(*routes.Route)) func(*routes.Route) {
		return func(r *routes.Route) { r.EncodedSlashes = true; edit(r) }
	}
	f := newFront(t, to("plain", "/plain/{name}", u), with(to("all", "/{rest...}", u), means(func(*routes.Route) {})),
		with(to("rabbit", "/rabbit/{rest...}", u), means(func(r *routes.Route) { r.Strip = "/rabbit" })),
		with(to("queue", "/queues/{vhost}/{name}", u), means(func(r *routes.Route) { r.Rewrite = "/api/{name}/of/{vhost}" })),
		with(to("root", "/root/{$}", newUpstream(t, fails)), means(func(*routes.Route) {})))
	for path, sent := range map[string]string{
		"/rabbit/api/queues/%2F/orders": "/api/queues/%2F/orders", "/rabbit/%2f": "/%2f", "/@scope%2fpkg": "/@scope%2fpkg", "/projects/a%2Fb%2Fc/x%20y?q=%2F": "/projects/a%2Fb%2Fc/x%20y?q=%2F",
		"/queues/%2F/orders": "/api/orders/of/%2F", "/queues/a%2Fb/orders": "/api/orders/of/a%2Fb", "/root/%2F": "/root/%2F", "/a%2F%2Fb": "/a%2F%2Fb",
	} {
		require.Equal(t, 200, f.request("GET", path, "").code, path)
		require.Equal(t, sent, u.last().RequestURI)
	}
	before := u.count()
	for _, path := range []string{
		"/plain/%2F", "/plain/a%2Fb", "/x/..%2fy", "/x%2f..", "/x/%2e%2e%2Fy", "/x%2F%2e%2fy", "/x;%2fy", "/x%2f;y", "/x%252fy", "/x%5c%2fy", "/x%2f%00", "/x%2f..;a/y",
	} {
		require.Contains(t, []int{400, 422}, f.request("GET", path, "").code, path)
	}
	require.Equal(t, before, u.count())
	require.Contains(t, f.request("GET", "/plain/a%2Fb", "").body, "encoded_slashes: true")
}
