package proxy_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	rpcstatus "google.golang.org/grpc/status"

	"holon/modules/gateway/internal/routes"
)

// withShopOptions declares the shop anew, with the given further routes.
func (f *front) withShopOptions(o routes.HandlerOptions, more ...routes.Route) *front {
	table, err := routes.New(more, nil, &routes.ModuleDefinedRoutes{Handlers: f.handlers, HandlerOptions: map[string]routes.HandlerOptions{"shop": o}})
	require.NoError(f.t, err)
	f.router.Load(new(routes.Table))
	f.router.Load(table)
	return f
}

// healthOfShop declares that the shop serves gRPC's health service, and returns a client.
func (f *front) healthOfShop(more ...routes.Route) grpc_health_v1.HealthClient {
	f.withShopOptions(routes.HandlerOptions{GRPCServices: []string{"grpc.health.v1.Health"}}, more...)
	conn, err := grpc.NewClient("passthrough:///"+f.addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close() })
	return grpc_health_v1.NewHealthClient(conn)
}

func newHealthServer() *grpc.Server {
	s := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(s, health.NewServer())
	return s
}

func TestModuleCallWhoseNodeDiesInsideAMessage(t *testing.T) {
	t.Parallel()
	n := startShopNode(t, "other", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		_, _ = w.Write([]byte("\x00\x00\x00\x00\x02\x08\x01" + "\x00\x00\x00\x00\x02\x08"))
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	f := newFrontFor(t, nil, []routes.Route{shopRoute()})
	f.router.SetModuleInstances("shop", []routes.Target{n.at})
	stream, err := f.healthOfShop().Watch(t.Context(), new(grpc_health_v1.HealthCheckRequest))
	require.NoError(t, err)
	_, err = stream.Recv()
	require.NoError(t, err)
	require.NoError(t, n.port.Close())
	_, err = stream.Recv()
	require.Equal(t, codes.Unavailable, rpcstatus.Code(err), "%v", err)
}

func TestModuleCallFailsOverAndHasAccessByMethod(t *testing.T) {
	t.Parallel()
	withdrawn, serving := startShopNode(t, "withdrawn", newHealthServer()), startShopNode(t, "serving", newHealthServer())
	withdrawn.Withdraw("shop")
	f := newFrontFor(t, nil, []routes.Route{shopRoute()})
	f.router.SetModuleInstances("shop", []routes.Target{withdrawn.at, serving.at})
	client := f.healthOfShop(shopRoute(func(r *routes.Route) { r.Name, r.Path, r.Auth = "list", "/grpc.health.v1.Health/List", routes.AuthAny }))
	for range 20 {
		_, err := client.Check(t.Context(), &grpc_health_v1.HealthCheckRequest{Service: "unknown"})
		require.Equal(t, codes.NotFound, rpcstatus.Code(err), "the whole request arrives: %v", err)
	}
	_, err := client.List(t.Context(), new(grpc_health_v1.HealthListRequest))
	require.Equal(t, codes.Unauthenticated, rpcstatus.Code(err))
	_, err = client.List(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer bob"), new(grpc_health_v1.HealthListRequest))
	require.NoError(t, err)
}

func TestModuleCallThatPanicsCountsAsFailed(t *testing.T) {
	t.Parallel()
	panics := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("in a middleware") })
	for _, f := range []*front{local(t, panics), remote(t, panics)} {
		_, err := f.healthOfShop().Check(t.Context(), new(grpc_health_v1.HealthCheckRequest))
		require.EqualError(t, err, "rpc error: code = Internal desc = internal error")
		counts := f.api.Counts()
		require.Len(t, counts, 1)
		require.EqualValues(t, 1, counts[0].Errors)
	}
}

func TestCanaryOfAModuleCall(t *testing.T) {
	t.Parallel()
	for code, want := range map[codes.Code]bool{codes.Internal: true, codes.NotFound: false} {
		failing := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return rpcstatus.Error(code, "so it is") }))
		good, bad := startShopNode(t, "good", newHealthServer()), startShopNode(t, "bad", failing)
		bad.at.Version = "2.0.0"
		f := newCanaryFront(t, []routes.Route{shopRoute()})
		f.router.SetModuleInstances("shop", []routes.Target{good.at, bad.at})
		client := f.healthOfShop()
		require.Equal(t, want, f.pulls("shop", func() { _, _ = client.Check(t.Context(), new(grpc_health_v1.HealthCheckRequest)) }), code)
	}
}
