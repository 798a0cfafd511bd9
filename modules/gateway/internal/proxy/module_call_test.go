package proxy_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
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

// countBody responds with the size of the request's body, or with 400 if the body cannot be read.
var countBody = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	n, err := io.Copy(io.Discard, r.Body)
	if err != nil {
		w.WriteHeader(http.StatusBadRequest)
	}
	fmt.Fprint(w, n, " bytes")
})

// Zeros are empty messages, so any upload can pass for a stream.
func TestOnlyAClientStreamMayExceedMaxBody(t *testing.T) {
	t.Parallel()
	smallLimit := func(r *routes.Route) { r.MaxBody = 100 }
	options := routes.HandlerOptions{AsSent: true, NoTimeout: true, GRPCServices: []string{"own.Files", "grpc.health.v1.Health"}}
	f := local(t, countBody, smallLimit).withShopOptions(options)
	for path, want := range map[string]string{
		"/own.Files/Upload":             "1000 bytes",
		"/shop/own.Files/Upload":        "1000 bytes",
		"/shop/upload":                  "the request body is over 100",
		"/shop/upload/own.Files/Upload": "the request body is over 100",
		"/grpc.health.v1.Health/Check":  "the request body is over 100",
	} {
		require.Contains(t, f.request("POST", path, strings.Repeat("\x00", 1000), "Content-Type", "application/grpc-web").body, want, path)
	}
}

func TestLargeModuleCallFailsOver(t *testing.T) {
	t.Parallel()
	withdrawn, serving := startShopNode(t, "withdrawn", countBody), startShopNode(t, "serving", countBody)
	withdrawn.Withdraw("shop")
	f := newFrontFor(t, nil, []routes.Route{shopRoute(func(r *routes.Route) { r.MaxBody = 4 << 20 })})
	f.router.SetModuleInstances("shop", []routes.Target{withdrawn.at, serving.at})
	f.healthOfShop()
	for range 20 {
		require.Equal(t, "2000000 bytes", f.request("POST", "/grpc.health.v1.Health/Check", strings.Repeat("x", 2_000_000)).body)
	}
}

func TestModuleCallWithALargeStatus(t *testing.T) {
	t.Parallel()
	message := strings.Repeat("x", 2<<20)
	failing := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return rpcstatus.Error(codes.NotFound, message) }))
	for _, f := range []*front{local(t, failing), remote(t, failing)} {
		_, err := f.healthOfShop().Check(t.Context(), new(grpc_health_v1.HealthCheckRequest))
		require.Equal(t, codes.NotFound, rpcstatus.Code(err))
		require.Len(t, rpcstatus.Convert(err).Message(), len(message))
	}
}

func TestModuleCallThatEndsInsideAMessageIsNotOK(t *testing.T) {
	t.Parallel()
	truncates := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		_, _ = w.Write([]byte("\x00\x00\x00\x00\x02\x08\x01" + "\x00\x00\x00\x00\x02\x08"))
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	})
	for _, f := range []*front{local(t, truncates), remote(t, truncates)} {
		stream, err := f.healthOfShop().Watch(t.Context(), new(grpc_health_v1.HealthCheckRequest))
		require.NoError(t, err)
		_, err = stream.Recv()
		require.NoError(t, err)
		_, err = stream.Recv()
		requireStatus(t, err, codes.Internal, "inside a message")
	}
}

// HTTP/2 has no upgrades, and a request that net/http cannot send would count against the node.
func TestModuleCallByHTTP1ThatOffersAnUpgrade(t *testing.T) {
	t.Parallel()
	f := remote(t, countBody, func(r *routes.Route) { r.Upgrade = true })
	f.healthOfShop()
	require.Equal(t, "0 bytes", f.request("POST", "/grpc.health.v1.Health/Check", "", "Connection", "Upgrade", "Upgrade", "websocket").body)
}

func TestModuleCallByHTTP1EndsBeforeItsRequest(t *testing.T) {
	t.Parallel()
	refuses := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "not today", http.StatusForbidden) })
	for _, f := range []*front{local(t, refuses), remote(t, refuses)} {
		f.healthOfShop()
		got := f.raw("POST /grpc.health.v1.Health/Watch HTTP/1.1\r\nHost: shop\r\nContent-Length: 100\r\n\r\nhalf")
		require.Equal(t, "HTTP/1.1 403 Forbidden", got)
	}
}
