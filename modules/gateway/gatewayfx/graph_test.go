package gatewayfx_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// A handler's prefix must not cover another module's routes. The prefix / is exempt.
func TestPrefixes(t *testing.T) {
	t.Parallel()
	gateway := gatewayfx.Module()
	for prefix, says := range map[string]string{
		"/users/": "module market: its Prefix /users/ covers GET /users of module user", "/docs/": "of module gateway", "/": "", "/market/": "",
	} {
		market := modules.New(contract.Contract{Module: "market", Major: 1}, modules.About("sells"), modules.Handler(modules.HTTP{Prefix: prefix, Handler: http.NewServeMux}))
		placement := kernel.Placement{All: kernel.OpenAll(gateway, userfx.Module(), market), Placed: []string{"gateway"},
			Settings: map[string]any{"gateway": kernel.Open(gateway).Settings()}, Delivery: model.DefaultSettings()}
		var api *httpapi.API
		err := placement.Wire(slog.New(slog.DiscardHandler), wiring.Populate(&api), wiring.ExportValues(modules.Node{Name: "test", Dir: t.TempDir()}),
			wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() }))
		if says == "" {
			require.NoError(t, err, prefix)
			continue
		}
		require.ErrorContains(t, err, says)
	}
}

// A request that fails, because its module runs on no node, appears in the recorder and in the traces.
func TestFailedRequestIsRecordedAndTraced(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewInMemoryExporter()
	provider := sdk.NewTracerProvider(sdk.WithSyncer(spans))
	t.Cleanup(func() { _ = provider.Shutdown(context.WithoutCancel(t.Context())) })
	gateway := gatewayfx.Module()
	placement := kernel.Placement{All: kernel.OpenAll(gateway, userfx.Module()), Placed: []string{"gateway"},
		Settings: map[string]any{"gateway": kernel.Open(gateway).Settings()}, Delivery: model.DefaultSettings()}
	var api *httpapi.API
	var recorder *httpapi.Recorder
	var limits httpapi.Limits
	err := placement.Wire(slog.New(slog.DiscardHandler), wiring.Populate(&api, &recorder, &limits),
		wiring.Export(func() trace.TracerProvider { return provider }),
		wiring.ExportValues(modules.Node{Name: "test", Dir: t.TempDir()}),
		wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() }))
	require.NoError(t, err)
	require.Equal(t, httpapi.DefaultLimits(), limits, "the defaults of the settings are those of the edge")

	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/sessions", strings.NewReader(`{"email":"ada@example.com","password":"x"}`))
	r.Header.Set("Content-Type", "application/json")
	api.ServeHTTP(httptest.NewRecorder(), r)
	kept := recorder.List(httpapi.Filter{})
	require.Len(t, kept, 1)
	require.Equal(t, []any{"/sessions", 503, "module_unavailable"}, []any{kept[0].Route, kept[0].Status, kept[0].Code})
	require.Len(t, kept[0].Calls, 1)
	require.Equal(t, []string{"module_unavailable", "local"}, []string{kept[0].Calls[0].Code, kept[0].Calls[0].Place})
	require.Len(t, spans.GetSpans(), 1, "nobody was called")
	require.Equal(t, "POST /sessions", spans.GetSpans()[0].Name)
	require.Equal(t, kept[0].TraceID, spans.GetSpans()[0].SpanContext.TraceID().String())
}

func TestInvalidOptions(t *testing.T) {
	t.Parallel()
	for says, o := range map[string]gatewayfx.Options{
		"must be a constructor such as": {Authenticator: http.NewServeMux},
		"returned nil":                  {Authenticator: func() web.Authenticator { return nil }},
		`has "profile" in its Needs`:    {Needs: []string{"profile"}},
		"is nil: leave it out":          {Middleware: []func(http.Handler) http.Handler{nil}},
	} {
		gateway := gatewayfx.With(o)
		err := kernel.Placement{All: kernel.OpenAll(gateway, userfx.Module()), Placed: []string{"gateway"},
			Settings: map[string]any{"gateway": kernel.Open(gateway).Settings()}, Delivery: model.DefaultSettings(),
		}.Wire(slog.New(slog.DiscardHandler), wiring.Invoke(func(*httpapi.API) {}),
			wiring.ExportValues(modules.Node{Name: "test", Dir: t.TempDir()}),
			wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() }))
		require.ErrorContains(t, err, says)
	}
}
