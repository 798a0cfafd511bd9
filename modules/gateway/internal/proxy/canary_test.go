package proxy_test

import (
	"context"
	"log/slog"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	rpcstatus "google.golang.org/grpc/status"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/modules/registry"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/testkit/testenv"
)

// canaryFront is a gateway whose guards the test can see. Module shop is guarded.
type canaryFront struct {
	*front
	guards *balance.Guards
}

func newCanaryFront(t *testing.T, handlers []routes.Route, all ...routes.Route) canaryFront {
	t.Helper()
	guards := balance.NewGuards(slog.New(slog.DiscardHandler), "shop")
	return canaryFront{makeFront(t, func(p *proxy.Params) { p.Guards = guards }, handlers, all...), guards}
}

// canaryRoute is the guarded route api, with a quarter of its requests for 2.0.0. Without URLs its instances lease.
func canaryRoute(urls ...string) routes.Route {
	r := to("api", "/{rest...}")
	r.Guard, r.Weights = true, []routes.Weight{{Version: "1.0.0", Weight: 3}, {Version: "2.0.0", Weight: 1}}
	for i, url := range urls {
		r.Upstreams = append(r.Upstreams, routes.Upstream{URL: url, Version: r.Weights[i].Version})
	}
	if urls == nil {
		r.Service = "api"
	}
	return r
}

// version is what the guard of that name knows of a version.
func (f canaryFront) version(name, version string) balance.VersionState {
	for _, g := range f.guards.States() {
		for _, v := range g.Versions {
			if g.Name == name && v.Version == version {
				return v
			}
		}
	}
	return balance.VersionState{}
}

// pulls sends requests until 2.0.0 is pulled or has had 40, which is over twice what a broken version needs, and reports whether it is pulled.
func (f canaryFront) pulls(name string, send func()) bool {
	for range 200 {
		if v := f.version(name, "2.0.0"); v.Why != "" || v.Requests >= 40 {
			break
		}
		send()
	}
	require.Empty(f.t, f.version(name, "1.0.0").Why)
	return f.version(name, "2.0.0").Why != ""
}

func respondsWith(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
}

func aborts(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func TestCanaryFailuresOfARoute(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		serve http.HandlerFunc
		want  bool
	}{
		"500": {respondsWith(500), true}, "panic": {aborts, true}, "404": {respondsWith(404), false}, "refused": {nil, false},
		"timeout": {func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			good, bad := newUpstream(t, echo), newUpstream(t, c.serve)
			r := canaryRoute(good.URL, bad.URL)
			if name == "timeout" {
				r.Timeout = 50 * time.Millisecond
			}
			f := newCanaryFront(t, nil, r)
			require.Equal(t, c.want, f.pulls("api", func() {
				if c.serve == nil {
					bad.Close()
				}
				f.request("GET", "/x", "")
			}))
		})
	}
}

func TestCanaryPullSurvivesReloadAndRestart(t *testing.T) {
	t.Parallel()
	var ill atomic.Bool
	good := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) {
		if ill.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	bad, restarted := newUpstream(t, respondsWith(500)), newUpstream(t, echo)
	f := newCanaryFront(t, nil, canaryRoute())
	f.follow(leased("api", "a", "1.0.0", good), leased("api", "b", "2.0.0", bad))
	require.True(t, f.pulls("api", func() { f.request("POST", "/x", "") }))

	f.follow(registry.Change{Service: "api", ID: "b"})
	require.NotEmpty(t, f.version("api", "2.0.0").Why, "it is listed without an instance")
	f.follow(leased("api", "c", "2.0.0", restarted))
	f.load(with(canaryRoute(good.URL, restarted.URL), func(r *routes.Route) { r.Weights[1].Weight = 100 }))
	ill.Store(true)
	for range 10 {
		require.Equal(t, 500, f.request("GET", "/x", "").code)
	}
	require.Zero(t, restarted.count(), "not even a retry goes to it")
	require.True(t, f.router.Services()[0].Instances[1].Pulled)

	good.Close()
	require.Equal(t, 200, f.request("POST", "/x", "").code, "it serves while no other can be reached")

	f.load(with(canaryRoute(good.URL, restarted.URL), func(r *routes.Route) { r.Guard = false }))
	require.Zero(t, f.version("api", "2.0.0"))
	require.False(t, f.router.Services()[0].Instances[1].Pulled)
}

func TestCanaryOfAHandlerModule(t *testing.T) {
	t.Parallel()
	for _, serve := range []http.HandlerFunc{respondsWith(500), aborts} {
		good, bad := startShopNode(t, "good", respondsWith(200)), startShopNode(t, "bad", serve)
		bad.at.Version = "2.0.0"
		f := newCanaryFront(t, []routes.Route{shopRoute()})
		f.router.SetModuleInstances("shop", []routes.Target{good.at, bad.at})
		require.True(t, f.pulls("shop", func() { f.request("POST", "/shop/x", "") }))
		for range 10 {
			require.Equal(t, 200, f.request("POST", "/shop/x", "").code)
		}
	}
}

func TestCanaryOfAGRPCRoute(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	serve := func(code codes.Code) string {
		ln := listenLocal(t)
		s := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			_ = stream.SendMsg(&grpc_health_v1.HealthCheckResponse{}) // so that the status comes under 200, in the trailers
			return rpcstatus.Error(code, "so it is")
		}))
		stopped := make(chan error)
		go func() { stopped <- s.Serve(ln) }()
		t.Cleanup(func() { s.Stop(); require.NoError(t, <-stopped) })
		return "http://" + ln.Addr().String()
	}
	for code, want := range map[codes.Code]bool{codes.Internal: true, codes.NotFound: false} {
		f := newCanaryFront(t, nil, with(canaryRoute(serve(codes.OK), serve(code)), func(r *routes.Route) { r.GRPC = true }))
		conn, err := grpc.NewClient("passthrough:///"+f.addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(t, err)
		pulled := f.pulls("api", func() {
			_, _ = grpc_health_v1.NewHealthClient(conn).Check(context.WithoutCancel(t.Context()), &grpc_health_v1.HealthCheckRequest{})
		})
		require.NoError(t, conn.Close())
		require.Equal(t, want, pulled, code)
		require.NotZero(t, f.version("api", "2.0.0").Requests)
	}
}

func TestCanaryThatCannotWork(t *testing.T) {
	t.Parallel()
	two := func() routes.Route { return canaryRoute("http://127.0.0.1:1", "http://127.0.0.1:2") }
	for _, r := range []routes.Route{two(), canaryRoute(), with(canaryRoute(), func(r *routes.Route) { r.Weights = nil })} {
		require.Empty(t, r.Warning())
	}
	for _, r := range []routes.Route{
		with(two(), func(r *routes.Route) { r.Weights[0].Weight = 0 }), with(two(), func(r *routes.Route) { r.Version = "^2" }),
		with(canaryRoute(), func(r *routes.Route) { r.Weights = r.Weights[:1] }),
		with(canaryRoute(), func(r *routes.Route) { r.Weights, r.Version = nil, "latest" }),
	} {
		require.Contains(t, r.Warning(), "guard has no effect")
	}
	for want, r := range map[string]routes.Route{
		"has none: give it one":       with(two(), func(r *routes.Route) { r.Weights, r.Upstreams[0].Version = nil, "" }),
		"add shop to guarded_modules": with(canaryRoute(), func(r *routes.Route) { r.Weights, r.Service = nil, "shop" }),
	} {
		_, err := routes.New([]routes.Route{r}, nil, &routes.ModuleDefinedRoutes{Handlers: []routes.Route{shopRoute()}})
		require.ErrorContains(t, err, want)
	}
}
