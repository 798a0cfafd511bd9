package gateway_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/http/recheck"
	"holon/transport/status"
	"holon/transport/web"
)

var clinic = contract.ContextValue[int]{Name: "clinic"}

// clinicDirectory knows the tenants north (1) and south (2). Everyone whose name begins with "n" is a nurse of north until removed, and mo
// is a member there. The token "key" is a key of north.
type clinicDirectory struct {
	isRunning atomic.Bool
	removed   sync.Map
}

func (d *clinicDirectory) Start(context.Context) error { d.isRunning.Store(true); return nil }
func (d *clinicDirectory) Stop()                       { d.isRunning.Store(false) }
func (d *clinicDirectory) Roles() []string             { return []string{"nurse"} }

func (d *clinicDirectory) Find(_ context.Context, q web.TenantQuery) (web.Membership[int], error) {
	id := map[string]int{"north": 1, "north.example": 1, "south": 2}[cmp.Or(q.Name, q.Host)]
	_, isRemoved := d.removed.Load(q.Caller.Subject)
	switch {
	case id == 0:
		return web.Membership[int]{}, status.New(status.NotFound, "", "no such clinic")
	case id != 1 || isRemoved:
		return web.Membership[int]{Tenant: id}, nil
	case strings.HasPrefix(q.Caller.Subject, "n"):
		return web.Membership[int]{Tenant: id, IsMember: true, Roles: []string{"nurse"}}, nil
	}
	return web.Membership[int]{Tenant: id, IsMember: q.Caller.Subject == "mo"}, nil
}

func (d *clinicDirectory) IsKey(token string) bool { return token == "key" }

func (d *clinicDirectory) AuthenticateKey(context.Context, string) (contract.Principal, error) {
	return contract.Principal{Subject: "north's key", Key: "1", Scopes: []string{contract.ScopeAll}}, nil
}

func (d *clinicDirectory) module(name string) modules.Module {
	return modules.New(contract.Contract{Module: name, Major: 1}, modules.SharedByTenants(),
		modules.TenantDirectory(clinic, func(*slog.Logger) (*clinicDirectory, error) { return d, nil }))
}

// nameAsToken accepts any name as a token, apart from the directory's key.
type nameAsToken struct{}

func (nameAsToken) Authenticate(_ context.Context, token string) (contract.Principal, error) {
	if token == "key" {
		return contract.Principal{}, status.New(status.Unauthenticated, "invalid_token", "the token is not valid")
	}
	return contract.Principal{Subject: token}, nil
}

func clinicGateway() modules.Module {
	return gatewayfx.With(gatewayfx.Options{Authenticator: func() nameAsToken { return nameAsToken{} }})
}

// callerDescriber is the client of the module visits. It returns the tenant of a call, and whether the caller is a nurse there.
type callerDescriber func(context.Context, struct{}) (badge, error)

func visitsModule() modules.Module {
	callers := []contract.Caller{contract.Gateway, "files"}
	describe := contract.Method[struct{}, badge]{Name: "visits.describe", Idempotent: true, Callers: callers}
	newClient := func(l rpc.Link) callerDescriber { return callerDescriber(rpc.Bind(l, describe)) }
	handle := rpc.Handle(describe, func(ctx context.Context, _ struct{}) (badge, error) {
		id, err := clinic.Of(ctx)
		return badge{fmt.Sprint(id, " ", clinic.HasRole(ctx, "nurse"))}, err
	})
	return modules.New(contract.Contract{Module: "visits", Major: 1, Methods: []contract.Described{describe}},
		modules.Serve(newClient, func() []rpc.Handler { return []rpc.Handler{handle} }),
		modules.Routes(func(a *web.API, describe callerDescriber) {
			rule := contract.TenantRule{Param: "clinic"}
			web.Bind(a, web.Route{Method: "GET", Path: "/visits/{clinic}", ID: "visits", Tenant: rule}, describe)
		}))
}

// filesModule is a handler for the nurses of the clinic in its path. Its endless responses end only if the gateway ends them.
func filesModule(t *testing.T) modules.Module {
	var sockets sync.WaitGroup
	t.Cleanup(sockets.Wait)
	newHandler := func(describe callerDescriber) http.Handler {
		mux := http.NewServeMux()
		mux.HandleFunc("/{clinic}/who", func(w http.ResponseWriter, r *http.Request) {
			who, err := describe(r.Context(), struct{}{})
			_, _ = fmt.Fprint(w, who.Text, " ", err, " ", recheck.Covers(r.Context(), "1")) // without Covers, a feed would end after 5 s
		})
		mux.HandleFunc("/{clinic}/stream", func(w http.ResponseWriter, r *http.Request) {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		})
		mux.HandleFunc("/{clinic}/socket", func(w http.ResponseWriter, _ *http.Request) {
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			sockets.Go(func() { echoUntilClosed(conn) }) // the handler returns, as with many servers of WebSockets
		})
		return mux
	}
	return modules.New(contract.Contract{Module: "files", Major: 1}, modules.Handler(modules.HTTP{
		Prefix: "/files/", Strip: true, Streams: true, Upgrades: true, Handler: newHandler,
		Tenant: contract.TenantRule{Param: "clinic", Roles: []string{"nurse"}},
	}))
}

func echoUntilClosed(conn net.Conn) {
	_, _ = io.Copy(conn, conn)
	_ = conn.Close()
}

// siteModule is a public handler that all tenants share, for the clinic of the request's host.
func siteModule() modules.Module {
	return modules.New(contract.Contract{Module: "site", Major: 1}, modules.SharedByTenants(), modules.Handler(modules.HTTP{
		Prefix: "/site/", Access: web.Public, Tenant: contract.TenantRule{ByHost: true, IsOpen: true},
		Handler: func() http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				_, _ = fmt.Fprint(w, contract.PrincipalOf(r.Context()).Roles, idOfClinic(r))
			}
		},
	}))
}

func idOfClinic(r *http.Request) int {
	id, _ := clinic.Of(r.Context()) // 0 if it is missing
	return id
}

func routeTo(module, path, rewrite string) gatewayfx.Route {
	var r gatewayfx.Route
	r.Defaults()
	r.Name, r.Service, r.Path, r.Rewrite = "to-"+module, module, path, rewrite
	return r
}

func TestRoutesOfATenant(t *testing.T) {
	t.Parallel()
	settings := modulestest.Settings("gateway", func(s *gatewayfx.Settings) {
		s.TrustedProxies = []string{"192.0.2.1/32"} // the client of Node.Do
		s.Routes = []gatewayfx.Route{
			routeTo("files", "/f/{file}/of/{name}", "/{name}/{file}"),
			routeTo("visits", "/v/{name}", "/visits/{name}"),
		}
	})
	for _, mode := range modulestest.Modes() {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			directory := new(clinicDirectory)
			all := []modules.Module{clinicGateway(), directory.module("clinics"), visitsModule(), filesModule(t), siteModule()}
			n := modulestest.Start(t, mode, all, settings)
			require.True(t, directory.isRunning.Load())
			checkWhoMayUseAClinic(t, n)
			checkStreamsEndWithTheMembership(t, n, directory)
			n.Stop()
			require.False(t, directory.isRunning.Load())
		})
	}
}

func checkWhoMayUseAClinic(t *testing.T, n *modulestest.Node) {
	const hidden, nurse = `"code":"tenant_not_found"`, "1 true <nil> true"
	for _, c := range []struct{ token, path, want string }{
		{"nina", "/visits/north", "1 true"},
		{"mo", "/visits/north", "1 false"},
		{"key", "/visits/north", "1 true"},
		{"nina", "/visits/south", hidden},
		{"nina", "/v/north", "1 true"},
		{"nina", "/v/south", hidden},
		{"nina", "/files/north/who", nurse},
		{"nina", "/files/n%6Frth/who", nurse},
		{"key", "/files/north/who", nurse},
		{"mo", "/files/north/who", `"code":"missing_role"`},
		{"", "/files/north/who", `"code":"unauthenticated"`},
		{"nina", "/files/south/who", hidden},
		{"key", "/files/south/who", hidden},
		{"nina", "/files/west/who", hidden},
		{"nina", "/files/", hidden},
		{"nina", "/files/north/..%2Fsouth/who", `"code":"unclear_path"`},
		{"nina", "/f/who/of/north", nurse},
		{"nina", "/f/north/of/south", hidden},
		{"nina", "http://North.example:8080/site/", "[] 1"},
		{"", "http://west.example/site/", hidden},
	} {
		reply := n.Do(t, modulestest.Request{Method: "GET", Path: c.path, Token: c.token})
		require.Contains(t, string(reply.Body), c.want, "%s at %s", c.token, c.path)
	}
	proxied := n.Do(t, modulestest.Request{Method: "GET", Path: "/site/", Header: map[string]string{"X-Forwarded-Host": "north.example"}})
	require.Equal(t, "[] 1", string(proxied.Body))

	describe := modulestest.Client[callerDescriber](n, "visits", contract.Gateway)
	who, err := describe(modulestest.AsMember(t, clinic, 2, "sam", "nurse"), struct{}{})
	require.NoError(t, err)
	require.Equal(t, "2 true", who.Text)
}

func checkStreamsEndWithTheMembership(t *testing.T, n *modulestest.Node, directory *clinicDirectory) {
	server := httptest.NewServer(n.API)
	defer server.Close()
	open := func(token, path string, wantStatus int) io.ReadCloser {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+path, nil)
		require.NoError(t, err)
		r.Header.Set("Authorization", "Bearer "+token)
		if wantStatus == http.StatusSwitchingProtocols {
			r.Header.Set("Connection", "Upgrade")
			r.Header.Set("Upgrade", "websocket")
		}
		response, err := server.Client().Do(r)
		require.NoError(t, err)
		require.Equal(t, wantStatus, response.StatusCode)
		return response.Body
	}
	staying := open("nora", "/files/north/socket", http.StatusSwitchingProtocols)
	ending := []io.ReadCloser{
		open("nina", "/files/north/stream", http.StatusOK),
		open("nina", "/files/north/socket", http.StatusSwitchingProtocols),
		open("key", "/files/north/stream", http.StatusOK),
	}
	directory.removed.Store("nina", true)
	directory.removed.Store("north's key", true)
	for _, body := range ending {
		_, _ = io.Copy(io.Discard, body) // it returns only if the gateway ends the stream
		require.NoError(t, body.Close())
	}
	_, err := io.WriteString(staying.(io.Writer), "x")
	require.NoError(t, err)
	_, err = io.ReadFull(staying, make([]byte, 1))
	require.NoError(t, err)
	require.NoError(t, staying.Close())
}

func TestRateLimitByTenant(t *testing.T) {
	t.Parallel()
	all := []modules.Module{clinicGateway(), new(clinicDirectory).module("clinics"), visitsModule(), filesModule(t)}
	n := modulestest.Start(t, modulestest.InProcess, all, modulestest.Settings("gateway", func(s *gatewayfx.Settings) {
		s.RateLimits = []gatewayfx.RateLimit{
			{Name: "clinic", Requests: 3, Per: 24 * time.Hour, By: "tenant"},
			{Name: "client", Requests: 5, Per: 24 * time.Hour, By: "client"},
		}
	}))
	get := func(token, path string) modulestest.Reply {
		return n.Do(t, modulestest.Request{Method: "GET", Path: path, Token: token})
	}
	for range 5 {
		outsider := get("sam", "/visits/north")
		outsider.Problem(t, http.StatusNotFound, "tenant_not_found")
		require.Len(t, outsider.Header["Ratelimit"], 1)
	}
	require.NotContains(t, get("sam", "/visits/north").Problem(t, http.StatusTooManyRequests, "rate_limited")["detail"], "tenant")
	require.Len(t, get("mo", "/visits/north").Header["Ratelimit"], 2)
	require.Equal(t, http.StatusOK, get("key", "/visits/north").Status)
	require.Equal(t, http.StatusOK, get("nina", "/files/north/who").Status)
	for _, path := range []string{"/visits/north", "/files/north/who"} {
		require.Contains(t, get("nora", path).Problem(t, http.StatusTooManyRequests, "rate_limited")["detail"], "the tenant's 3 requests")
	}
	get("tom", "/visits/north").Problem(t, http.StatusNotFound, "tenant_not_found")
}

func TestStartRefusesTenantRulesThatCannotWork(t *testing.T) {
	t.Parallel()
	directory := new(clinicDirectory).module("clinics")
	handler := func(h modules.HTTP) modules.Module {
		h.Prefix, h.Handler = "/h/", http.NewServeMux
		return modules.New(contract.Contract{Module: "h", Major: 1}, modules.Handler(h))
	}
	forMembers := handler(modules.HTTP{Tenant: contract.TenantRule{Param: "clinic"}})
	anonymous := routeTo("h", "/x/{rest...}", "/h/{rest...}")
	anonymous.Auth = "none"
	named := routeTo("h", "/x/{rest...}", "/h/{rest...}")
	named.RateLimit = "clinic"
	byTenant := func(selectors ...string) []gatewayfx.RateLimit {
		return []gatewayfx.RateLimit{{Name: "clinic", Requests: 1, Per: time.Minute, By: "tenant", For: selectors}}
	}
	directoryFrom := func(constructor any) modules.Module {
		return modules.New(contract.Contract{Module: "more", Major: 1}, modules.TenantDirectory(clinic, constructor))
	}
	forCooks := handler(modules.HTTP{Tenant: contract.TenantRule{ByHost: true, Roles: []string{"cook"}}})
	withGRPC := handler(modules.HTTP{GRPC: []string{"a.B"}, Tenant: contract.TenantRule{Param: "clinic"}})
	type list = []modules.Module
	for _, c := range []struct {
		want   string
		all    list
		routes []gatewayfx.Route
		limits []gatewayfx.RateLimit
	}{
		{want: `module "h": it has a Tenant, but the program has no directory`, all: list{forMembers}},
		{want: `modules "clinics" and "more" both have`, all: list{directory, new(clinicDirectory).module("more")}},
		{want: "takes a constructor that returns a web.TenantDirectory[int]", all: list{directoryFrom(http.NewServeMux)}},
		{want: "has returned nil", all: list{directoryFrom(func() web.TenantDirectory[int] { return nil })}},
		{want: `the role "cook"`, all: list{directory, forCooks}},
		{want: "the paths of GRPC cannot name a tenant", all: list{directory, withGRPC}},
		{want: "admits only the members of a tenant", all: list{directory, forMembers}, routes: []gatewayfx.Route{anonymous}},
		{want: "is tenant, but the program has no directory", limits: byTenant()},
		{want: `module must be one of h, not "gateway"`, all: list{directory, forMembers}, limits: byTenant("module:gateway")},
		{want: "routes[0].rate_limit", all: list{directory, forMembers}, limits: byTenant(), routes: []gatewayfx.Route{named}},
	} {
		gateway := gatewayfx.Module()
		settings := kernel.Open(gateway).Settings().(*gatewayfx.Settings)
		settings.Routes, settings.RateLimits = c.routes, c.limits
		all := kernel.OpenAll(append(c.all, gateway)...)
		placement := kernel.Placement{All: all, Placed: kernel.Names(all), Delivery: model.DefaultSettings()}
		placement.Settings = map[string]any{"gateway": settings}
		err := placement.Wire(slog.New(slog.DiscardHandler), wiring.Invoke(func(*httpapi.API) {}),
			wiring.ExportValues(modules.Node{Name: "test", Dir: t.TempDir()}),
			wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() }))
		require.ErrorContains(t, err, c.want)
	}
}
