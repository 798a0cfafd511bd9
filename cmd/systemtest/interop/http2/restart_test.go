package http2_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"holon/transport/runtime/testkit/testenv"
)

// TestRestartUnderLoad restarts a gateway while clients send gRPC calls and HTTP/2 POST requests, without a retry policy. No call may
// fail, and each must reach its service once. A stream that is open at the signal must run to its end.
func TestRestartUnderLoad(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	restarts := 1
	if testenv.Proving() {
		restarts = 10
	}
	withAndWithoutTLS(t, func(t *testing.T, front tlsMode) {
		// During lb_grace, the gateway sends GOAWAY but still accepts new connections.
		for _, grace := range []string{"0s", "200ms"} {
			t.Run("lb_grace="+grace, func(t *testing.T) { restartUnderLoad(t, front, grace, restarts) })
		}
	})
}

func restartUnderLoad(t *testing.T, front tlsMode, grace string, restarts int) {
	var unary, streams, posts callCounter
	service := startGRPCService(t, cleartext,
		grpc.ChainUnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			unary.served.Add(1)
			return next(ctx, request)
		}),
		grpc.ChainStreamInterceptor(func(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			if !info.IsClientStream {
				streams.served.Add(1)
			}
			return next(service, stream)
		}))
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		posts.served.Add(1)
		_, _ = io.Copy(w, r.Body)
	}))
	t.Cleanup(web.Close)
	g := startGateway(t, front, []string{
		"{name: grpc, path: '/grpc.testing.TestService/{rest...}', grpc: true, auth: none, upstreams: [{url: 'http://" + service + "'}]}",
		"{name: web, path: /echo, auth: none, upstreams: [{url: '" + web.URL + "'}]}",
	}, "--lb-grace", grace)
	client := testpb.NewTestServiceClient(g.dialGRPC(t, "load"+testDomain))

	running, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for range 3 {
		clients.Go(func() {
			unary.callRepeatedly(running, func(ctx context.Context) error {
				_, err := client.UnaryCall(ctx, &testpb.SimpleRequest{ResponseSize: 100})
				return err
			})
		})
		clients.Go(func() {
			streams.callRepeatedly(running, func(ctx context.Context) error { return receiveThreeMessages(ctx, client) })
		})
		clients.Go(func() {
			posts.callRepeatedly(running, func(context.Context) error {
				body, err := g.send(http.MethodPost, "/echo", "", "{}")
				if err == nil && body != "{}" {
					err = fmt.Errorf("the response is %q", body)
				}
				return err
			})
		})
	}
	all := map[string]*callCounter{"unary calls": &unary, "streams": &streams, "POST requests": &posts}
	progress := func() {
		for name, l := range all {
			goal := l.succeeded.Load() + 20
			require.Eventually(t, func() bool { return l.succeeded.Load() >= goal }, waitTimeout, 5*time.Millisecond, "%s make no progress", name)
		}
	}
	for range restarts {
		progress()
		terminateDuringStream(t, g)
		require.Zero(t, g.Wait())
		g.start()
	}
	progress()
	stop()
	clients.Wait()
	for name, l := range all {
		require.Empty(t, l.failed, name)
		require.Equal(t, l.succeeded.Load(), l.served.Load(), "%s that reached the service", name)
		t.Logf("%d %s over %d restarts", l.succeeded.Load(), name, restarts)
	}
}

// callCounter counts the calls of one kind, at the client and at the service.
type callCounter struct {
	succeeded, served atomic.Int64

	mu sync.Mutex
	// failed counts the failed calls by error text.
	failed map[string]int
}

// callRepeatedly makes calls until running is cancelled. The call in progress is allowed to finish.
func (l *callCounter) callRepeatedly(running context.Context, call func(context.Context) error) {
	for running.Err() == nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(running), waitTimeout)
		err := call(ctx)
		cancel()
		if err == nil {
			l.succeeded.Add(1)
			continue
		}
		l.mu.Lock()
		if l.failed == nil {
			l.failed = make(map[string]int)
		}
		l.failed[err.Error()]++
		l.mu.Unlock()
	}
}

func receiveThreeMessages(ctx context.Context, client testpb.TestServiceClient) error {
	message := &testpb.ResponseParameters{Size: 100, IntervalUs: 2000}
	stream, err := client.StreamingOutputCall(ctx, &testpb.StreamingOutputCallRequest{ResponseParameters: []*testpb.ResponseParameters{message, message, message}})
	for received := 0; err == nil; received++ {
		if _, err = stream.Recv(); errors.Is(err, io.EOF) && received == 3 {
			return nil
		}
	}
	return err
}

// terminateDuringStream sends SIGTERM during a bidirectional call, and checks that the call continues after the GOAWAY.
func terminateDuringStream(t *testing.T, g *gateway) {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	conn := g.dialGRPC(t, "stream"+testDomain)
	stream, err := testpb.NewTestServiceClient(conn).FullDuplexCall(ctx)
	require.NoError(t, err)
	exchange := func() {
		require.NoError(t, stream.Send(&testpb.StreamingOutputCallRequest{ResponseParameters: []*testpb.ResponseParameters{{Size: 1}}}))
		_, err := stream.Recv()
		require.NoError(t, err)
	}
	exchange()
	g.Signal(syscall.SIGTERM)
	require.True(t, conn.WaitForStateChange(ctx, connectivity.Ready), "the gateway sent no GOAWAY")
	exchange()
	require.NoError(t, stream.CloseSend())
	_, err = stream.Recv()
	require.ErrorIs(t, err, io.EOF)
}
