package http2_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/grpclog"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/interop"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/orca"
	"google.golang.org/grpc/reflection"

	"holon/transport/runtime/testkit/testenv"
)

// TestGRPCInterop runs all cases of grpc-go's interop client that need no cloud credentials. It runs them with and without TLS on each
// side of the gateway. The service is either a fixed upstream of the route, or an instance in the registry.
func TestGRPCInterop(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	withAndWithoutTLS(t, func(t *testing.T, front tlsMode) {
		var routes, names []string
		leases := make(map[string]string)
		for _, back := range []tlsMode{withTLS, cleartext} {
			route := func(name, target string) {
				names = append(names, name)
				routes = append(routes, fmt.Sprintf("{name: %s, hosts: [%[1]s%s], path: '/{rest...}', grpc: true, auth: none, %s}", name, testDomain, target))
			}
			route("route-"+back.String(), fmt.Sprintf("upstreams: [{url: '%s://%s', check: {grpc: true}}]", back.scheme(), startGRPCService(t, back)))
			name := "lease-" + back.String()
			route(name, "service: "+name)
			leases[name] = fmt.Sprintf(`{"address":%q,"ttl_seconds":600,"metadata":{"scheme":%q},"check":{"grpc":true}}`, startGRPCService(t, back), back.scheme())
		}
		g := startGateway(t, front, routes)
		key := g.createRegistryKey(t)
		for name, lease := range leases {
			_, err := g.send(http.MethodPut, "/registry/services/"+name+"/instances/one", key, lease)
			require.NoError(t, err)
		}
		tests := make(map[string]func(*testing.T))
		for _, name := range names {
			tests[name] = func(t *testing.T) { runInteropCases(t, g, name+testDomain) }
		}
		runConcurrently(t, tests)
	})
}

// TestGRPCServiceLearnsOfAFrozenClient stops the traffic of a client with an open stream, and leaves its connection open.
func TestGRPCServiceLearnsOfAFrozenClient(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	ended := make(chan struct{})
	service := startGRPCService(t, cleartext, grpc.StreamInterceptor(func(s any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		defer close(ended)
		return next(s, stream)
	}))
	route := fmt.Sprintf("{name: quiet, path: '/{rest...}', grpc: true, auth: none, upstreams: [{url: 'http://%s'}]}", service)
	const pingSettings = "\n  ping_interval: 100ms\n  ping_timeout: 500ms" // they follow the last route in the section gateway
	g := startGateway(t, withTLS, []string{route + pingSettings})
	var frozen atomic.Bool
	conn := g.dialGRPC(t, "quiet"+testDomain, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return freezableConn{c, &frozen}, err
	}))
	stream, err := testpb.NewTestServiceClient(conn).FullDuplexCall(t.Context())
	require.NoError(t, err)
	// The service delays its response for longer than both settings together, so the stream survives only by answered pings.
	require.NoError(t, stream.Send(&testpb.StreamingOutputCallRequest{ResponseParameters: []*testpb.ResponseParameters{{Size: 1, IntervalUs: 700_000}}}))
	_, err = stream.Recv()
	require.NoError(t, err)

	frozen.Store(true)
	began := time.Now()
	select {
	case <-ended:
		t.Logf("the service's handler ended after %v", time.Since(began))
	case <-time.After(waitTimeout):
		require.Fail(t, "the service still has the stream")
	}
}

// freezableConn drops all that is written to it while frozen is true.
type freezableConn struct {
	net.Conn
	frozen *atomic.Bool
}

func (c freezableConn) Write(p []byte) (int, error) {
	if c.frozen.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func runInteropCases(t *testing.T, g *gateway, host string) {
	conn := g.dialGRPC(t, host)
	client := testpb.NewTestServiceClient(conn)
	for until := time.Now().Add(waitTimeout); ; <-time.After(20 * time.Millisecond) { // the gateway sees a new lease only after a moment
		if _, err := client.EmptyCall(t.Context(), &testpb.Empty{}); err == nil || time.Now().After(until) {
			require.NoError(t, err)
			break
		}
	}
	plain := func(do func(context.Context, testpb.TestServiceClient, ...grpc.CallOption)) func(context.Context) {
		return func(ctx context.Context) { do(ctx, client) }
	}
	soak := func(channel func() *grpc.ClientConn) func(context.Context) {
		iterations := 3
		if testenv.Proving() {
			iterations = 50
		}
		return func(ctx context.Context) {
			interop.DoSoakTest(ctx, interop.SoakTestConfig{RequestSize: 271828, ResponseSize: 314159, NumWorkers: 1, Iterations: iterations, ServerAddr: host,
				PerIterationMaxAcceptableLatency: waitTimeout, OverallTimeout: waitTimeout, ChannelForTest: func() (*grpc.ClientConn, func()) { return channel(), func() {} }})
		}
	}
	reporting := testpb.NewTestServiceClient(g.dialGRPC(t, host, grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"test_backend_metrics_load_balancer":{}}]}`)))
	for _, c := range []struct {
		name string
		run  func(context.Context)
	}{
		{"empty_unary", plain(interop.DoEmptyUnaryCall)},
		{"large_unary", plain(interop.DoLargeUnaryCall)},
		{"client_streaming", plain(interop.DoClientStreaming)},
		{"server_streaming", plain(interop.DoServerStreaming)},
		{"ping_pong", plain(interop.DoPingPong)},
		{"empty_stream", plain(interop.DoEmptyStream)},
		{"timeout_on_sleeping_server", plain(interop.DoTimeoutOnSleepingServer)},
		{"cancel_after_begin", plain(interop.DoCancelAfterBegin)},
		{"cancel_after_first_response", plain(interop.DoCancelAfterFirstResponse)},
		{"status_code_and_message", plain(interop.DoStatusCodeAndMessage)},
		{"special_status_message", plain(interop.DoSpecialStatusMessage)},
		{"custom_metadata", plain(interop.DoCustomMetadata)},
		{"unimplemented_method", func(ctx context.Context) { interop.DoUnimplementedMethod(ctx, conn) }},
		{"unimplemented_service", func(ctx context.Context) {
			interop.DoUnimplementedService(ctx, testpb.NewUnimplementedServiceClient(conn))
		}},
		{"pick_first_unary", func(ctx context.Context) { interop.DoPickFirstUnary(ctx, client) }},
		{"rpc_soak", soak(func() *grpc.ClientConn { return conn })},
		{"channel_soak", soak(func() *grpc.ClientConn { return g.dialGRPC(t, host) })},
		{"orca_per_rpc", func(ctx context.Context) { interop.DoORCAPerRPCTest(ctx, reporting) }},
		{"orca_oob", func(ctx context.Context) { interop.DoORCAOOBTest(ctx, reporting) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			defer cancel()
			require.NotPanics(t, func() { c.run(ctx) })
		})
	}
}

// panicLogger is a grpc-go logger that panics on a fatal message. Interop cases report failure by such a message, which would
// otherwise exit the process.
type panicLogger struct{ grpclog.LoggerV2 }

func (panicLogger) Fatalln(args ...any) { panic(fmt.Sprint(args...)) }

func init() {
	grpclog.SetLoggerV2(panicLogger{grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard)})
}

// dialGRPC returns a channel to the gateway that sends host as the :authority of its calls.
func (g *gateway) dialGRPC(t *testing.T, host string, options ...grpc.DialOption) *grpc.ClientConn {
	creds := insecure.NewCredentials()
	if g.tlsMode == withTLS {
		creds = credentials.NewTLS(testCertificate.clientConfig())
	}
	conn, err := grpc.NewClient("passthrough:///"+g.addr, append(options, grpc.WithTransportCredentials(creds), grpc.WithAuthority(host), grpc.WithNoProxy())...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// newInteropServer returns a server with grpc-go's interop service, health checks, load reports and reflection.
func newInteropServer(t *testing.T, options ...grpc.ServerOption) *grpc.Server {
	options = append(options, orca.CallMetricsServerOption(nil), grpc.ChainUnaryInterceptor(fillServerID), grpc.ChainStreamInterceptor(shortenLoadReports))
	server, load := grpc.NewServer(options...), orca.NewServerMetricsRecorder()
	require.NoError(t, orca.Register(server, orca.ServiceOptions{ServerMetricsProvider: load}))
	testpb.RegisterTestServiceServer(server, interop.NewTestServer(interop.NewTestServerOptions{MetricsRecorder: load}))
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	reflection.Register(server)
	return server
}

// startGRPCService runs the server of newInteropServer, and returns its address.
func startGRPCService(t *testing.T, s tlsMode, options ...grpc.ServerOption) string {
	ln := listen(t)
	if s == withTLS {
		options = append(options, grpc.Creds(credentials.NewTLS(testCertificate.serverConfig())))
	}
	server := newInteropServer(t, options...)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(ln) }) // returns after Stop
	t.Cleanup(func() {
		server.Stop()
		serving.Wait()
	})
	return ln.Addr().String()
}

// fillServerID sets the ServerId that pick_first_unary needs. grpc-go's test service leaves it empty.
func fillServerID(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	response, err := next(ctx, request)
	if simple, ok := response.(*testpb.SimpleResponse); ok && err == nil {
		simple.ServerId = "one"
	}
	return response, err
}

// shortenLoadReports ends each stream of load reports early, so that the client opens another and gets a fresh report. Outside its own
// programs, grpc-go reports at most every 30 s, and the case orca_oob does not wait that long.
func shortenLoadReports(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if !strings.HasSuffix(info.FullMethod, "/StreamCoreMetrics") {
		return next(service, stream)
	}
	ctx, cancel := context.WithTimeout(stream.Context(), 300*time.Millisecond)
	defer cancel()
	_ = next(service, streamWithContext{stream, ctx}) // the error is only the timeout above
	return nil
}

type streamWithContext struct {
	grpc.ServerStream
	ctx context.Context
}

func (s streamWithContext) Context() context.Context { return s.ctx }
