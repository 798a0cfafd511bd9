package http2_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/web"
)

// TestModuleEqualsAPlainServer serves one service with plain grpc-go and plain connect-go, and then as a module. Clients of all protocols
// must see the same.
func TestModuleEqualsAPlainServer(t *testing.T) {
	t.Parallel()
	t.Run("grpc-go", func(t *testing.T) {
		t.Parallel()
		plain := newScriptedService()
		want := observeByGRPC(t, plain, startPlainGRPC(t, plain))
		require.Equal(t, "0 of 20 failed", want["retried unary"])
		require.Equal(t, "0 of 20 failed", want["retried stream"])
		require.Contains(t, want["unary module-error"], `NotFound "there is no order 7"`)
		requireLongStreams(t, want)
		inBothModes(t, func(t *testing.T, split bool) {
			s := newScriptedService()
			mux := http.NewServeMux()
			mux.Handle(testService, s.grpcServer())
			require.Equal(t, want, observeByGRPC(t, s, startScriptedModule(t, split, mux)))
		})
	})
	t.Run("connect-go", func(t *testing.T) {
		t.Parallel()
		observe := func(t *testing.T, s *scriptedService, server *gateway) (all []observations) {
			all = append(all, observeByGRPC(t, s, server))
			for i, client := range connectClients(t, server) {
				all = append(all, observeByConnect(t, s, client, i < 2)) // grpc-go's client has streamed by gRPC, and HTTP/1.1 cannot
			}
			return all
		}
		plain := newScriptedService()
		want := observe(t, plain, startPlainConnect(t, plain))
		for _, seen := range want[:3] {
			requireLongStreams(t, seen)
		}
		require.Contains(t, want[1]["unary module-error"], "not_found: there is no order 7")
		inBothModes(t, func(t *testing.T, split bool) {
			s := newScriptedService()
			require.Equal(t, want, observe(t, s, startScriptedModule(t, split, s.connectHandler())))
		})
	})
}

func requireLongStreams(t *testing.T, seen observations) {
	t.Helper()
	whole := fmt.Sprintf("%d bytes, held back: true", longStreamMessages*longMessageSize)
	require.Contains(t, seen["upload"], whole)
	require.Contains(t, seen["download"], whole)
}

func startPlainGRPC(t *testing.T, s *scriptedService) *gateway {
	ln := listen(t)
	server := s.grpcServer(grpc.Creds(credentials.NewTLS(testCertificate.serverConfig())))
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(ln) }) // returns after Stop
	t.Cleanup(func() {
		server.Stop()
		serving.Wait()
	})
	return &gateway{tlsMode: withTLS, addr: ln.Addr().String()}
}

// startPlainConnect gives its connections room for stalled uploads, which grpc-go has by default.
func startPlainConnect(t *testing.T, s *scriptedService) *gateway {
	server := httptest.NewUnstartedServer(s.connectHandler())
	server.EnableHTTP2 = true
	server.TLS = testCertificate.serverConfig()
	server.TLS.NextProtos = []string{"h2", "http/1.1"}
	server.Config.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 256 << 10, MaxReceiveBufferPerConnection: 32 << 20}
	server.StartTLS()
	t.Cleanup(server.Close)
	return &gateway{tlsMode: withTLS, addr: server.Listener.Addr().String()}
}

// startScriptedModule serves h behind a middleware that sets a header, which must not keep a client from retrying.
func startScriptedModule(t *testing.T, split bool, h http.Handler) *gateway {
	middleware := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Served-By", "module")
			next.ServeHTTP(w, r)
		})
	}
	return startEmbedded(t, split, gatewayfx.Options{}, modules.RouteMiddleware(middleware),
		modules.Handler(modules.HTTP{Access: web.Public, GRPC: []string{"grpc.testing.TestService"}, Handler: func() http.Handler { return h }})).public
}

// observations holds what a client has seen, by the name of each case.
type observations map[string]string

// shortScripts returns the scripts that need only one request message.
func shortScripts() []string {
	scripts := []string{"echo", "fail-after-header", "fail-after-message", "module-error"}
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		scripts = append(scripts, fmt.Sprintf("fail %d", code))
	}
	return scripts
}

// clientStream is a bidirectional call, in either library.
type clientStream struct {
	send      func(*testpb.Payload) error
	receive   func() (*testpb.Payload, error)
	closeSend func() error
	// describe returns the status and the metadata of the call, which has ended with err.
	describe func(err error) string
}

// readToEnd returns the messages and the status of a call.
func (c clientStream) readToEnd() string {
	var messages []string
	for {
		m, err := c.receive()
		if err != nil {
			return fmt.Sprintf("%q %s", messages, c.describe(err))
		}
		messages = append(messages, string(m.Body))
	}
}

// observeStreams runs the short scripts, an upload to a slow method, and a download by a slow client.
func (seen observations) observeStreams(s *scriptedService, open func(script string) clientStream) {
	for _, script := range shortScripts() {
		seen["stream "+script] = open(script).readToEnd()
	}

	s.sent.Store(0)
	upload := open("upload")
	err := errors.Join(s.sendLongStream(upload.send), upload.closeSend())
	seen["upload"] = fmt.Sprint(upload.readToEnd(), err)

	s.sent.Store(0)
	download := open("download")
	isHeldBack := s.awaitStall() < maxLead
	size := 0
	m, err := download.receive()
	for ; err == nil; m, err = download.receive() {
		size += len(m.Body)
	}
	seen["download"] = fmt.Sprintf("%d bytes, held back: %v %s", size, isHeldBack, download.describe(err))
}

const retryPolicy = `{"methodConfig": [{"name": [{}], "retryPolicy":
	{"maxAttempts": 2, "initialBackoff": "0.001s", "maxBackoff": "0.001s", "backoffMultiplier": 1, "retryableStatusCodes": ["UNAVAILABLE"]}}]}`

// observeByGRPC calls the service with grpc-go's client, over one connection and with a retry policy.
func observeByGRPC(t *testing.T, s *scriptedService, server *gateway) observations {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	conn := server.dialGRPC(t, "app"+testDomain, grpc.WithDefaultServiceConfig(retryPolicy))
	describe := func(err error, header, trailer metadata.MD) string {
		if errors.Is(err, io.EOF) {
			err = nil
		}
		s := grpcstatus.Convert(err)
		return fmt.Sprintf("%s %q, %d details, header %v, trailer %v", s.Code(), s.Message(), len(s.Details()), comparableMetadata(header), comparableMetadata(trailer))
	}
	unary := func(method, script string) (string, error) {
		var header, trailer metadata.MD
		reply := new(testpb.Payload)
		err := conn.Invoke(ctx, testService+method, payload(script), reply, grpc.Header(&header), grpc.Trailer(&trailer))
		return fmt.Sprintf("%q %s", reply.Body, describe(err, header, trailer)), err
	}
	open := func(script string) clientStream {
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, testService+"FullDuplexCall")
		require.NoError(t, err)
		require.NoError(t, stream.SendMsg(payload(script)))
		return clientStream{
			send: func(m *testpb.Payload) error { return stream.SendMsg(m) },
			receive: func() (*testpb.Payload, error) {
				m := new(testpb.Payload)
				return m, stream.RecvMsg(m)
			},
			closeSend: stream.CloseSend,
			describe: func(err error) string {
				header, _ := stream.Header()
				return describe(err, header, stream.Trailer())
			},
		}
	}

	seen := make(observations)
	for _, script := range shortScripts() {
		seen["unary "+script], _ = unary("UnaryCall", script)
	}
	seen["unknown method"], _ = unary("EmptyCall", "")
	seen.observeStreams(s, open)
	seen["retried unary"] = countFailures(func(i int) error {
		_, err := unary("UnaryCall", fmt.Sprint("flaky unary ", i))
		return err
	})
	seen["retried stream"] = countFailures(func(i int) error {
		_, err := open(fmt.Sprint("flaky stream ", i)).receive()
		return err
	})

	s.sent.Store(0)
	var stalled sync.WaitGroup
	for range 20 {
		upload := open("wait")
		<-s.waiting
		stalled.Go(func() { _ = s.sendLongStream(upload.send) }) // ends with the context
	}
	s.awaitStall()
	seen["beside stalled uploads"], _ = unary("UnaryCall", "echo")
	cancel()
	stalled.Wait()
	return seen
}

// comparableMetadata returns md without what the gateway and the module's middleware add on purpose, and without what only net/http sends.
// The result is a plain map, because an MD hides its values when it is printed.
func comparableMetadata(md metadata.MD) map[string][]string {
	md = md.Copy()
	for _, name := range []string{"x-request-id", "served-by", "date", "content-length"} {
		delete(md, name)
	}
	return md
}

func countFailures(call func(i int) error) string {
	const calls = 20
	failed := 0
	for i := range calls {
		if call(i) != nil {
			failed++
		}
	}
	return fmt.Sprintf("%d of %d failed", failed, calls)
}

// observeByConnect calls the service with connect-go's client.
func observeByConnect(t *testing.T, s *scriptedService, client connectClient, withStreams bool) observations {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	describe := func(err error) string {
		e, ok := errors.AsType[*connect.Error](err)
		if !ok || errors.Is(err, io.EOF) {
			return fmt.Sprint(err)
		}
		return fmt.Sprintf("%v, %d details, metadata %q %q", e, len(e.Details()), e.Meta().Get("early"), e.Meta().Get("why"))
	}
	seen := make(observations)
	for _, script := range shortScripts() {
		reply, err := client.method("UnaryCall").CallUnary(ctx, connect.NewRequest(payload(script)))
		seen["unary "+script] = describe(err)
		if err == nil {
			seen["unary "+script] = string(reply.Msg.Body)
		}
	}
	if !withStreams {
		return seen
	}
	seen.observeStreams(s, func(script string) clientStream {
		stream := client.method("FullDuplexCall").CallBidiStream(ctx)
		t.Cleanup(func() { _ = errors.Join(stream.CloseRequest(), stream.CloseResponse()) })
		require.NoError(t, stream.Send(payload(script)))
		return clientStream{send: stream.Send, receive: stream.Receive, closeSend: stream.CloseRequest, describe: describe}
	})
	return seen
}
