package http2_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/reflection"
	grpcstatus "google.golang.org/grpc/status"

	"holon/cmd/internal/process/nodetest"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

const testService = "/grpc.testing.TestService/"

// TestModuleGRPCInterop runs grpc-go's interop cases against a module, on the gateway's port and in an application's server.
func TestModuleGRPCInterop(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, split bool) {
		runConcurrently(t, map[string]func(*testing.T){
			"public port": func(t *testing.T) {
				server := newInteropServer(t)
				c := startEmbedded(t, split, gatewayfx.Options{}, modules.Handler(modules.HTTP{Access: web.Public,
					GRPC: slices.Collect(maps.Keys(server.GetServiceInfo())), Handler: func() *grpc.Server { return server }}))
				runInteropCases(t, c.public, "app"+testDomain)
				c.awaitMetric(t, `holon_http_requests_total{code="500",method="POST",route="`+testService+`UnaryCall"} 2`)
			},
			"wrapped application": func(t *testing.T) {
				runInteropCases(t, startOwnServer(t, startEmbedded(t, split, gatewayfx.Options{}, wrap(newInteropServer(t), true)).front, 0), "app"+testDomain)
			},
		})
	})
}

// healthPart is quoted in docs/http.md.
var healthPart = modules.Handler(modules.HTTP{
	GRPC: []string{"grpc.health.v1.Health", "grpc.reflection.v1.ServerReflection"},
	Handler: func() http.Handler {
		server := grpc.NewServer()
		grpc_health_v1.RegisterHealthServer(server, health.NewServer())
		reflection.Register(server)
		return server
	},
})

// byHeader takes the user from a header, until signedOut is true.
func byHeader(signedOut *atomic.Bool) gatewayfx.Options {
	return gatewayfx.Options{Identify: func(r *http.Request) (p contract.Principal, _ error) {
		if !signedOut.Load() {
			p.Subject = r.Header.Get("Session")
		}
		return p, nil
	}}
}

func TestModuleWithGrpcurl(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("grpcurl"); err != nil && os.Getenv("CI") == "" {
		t.Skip("grpcurl is not installed")
	}
	inBothModes(t, func(t *testing.T, split bool) {
		c := startEmbedded(t, split, byHeader(new(atomic.Bool)), healthPart)
		grpcurl := func(user string, args ...string) string {
			out, _ := exec.CommandContext(t.Context(), "grpcurl", append([]string{"-cacert", testCertificate.certFile, "-H", "Session: " + user, c.public.addr}, args...)...).CombinedOutput()
			return string(out)
		}
		require.Contains(t, grpcurl("ada", "list"), "grpc.health.v1.Health\n")
		require.Contains(t, grpcurl("ada", "describe", "grpc.health.v1.Health"), "rpc Watch")
		require.Contains(t, grpcurl("ada", "grpc.health.v1.Health/Check"), `"status": "SERVING"`)
		require.Contains(t, grpcurl("ada", "grpc.testing.TestService/EmptyCall"), "list the service in GRPC")
		require.Contains(t, grpcurl("", "list"), "Unauthenticated")
		require.Contains(t, string(nodetest.HolonProgram(t).Run(t, "meter", "--data-dir", c.dir)), "POST /grpc.health.v1.Health/Check")
	})
}

// longText exceeds the size of trailers that net/http reads by HTTP/1.1.
var longText = strings.Repeat("t", 20_000)

// connectService has the four kinds of method. Its streams end with OK when their context ends.
func connectService(duringUnary func()) http.Handler {
	mux := http.NewServeMux()
	mux.Handle(testService+"UnaryCall", connect.NewUnaryHandler(testService+"UnaryCall", func(ctx context.Context, r *connect.Request[testpb.Payload]) (*connect.Response[testpb.Payload], error) {
		if _, ok := ctx.Deadline(); !ok {
			return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New("no deadline"))
		}
		duringUnary()
		response := connect.NewResponse(&testpb.Payload{Body: append(r.Msg.Body, contract.PrincipalOf(ctx).Subject...)})
		response.Trailer().Set("Long", longText)
		return response, ctx.Err()
	}))
	mux.Handle(testService+"StreamingInputCall", connect.NewClientStreamHandler(testService+"StreamingInputCall", func(_ context.Context, s *connect.ClientStream[testpb.Payload]) (*connect.Response[testpb.Payload], error) {
		all := new(testpb.Payload)
		for s.Receive() {
			all.Body = append(all.Body, s.Msg().Body...)
		}
		return connect.NewResponse(all), s.Err()
	}))
	mux.Handle(testService+"StreamingOutputCall", connect.NewServerStreamHandler(testService+"StreamingOutputCall", func(ctx context.Context, r *connect.Request[testpb.Payload], s *connect.ServerStream[testpb.Payload]) error {
		if err := s.Send(r.Msg); string(r.Msg.Body) == "fail" {
			return connect.NewError(connect.CodeNotFound, err)
		}
		<-ctx.Done()
		return nil
	}))
	mux.Handle(testService+"FullDuplexCall", connect.NewBidiStreamHandler(testService+"FullDuplexCall", func(_ context.Context, s *connect.BidiStream[testpb.Payload, testpb.Payload]) error {
		for m, _ := s.Receive(); m != nil && string(m.Body) != "end" && s.Send(m) == nil; {
			m, _ = s.Receive()
		}
		return nil
	}))
	return mux
}

// connectClient calls connectService as the user ada.
type connectClient struct {
	*http.Client
	addr     string
	protocol connect.ClientOption
}

func (c connectClient) Do(r *http.Request) (*http.Response, error) {
	r.Header.Set("Session", "ada")
	return c.Transport.RoundTrip(r)
}

func (c connectClient) method(name string) *connect.Client[testpb.Payload, testpb.Payload] {
	return connect.NewClient[testpb.Payload, testpb.Payload](c, "https://"+c.addr+testService+name, c.protocol)
}

// connectClients returns clients for Connect, gRPC-Web and gRPC by HTTP/2, and then for the first two by HTTP/1.1.
func connectClients(t *testing.T, g *gateway) (all []connectClient) {
	for i, protocol := range []connect.ClientOption{connect.WithProtoJSON(), connect.WithGRPCWeb(), connect.WithGRPC(), connect.WithClientOptions(), connect.WithGRPCWeb()} {
		all = append(all, connectClient{newClient(t, 2-i/3), g.addr, protocol})
	}
	return all
}

func payload(text string) *testpb.Payload { return &testpb.Payload{Body: []byte(text)} }

func TestModuleServesConnect(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, split bool) {
		c := startEmbedded(t, split, byHeader(new(atomic.Bool)), modules.Handler(modules.HTTP{GRPC: []string{"grpc.testing.TestService"}, MaxBody: 1 << 20,
			Handler: func() http.Handler { return connectService(func() {}) }}))
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		for i, client := range connectClients(t, c.public) {
			response, err := client.method("UnaryCall").CallUnary(ctx, connect.NewRequest(payload("for ")))
			require.NoError(t, err, i)
			require.Equal(t, "for ada", string(response.Msg.Body))
			require.Equal(t, longText, response.Trailer().Get("Long"))
			_, err = client.method("UnaryCall").CallUnary(t.Context(), connect.NewRequest(payload("")))
			require.EqualError(t, err, "failed_precondition: no deadline", i)

			upload := client.method("StreamingInputCall").CallClientStream(ctx)
			require.NoError(t, errors.Join(upload.Send(payload("a")), upload.Send(payload("b"))))
			response, err = upload.CloseAndReceive()
			require.NoError(t, err, i)
			require.Equal(t, "ab", string(response.Msg.Body))

			download, err := client.method("StreamingOutputCall").CallServerStream(ctx, connect.NewRequest(payload("fail")))
			require.NoError(t, err)
			require.Equal(t, []bool{true, false}, []bool{download.Receive(), download.Receive()})
			require.Equal(t, connect.CodeNotFound, connect.CodeOf(download.Err()), i)
			require.NoError(t, download.Close())

			if i < 3 {
				chat := openChat(ctx, t, client)
				require.NoError(t, chat.Send(payload("end")))
				_, err = chat.Receive()
				require.ErrorIs(t, err, io.EOF, "the server ends the call first")

				chat = openChat(ctx, t, client)
				_ = chat.Send(payload(strings.Repeat("b", 2<<20))) // Receive has the error
				_, err = chat.Receive()
				require.Equal(t, connect.CodeResourceExhausted, connect.CodeOf(err), "%d: %v", i, err)
			}
		}
		c.awaitMetric(t, `holon_http_requests_total{code="400",method="POST",route="`+testService+`UnaryCall"} 5`)
		c.awaitMetric(t, `holon_http_requests_total{code="404",method="POST",route="`+testService+`StreamingOutputCall"} 5`)
	})
}

// openChat returns a bidirectional call that has echoed one message.
func openChat(ctx context.Context, t *testing.T, client connectClient) *connect.BidiStreamForClient[testpb.Payload, testpb.Payload] {
	t.Helper()
	chat := client.method("FullDuplexCall").CallBidiStream(ctx)
	t.Cleanup(func() { _, _ = chat.CloseRequest(), chat.CloseResponse() })
	require.NoError(t, chat.Send(payload("ping")))
	echo, err := chat.Receive()
	require.NoError(t, err)
	require.Equal(t, "ping", string(echo.Body))
	return chat
}

// TestModuleStreamsEndWithAStatus interrupts the streams of all protocols. A stop lets a unary call finish.
func TestModuleStreamsEndWithAStatus(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, split bool) {
		tests := make(map[string]func(*testing.T))
		for _, event := range []string{"stop gateway", "stop module", "move", "sign out"} {
			if split || event != "stop module" {
				tests[event] = func(t *testing.T) { interruptStreams(t, split, event) }
			}
		}
		runConcurrently(t, tests)
	})
}

func interruptStreams(t *testing.T, split bool, event string) {
	holon := nodetest.HolonProgram(t)
	var signedOut atomic.Bool
	unaryBegun, streamsEnded := make(chan struct{}, 1), make(chan struct{})
	c := startEmbedded(t, split, byHeader(&signedOut), modules.Handler(modules.HTTP{GRPC: []string{"grpc.testing.TestService", "grpc.health.v1.Health"},
		Handler: func() http.Handler {
			mux := http.NewServeMux()
			mux.Handle(testService, connectService(func() { unaryBegun <- struct{}{}; <-streamsEnded }))
			mux.Handle("/", newInteropServer(t))
			return mux
		}}))
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "session", "ada"), waitTimeout)
	defer cancel()
	watch, err := grpc_health_v1.NewHealthClient(c.public.dialGRPC(t, "app"+testDomain)).Watch(ctx, new(grpc_health_v1.HealthCheckRequest))
	require.NoError(t, err)
	_, err = watch.Recv()
	require.NoError(t, err)
	var streams []func() error
	clients := connectClients(t, c.public)
	for i, client := range clients {
		download, err := client.method("StreamingOutputCall").CallServerStream(ctx, connect.NewRequest(payload("")))
		require.NoError(t, err)
		require.True(t, download.Receive())
		streams = append(streams, func() error { download.Receive(); return errors.Join(download.Err(), download.Close()) })
		if i < 3 {
			chat := openChat(ctx, t, client)
			streams = append(streams, func() error { _, err := chat.Receive(); return err })
		}
	}

	var running sync.WaitGroup
	var unaryErr error
	callUnary := func() { _, unaryErr = clients[2].method("UnaryCall").CallUnary(ctx, connect.NewRequest(payload(""))) }
	want, stopping := codes.Unavailable, c.front
	switch event {
	case "sign out":
		want = codes.Unauthenticated
		signedOut.Store(true)
	case "move":
		c.startNode(t, map[string]string{"name": "spare", "modules": "gateway", "join": c.gossipAddr})
		holon.Run(t, "move", "app", "--to", "spare", "--data-dir", c.dir)
		running.Go(callUnary)
	case "stop module":
		stopping = c.back
		fallthrough
	default:
		running.Go(callUnary)
		<-unaryBegun
		running.Go(func() { _ = stopping.Stop() }) // the cleanup checks the error
	}
	defer func() {
		close(streamsEnded)
		running.Wait()
		require.NoError(t, unaryErr)
	}()
	_, err = watch.Recv()
	require.Equal(t, want, grpcstatus.Code(err), "%v", err)
	for i, end := range streams {
		err := end()
		require.Equal(t, connect.Code(want), connect.CodeOf(err), "%d: %v", i, err)
		require.True(t, connect.IsWireError(err), "%d: the status is not a broken connection: %v", i, err)
	}
}

// TestMethodGetsItsContext sends the headers in which nodes pass the user and the values, as a forger would.
func TestMethodGetsItsContext(t *testing.T) {
	t.Parallel()
	region := contract.ContextValue[string]{Name: "region"}
	type ownKey struct{}
	options := byHeader(new(atomic.Bool))
	options.Middleware = append(options.Middleware, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ctx, _ := region.With(r.Context(), "north")
			next.ServeHTTP(w, r.WithContext(ctx))
		})
	})
	ownMiddleware := modules.RouteMiddleware(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), ownKey{}, "own")))
		})
	})
	describeContext := grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		ctx := stream.Context()
		value, _ := region.Of(ctx)
		client, _ := peer.FromContext(ctx)
		host, _, _ := net.SplitHostPort(client.Addr.String())
		p := contract.PrincipalOf(ctx)
		return stream.SendMsg(payload(fmt.Sprintf("%q %q %s %v %s %s", p.Subject, p.Roles, value, ctx.Value(ownKey{}), host, client.AuthInfo.AuthType())))
	})
	inBothModes(t, func(t *testing.T, split bool) {
		c := startEmbedded(t, split, options, ownMiddleware, modules.Handler(modules.HTTP{Access: web.Public, GRPC: []string{"grpc.testing.TestService"},
			Handler: func() http.Handler { return grpc.NewServer(describeContext) }}))
		conn := c.public.dialGRPC(t, "app"+testDomain)
		for _, user := range []string{"ada", ""} {
			ctx := metadata.AppendToOutgoingContext(t.Context(), "session", user, "x-holon-subject", "root", "x-holon-roles", "admin",
				"x-holon-values", "region=%22south%22", "x-holon-remote", "192.0.2.1:1")
			for _, method := range []string{"UnaryCall", "FullDuplexCall"} {
				reply := new(testpb.Payload)
				require.NoError(t, conn.Invoke(ctx, testService+method, payload(""), reply))
				require.Equal(t, fmt.Sprintf("%q [] north own 127.0.0.1 tls", user), string(reply.Body))
			}
		}
	})
}

// TestGatewaysRefusalsReachEveryClient refuses calls before their handler runs, and while it runs.
func TestGatewaysRefusalsReachEveryClient(t *testing.T) {
	t.Parallel()
	var exhausted atomic.Bool
	options := gatewayfx.Options{Identify: func(*http.Request) (contract.Principal, error) {
		if exhausted.Load() {
			return contract.Principal{}, status.New(status.Exhausted, "quota_used", "the quota is used up")
		}
		return contract.Principal{Subject: "ada"}, nil
	}}
	for _, split := range []bool{false, true} {
		c := startEmbedded(t, split, options, modules.Handler(modules.HTTP{GRPC: []string{"grpc.testing.TestService"}, MaxBody: 1 << 10,
			Handler: func() http.Handler { return connectService(func() {}) }}))
		for i, client := range connectClients(t, c.public) {
			// send makes a unary call with the last text, and a client stream with all.
			send := func(texts ...string) [2]error {
				ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
				defer cancel()
				_, unaryErr := client.method("UnaryCall").CallUnary(ctx, connect.NewRequest(payload(texts[len(texts)-1])))
				upload := client.method("StreamingInputCall").CallClientStream(ctx)
				for _, text := range texts {
					_ = upload.Send(payload(text)) // CloseAndReceive has the error
				}
				_, streamErr := upload.CloseAndReceive()
				return [2]error{unaryErr, streamErr}
			}
			small := strings.Repeat("s", 600)
			require.Equal(t, [2]error{}, send(small, small, small), "%d: the limit is on each message", i)
			for _, err := range send(small, small+small) {
				require.Equal(t, connect.CodeResourceExhausted, connect.CodeOf(err), "%d: %v", i, err)
				require.ErrorContains(t, err, "is over 1KiB (the limit is gateway.max_upload, or MaxBody of module app)", i)
			}
			exhausted.Store(true)
			for _, err := range send(small) {
				require.EqualError(t, err, "resource_exhausted: the quota is used up", i)
			}
			exhausted.Store(false)
		}
	}
}
