package adapter

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// The fixture is the header as a gateway has sent it, for a request with a verified client certificate.
func TestOriginalFormat(t *testing.T) {
	t.Parallel()
	fixture, err := os.ReadFile("testdata/original.txt")
	require.NoError(t, err)
	hop := httptest.NewRequest(http.MethodGet, "/", nil)
	hop.Header.Set(headerOriginal, strings.TrimSpace(string(fixture)))
	ctx, err := receiveOriginal(hop)
	require.NoError(t, err)
	sent := originalOf(hop.WithContext(ctx))
	r := sent.restore(ctx, hop)
	require.Equal(t, []any{true, 2, "/a%2Fb?q", "/a/b", http.Header{"Name": {"caf\xe9"}}, uint16(tls.VersionTLS13), "ada"},
		[]any{sent.IsCall, r.ProtoMajor, r.RequestURI, r.URL.Path, r.Header, r.TLS.Version, r.TLS.PeerCertificates[0].Subject.CommonName})
	require.Equal(t, [][]*x509.Certificate{r.TLS.PeerCertificates}, r.TLS.VerifiedChains)

	hop.Header.Set(headerOriginal, string(fixture[:40]))
	_, err = receiveOriginal(hop)
	require.ErrorContains(t, err, "cannot be read")
}

// The fixture is the header of a gRPC call. It lacks the fields that have their zero values.
func TestOriginalFormatOfACall(t *testing.T) {
	t.Parallel()
	fixture, err := os.ReadFile("testdata/original_call.txt")
	require.NoError(t, err)
	hop := httptest.NewRequest(http.MethodPost, "/", nil)
	hop.Proto = "HTTP/2.0"
	SendOriginal(KeepOriginal(hop, nil, false, true))
	require.Equal(t, strings.TrimSpace(string(fixture)), hop.Header.Get(headerOriginal))
	ctx, err := receiveOriginal(hop)
	require.NoError(t, err)
	require.Equal(t, &original{Proto: "HTTP/2.0", IsCall: true}, originalOf(hop.WithContext(ctx)))
}

// The variables that turn on an application's tracing turn on the node's too.
func TestOwnSamplerDecidesOnATracingNode(t *testing.T) {
	const traceID = "0af7651916cd43dd8448eb211c80319c"
	a := New(Params{Log: slog.New(slog.DiscardHandler), Tracer: sdk.NewTracerProvider()})
	var parent trace.SpanContext
	require.NoError(t, a.Register("app", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { parent = trace.SpanContextFromContext(r.Context()) }), ""))
	a.Serve("app")
	for _, global := range []trace.TracerProvider{sdk.NewTracerProvider(), noop.NewTracerProvider()} {
		otel.SetTracerProvider(global)
		r := KeepOriginal(httptest.NewRequest(http.MethodGet, "/", nil), http.Header{}, true, false)
		r.Header.Set("Traceparent", "00-"+traceID+"-b7ad6b7169203331-01")
		require.True(t, a.ServeLocal(httptest.NewRecorder(), r, "app"))
		require.Equal(t, traceID, parent.TraceID().String())
		require.Equal(t, global == noop.NewTracerProvider(), parent.IsValid(), "only an application without a tracer gets a parent")
	}
}
