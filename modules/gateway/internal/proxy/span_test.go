package proxy_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/httpapi"
)

func TestClientSpanNamesTheInstance(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, echo)
	f := newFrontWith(t, func(p *proxy.Params) { p.Traced = true }, to("lean", "/lean", u), with(to("proxy", "/proxy", u), func(r *routes.Route) { r.Streams = true }))
	for _, name := range []string{"lean", "proxy"} {
		spans := tracetest.NewSpanRecorder()
		ctx, parent := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("test").Start(t.Context(), "request")
		f.api.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/"+name, nil))
		require.Len(t, spans.Ended(), 1)
		span := spans.Ended()[0]
		require.Equal(t, []any{"proxy " + name, trace.SpanKindClient, parent.SpanContext()}, []any{span.Name(), span.SpanKind(), span.Parent()})
		require.Subset(t, span.Attributes(), []attribute.KeyValue{attribute.String("server.address", "127.0.0.1"), attribute.String("holon.instance", "0"),
			attribute.Int("server.port", u.Listener.Addr().(*net.TCPAddr).Port), attribute.Int("http.response.status_code", 200)})
		require.Contains(t, u.last().Header.Get("Traceparent"), span.SpanContext().SpanID().String())
	}
}

func TestRecordNamesTheInstanceThatFailed(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	f := newFront(t, with(to("shop", "/shop", u), func(r *routes.Route) { r.Upstreams[0].Version = "v1.1" }))
	f.api.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/shop", nil))
	require.Contains(t, f.recorder.List(httpapi.Filter{})[0].Why, "the instance at "+u.Listener.Addr().String()+" (version 1.1.0) answered")
}
