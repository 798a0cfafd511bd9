package proxy_test

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/modules/registry"
	"holon/transport/contract"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// upstream is an outside service that records the requests that it receives.
type upstream struct {
	*httptest.Server
	mu   sync.Mutex
	got  []*http.Request
	body []string
}

func newUpstream(t testing.TB, h http.HandlerFunc) *upstream {
	t.Helper()
	u := &upstream{}
	u.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		u.mu.Lock()
		u.got, u.body = append(u.got, r), append(u.body, string(body))
		u.mu.Unlock()
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		h(w, r)
	}))
	t.Cleanup(u.Close)
	return u
}

// refusingUpstream returns a service that refuses connections. Its port is the client's end of an open connection, so it stays in use.
// The port of a closed server could go to the server of a parallel test, which would then receive this test's requests.
func refusingUpstream(t testing.TB) *upstream {
	t.Helper()
	server := newUpstream(t, echo).Listener.Addr()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", server.String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return &upstream{Server: &httptest.Server{URL: "http://" + conn.LocalAddr().String()}}
}

func (u *upstream) count() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.got)
}

func (u *upstream) last() *http.Request {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.got[len(u.got)-1]
}

func echo(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }

// tokens is an authenticator with a fixed set of tokens.
type tokens map[string]contract.Principal

func (k tokens) Authenticate(_ context.Context, token string) (contract.Principal, error) {
	if p, ok := k[token]; ok {
		return p, nil
	}
	return contract.Principal{}, status.New(status.Unauthenticated, "invalid_token", "no such token")
}

type admitAll struct{}

func (admitAll) AdmitProxied(http.Header, *http.Request, *routes.CompiledRoute, contract.Principal) error {
	return nil
}
func (admitAll) AdmitProxiedMember(http.Header, *http.Request, *routes.CompiledRoute, contract.Principal, string) error {
	return nil
}
func (admitAll) EnterProxied(context.Context, *http.Request, *routes.CompiledRoute, contract.Principal) (func(int), error) {
	return func(int) {}, nil
}

// front is a gateway in front of services.
type front struct {
	t      testing.TB
	router *proxy.Router
	api    *httpapi.API
	addr   string
	server *httpapi.Server
	// recorder records the failed requests.
	recorder *httpapi.Recorder
	// handlers are the routes of modules that are handlers.
	handlers []routes.Route
}

var knownTokens = tokens{
	"ada":   {Subject: "u1", Roles: []string{"admin"}, Scopes: []string{"read", "write"}},
	"bob":   {Subject: "u2"},
	"clerk": {Subject: "u1", Key: "k2", Scopes: []string{"module:shop"}}, "stranger": {Subject: "u1", Key: "k3", Scopes: []string{"module:user"}},
	"robot": {Subject: "u1", Key: "k1", Scopes: []string{"service:shop"}},
}

func newFront(t testing.TB, all ...routes.Route) *front {
	t.Helper()
	return newFrontFor(t, nil, nil, all...)
}

// newFrontFor returns a gateway with routes to handler modules, some of which run in its process.
func newFrontFor(t testing.TB, here *adapter.Adapter, handlers []routes.Route, all ...routes.Route) *front {
	t.Helper()
	return makeFront(t, func(p *proxy.Params) { p.Handlers = here }, handlers, all...)
}

// newFrontWith returns a gateway whose router has modified parameters.
func newFrontWith(t testing.TB, change func(*proxy.Params), all ...routes.Route) *front {
	t.Helper()
	return makeFront(t, change, nil, all...)
}

func makeFront(t testing.TB, change func(*proxy.Params), handlers []routes.Route, all ...routes.Route) *front {
	t.Helper()
	recorder := httpapi.NewRecorder(0)
	api, err := httpapi.New(httpapi.Params{Recorder: recorder, Title: "t", Version: "1", Auth: knownTokens, Limits: httpapi.DefaultLimits(), Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(),
		Surfaces: []httpapi.Surface{{Module: "user", Routes: func(a *web.API) {
			web.Add(a, web.Route{Method: "GET", Path: "/users/{id}", ID: "get-user", Access: web.Public, Alone: true},
				func(_ context.Context, in *struct {
					ID string `path:"id"`
				}) (*struct{ Body struct{ ID string } }, error) {
					out := &struct{ Body struct{ ID string } }{}
					out.Body.ID = in.ID
					return out, nil
				})
		}}}})
	require.NoError(t, err)
	f := &front{t: t, api: api, recorder: recorder, handlers: handlers}
	p := proxy.Params{Auth: knownTokens, Admission: admitAll{}, TrustedProxies: proxy.TrustedProxies{netip.MustParsePrefix("192.0.2.0/24")}, Log: slog.New(slog.DiscardHandler),
		ServeModule: api.ServeModule, OnRouteRemoved: api.RemoveProxyRoute, Versions: map[string]string{"shop": "1.0.0"}}
	change(&p)
	f.router = proxy.New(p)
	api.SetProxyRouter(f.router)
	f.load(all...)
	f.router.Start()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	limits := httpapi.DefaultLimits()
	limits.IdleGrace, limits.HTTP2 = 0, httpapi.HTTP2Always
	server := httpapi.NewServer(api, limits, slog.New(slog.DiscardHandler))
	server.Start(ln, func(error) {})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 5*time.Second)
		defer cancel()
		_ = server.Shutdown(ctx)
		f.router.Close()
	})
	f.addr, f.server = ln.Addr().String(), server
	f.awaitProbes()
	return f
}

func (f *front) load(all ...routes.Route) routes.Diff {
	f.t.Helper()
	defer f.awaitProbes()
	return f.router.Load(f.table(all...))
}

func (f *front) follow(changes ...registry.Change) {
	f.t.Helper()
	f.router.ApplyRegistryChanges(changes)
	f.awaitProbes()
}

// awaitProbes waits until the gateway has probed each new address. Before that, all requests go to those that answered first.
func (f *front) awaitProbes() {
	f.t.Helper()
	require.Eventually(f.t, f.router.Probed, time.Minute, time.Millisecond)
}

func (f *front) table(all ...routes.Route) *routes.Table {
	f.t.Helper()
	table, err := routes.New(all, nil, &routes.ModuleDefinedRoutes{ModuleRoutes: []routes.ModuleRoute{{Method: "GET", Path: "/users/{id}", Module: "user", Version: "1.0.0"}}, Handlers: f.handlers})
	require.NoError(f.t, err)
	return table
}

// to returns a public route to the upstreams.
func to(name, path string, upstreams ...*upstream) routes.Route {
	r := routes.Route{Name: name, Path: path}
	r.Defaults()
	r.Auth = routes.AuthNone
	for _, u := range upstreams {
		r.Upstreams = append(r.Upstreams, routes.Upstream{URL: u.URL})
	}
	return r
}

func with(r routes.Route, edit func(*routes.Route)) routes.Route {
	edit(&r)
	return r
}

type response struct {
	code   int
	header http.Header
	body   string
}

// problem returns the error code in the response body.
func (a response) problem() string {
	var p web.Problem
	if json.Unmarshal([]byte(a.body), &p) != nil {
		return a.body
	}
	return p.Code
}

func (f *front) request(method, path, body string, header ...string) response {
	f.t.Helper()
	var in io.Reader
	if body != "" {
		in = strings.NewReader(body)
	}
	r, err := http.NewRequestWithContext(f.t.Context(), method, "http://"+f.addr+path, in)
	require.NoError(f.t, err)
	for i := 0; i+1 < len(header); i += 2 {
		if header[i] == "Host" {
			r.Host = header[i+1]
			continue
		}
		r.Header.Add(header[i], header[i+1])
	}
	transport := &http.Transport{DisableKeepAlives: true}
	resp, err := transport.RoundTrip(r)
	require.NoError(f.t, err)
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	require.NoError(f.t, err)
	return response{resp.StatusCode, resp.Header, string(text)}
}

// raw sends bytes as they are and returns the first line of what comes back.
func (f *front) raw(text string) string {
	f.t.Helper()
	c, err := net.Dial("tcp", f.addr)
	require.NoError(f.t, err)
	defer func() { _ = c.Close() }()
	_, _ = c.Write([]byte(text))
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	line, _ := bufio.NewReader(c).ReadString('\n')
	return strings.TrimSpace(line)
}
