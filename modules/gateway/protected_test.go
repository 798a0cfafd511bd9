package gateway_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/gateway/internal/routes"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/web"
)

const otherOrigin = "https://other.example"

// protectedTarget is a request that a signed-in clerk may send.
type protectedTarget struct {
	method, path string
	header       http.Header
	body         string
	needsRole    bool
	needsHTTP2   bool
}

// protectedTargets returns a request for each kind of route that needs a sign-in.
func protectedTargets() []protectedTarget {
	const emptyMessage = "\x00\x00\x00\x00\x00"
	as := func(contentType string) http.Header { return http.Header{"Content-Type": {contentType}} }
	upgrade := http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
	var all []protectedTarget
	for _, target := range []protectedTarget{
		{method: "POST", path: "/typed/bind", header: as("application/json"), body: "{}"},
		{method: "OPTIONS", path: "/typed/add"},
		{method: "PUT", path: "/typed/raw", header: as("application/octet-stream"), body: "x"},
		{method: "GET", path: "/typed/stream"},
		{method: "OPTIONS", path: "/alias/add"},
		{method: "OPTIONS", path: "/office/refund"},
		{method: "GET", path: "/office/refund", header: upgrade},
		{method: "POST", path: "/wrapped/refund"},
		{method: "POST", path: "/office.Refunds/Make", header: as("application/grpc"), body: emptyMessage, needsHTTP2: true},
		{method: "POST", path: "/office.Refunds/Make", header: as("application/grpc-web"), body: emptyMessage},
		{method: "POST", path: "/office.Refunds/Make", header: http.Header{"Content-Type": {"application/json"}, "Connect-Protocol-Version": {"1"}}, body: "{}"},
		{method: "OPTIONS", path: "/service/refund"},
		{method: "GET", path: "/service/refund", header: upgrade},
		{method: "POST", path: "/service.Refunds/Make", header: as("application/grpc"), body: emptyMessage, needsHTTP2: true},
	} {
		all = append(all, target)
		target.path = "/clerks" + target.path
		target.needsRole = true
		all = append(all, target)
	}
	return all
}

// handlerRuns records for whom the handlers have run.
type handlerRuns struct {
	mu       sync.Mutex
	subjects []string
}

func (h *handlerRuns) add(subject string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.subjects = append(h.subjects, subject)
}

// take returns the subjects since its last call.
func (h *handlerRuns) take() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	subjects := h.subjects
	h.subjects = nil
	return subjects
}

// ServeHTTP ignores the method, as a pattern without one does.
func (h *handlerRuns) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.add(r.Header.Get("X-Holon-Subject"))
	w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
	w.Header().Set("Grpc-Status", "0")
}

func recordRun[In any](runs *handlerRuns) func(context.Context, In) (*struct{}, error) {
	return func(ctx context.Context, _ In) (*struct{}, error) {
		runs.add(contract.PrincipalOf(ctx).Subject)
		return &struct{}{}, nil
	}
}

// tokenIsRole signs in a user whose name and role are the token.
type tokenIsRole struct{}

func (tokenIsRole) Authenticate(_ context.Context, token string) (contract.Principal, error) {
	return contract.Principal{Subject: token, Roles: []string{token}}, nil
}

// protectedModules returns a program that serves protectedTargets, together with protectedRoutes.
func protectedModules(runs *handlerRuns) []modules.Module {
	addRoutes := func(a *web.API, prefix string, roles ...string) {
		route := func(method, name string) web.Route {
			return web.Route{Method: method, Path: prefix + name, ID: strings.ReplaceAll(prefix[1:], "/", "-") + name, Roles: roles}
		}
		web.Bind(a, route("POST", "bind"), func(ctx context.Context, in struct{}) (struct{}, error) {
			runs.add(contract.PrincipalOf(ctx).Subject)
			return in, nil
		})
		web.Add(a, route("OPTIONS", "add"), recordRun[*struct{}](runs))
		web.Add(a, route("PUT", "raw"), recordRun[*struct{ RawBody []byte }](runs))
		web.AddStream(a, route("GET", "stream"), "text/event-stream", func(ctx context.Context, _ *struct{}) (func(*web.Stream), error) {
			runs.add(contract.PrincipalOf(ctx).Subject)
			return func(*web.Stream) {}, nil
		})
	}
	handler := func() http.Handler { return runs }
	return []modules.Module{
		gatewayfx.With(gatewayfx.Options{Authenticator: func() web.Authenticator { return tokenIsRole{} }}),
		modules.New(contract.Contract{Module: "typed", Major: 1}, modules.Routes(func(a *web.API) {
			addRoutes(a, "/typed/")
			addRoutes(a, "/clerks/typed/", "clerk")
		})),
		modules.New(contract.Contract{Module: "office", Major: 1},
			modules.Handler(modules.HTTP{Prefix: "/office/", GRPC: []string{"office.Refunds"}, Streams: true, Upgrades: true, Handler: handler})),
		modules.New(contract.Contract{Module: "wrapped", Major: 1}, modules.Handler(modules.HTTP{Prefix: "/wrapped/", AsSent: true, Handler: handler})),
	}
}

// protectedRoutes returns the setting gateway.routes.
func protectedRoutes(serviceURL string, origins []string) []routes.Route {
	upstreams := []routes.Upstream{{URL: serviceURL}}
	upstreams[0].Defaults()
	clerks := []string{"clerk"}
	all := []routes.Route{
		{Path: "/alias/{rest...}", Rewrite: "/typed/{rest...}", Service: "typed"},
		{Path: "/clerks/alias/{rest...}", Rewrite: "/clerks/typed/{rest...}", Service: "typed"},
		{Path: "/clerks/office/", Strip: "/clerks", Service: "office", Upgrade: true, Roles: clerks},
		{Path: "/clerks/office.Refunds/", Strip: "/clerks", Service: "office", Roles: clerks},
		{Path: "/clerks/wrapped/", Service: "wrapped", Roles: clerks},
		{Path: "/service/", Upstreams: upstreams, Upgrade: true, Streams: true, PassHeaders: []string{"X-HTTP-Method-Override"}},
		{Path: "/clerks/service/", Upstreams: upstreams, Upgrade: true, Roles: clerks},
		{Path: "/service.Refunds/", Upstreams: upstreams, GRPC: true},
		{Path: "/clerks/service.Refunds/", Strip: "/clerks", Upstreams: upstreams, GRPC: true, Roles: clerks},
	}
	for i := range all {
		all[i].Defaults()
		all[i].Name = fmt.Sprint("route-", i)
		all[i].CORS.Origins = origins
	}
	return all
}

// startCleartextServer serves HTTP/1.1 and HTTP/2.
func startCleartextServer(t *testing.T, h http.Handler) (url string) {
	t.Helper()
	server := httptest.NewUnstartedServer(h)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}

// send sends the target's request with another method and further headers, and returns the response.
func (target protectedTarget) send(t *testing.T, transport http.RoundTripper, url, method string, headers ...http.Header) *http.Response {
	t.Helper()
	if method != target.method {
		target.body = "" // a preflight has none
	}
	r, err := http.NewRequestWithContext(t.Context(), method, url+target.path, strings.NewReader(target.body))
	require.NoError(t, err)
	for _, header := range append(headers, target.header) {
		maps.Copy(r.Header, header)
	}
	response, err := transport.RoundTrip(r)
	require.NoError(t, err, "%s %s %v", method, target.path, r.Header)
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	require.NoError(t, err)
	return response
}

// In the mode Wire, the handler modules run on other nodes than the gateway.
func TestNoHandlerRunsWithoutAUser(t *testing.T) {
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.Wire} {
		for name, origins := range map[string][]string{"without CORS": nil, "with CORS": {otherOrigin}} {
			t.Run(mode.Name+" "+name, func(t *testing.T) {
				t.Parallel()
				runs := new(handlerRuns)
				serviceURL := startCleartextServer(t, runs)
				n := modulestest.Start(t, mode, protectedModules(runs), modulestest.Settings("gateway", func(s *gatewayfx.Settings) {
					s.CORS.Origins = origins
					s.Routes = protectedRoutes(serviceURL, origins)
					s.Shed = "none"
				}))
				url := startCleartextServer(t, n.API)
				for _, target := range protectedTargets() {
					requireProtected(t, url, target, runs, origins != nil)
				}
			})
		}
	}
}

// requireProtected sends the target's request as its user, and then in many forms without the right to.
func requireProtected(t *testing.T, url string, target protectedTarget, runs *handlerRuns, hasCORS bool) {
	t.Helper()
	transport := &http.Transport{Protocols: new(http.Protocols)}
	defer transport.CloseIdleConnections()
	transport.Protocols.SetHTTP1(!target.needsHTTP2)
	transport.Protocols.SetUnencryptedHTTP2(target.needsHTTP2)

	response := target.send(t, transport, url, target.method, http.Header{"Authorization": {"Bearer clerk"}})
	require.Equal(t, []string{"clerk"}, runs.take(), "%v: %s %v", target, response.Status, response.Header)

	if target.needsRole {
		target.send(t, transport, url, target.method, http.Header{"Authorization": {"Bearer guest"}})
		require.Empty(t, runs.take(), "%v for a user without the role", target)
	}
	forged := http.Header{"X-Holon-Subject": {"clerk"}, "X-Holon-Roles": {"clerk"}, "X-Holon-Admitted": {"1"}}
	origin := http.Header{"Origin": {otherOrigin}}
	preflight := http.Header{"Origin": {otherOrigin}, "Access-Control-Request-Method": {target.method}}
	override := http.Header{"X-Http-Method-Override": {target.method}, "X-Http-Method": {target.method}, "X-Method-Override": {target.method}}
	asOptions := http.Header{"X-Http-Method-Override": {"OPTIONS"}}
	for _, method := range strings.Fields("GET HEAD POST PUT PATCH DELETE OPTIONS TRACE CONNECT QUERY PROPFIND UNKNOWN get options") {
		for _, headers := range [][]http.Header{nil, {origin, forged}, {override}, {preflight}, {preflight, override, forged}, {preflight, asOptions}} {
			if method == http.MethodConnect && target.needsHTTP2 {
				continue // HTTP/2 sends it without a path
			}
			response := target.send(t, transport, url, method, headers...)
			require.Empty(t, runs.take(), "%s %v %v: %s", method, target, headers, response.Status)
		}
	}

	browser := protectedTarget{path: target.path}
	response = browser.send(t, transport, url, http.MethodOptions, preflight)
	require.Equal(t, hasCORS, response.StatusCode == http.StatusNoContent, "%v: %s", target, response.Status)
	require.Equal(t, hasCORS, response.Header.Get("Access-Control-Allow-Origin") == otherOrigin, target)
}
