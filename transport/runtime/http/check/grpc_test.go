package check

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
)

func TestProbesOfGRPC(t *testing.T) {
	states := health.NewServer()
	states.SetServingStatus("shop.Carts", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	serve := func(healthy bool, options ...grpc.ServerOption) string {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		s := grpc.NewServer(options...)
		if healthy {
			grpc_health_v1.RegisterHealthServer(s, states)
		}
		var serving sync.WaitGroup
		serving.Go(func() { _ = s.Serve(ln) })
		t.Cleanup(func() { s.Stop(); serving.Wait() })
		return ln.Addr().String()
	}
	web := httptest.NewTLSServer(http.NotFoundHandler())
	defer web.Close()
	roots := x509.NewCertPool()
	roots.AddCert(web.Certificate())
	plain := serve(true)
	secure := serve(true, grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: web.TLS.Certificates, MinVersion: tls.VersionTLS12})))

	p := newProber(nil, roots)
	require.Empty(t, probeResult(t, p, Target{Address: plain, GRPC: true}))
	require.Empty(t, probeResult(t, p, Target{Address: secure, GRPC: true, TLS: true}))
	require.Equal(t, "its gRPC health is NOT_SERVING", probeResult(t, p, Target{Address: plain, GRPC: true, GRPCService: "shop.Carts"}))
	require.Contains(t, probeResult(t, p, Target{Address: plain, GRPC: true, GRPCService: "other"}), `does not know the service "other"`)
	require.Contains(t, probeResult(t, p, Target{Address: serve(false), GRPC: true}), "does not implement grpc.health.v1.Health")
	require.Contains(t, probeResult(t, p, Target{Address: secure, GRPC: true}), "no HTTP/2 response")
	require.Contains(t, probeResult(t, p, Target{Address: plain, HTTP: "/health"}), "needs a grpc check")
	require.NotEmpty(t, probeResult(t, p, Target{Address: web.Listener.Addr().String(), GRPC: true, TLS: true}))
	guarded := newProber(func(string, string, syscall.RawConn) error { return errors.New("not there") }, nil)
	require.Equal(t, "not there", probeResult(t, guarded, Target{Address: plain, GRPC: true}))
}

func TestCheckIsSentAsWritten(t *testing.T) {
	for target, want := range map[Target]string{
		{Address: "mq:80", HTTP: "/api/aliveness-test/%2F"}:  "mq /api/aliveness-test/%2F",
		{Address: "[::1]:443", TLS: true, HTTP: "/a{1}%2Fb"}: "[::1] /a{1}%2Fb",
		{Address: "mq:443", HTTP: "/a%20b?c=%2F"}:            "mq:443 /a%20b?c=%2F",
	} {
		req, err := target.newRequest(t.Context(), http.MethodGet, target.HTTP, nil)
		require.NoError(t, err)
		require.Equal(t, want, req.Host+" "+req.URL.RequestURI())
		require.Equal(t, target.Address, req.URL.Host)
	}
}
