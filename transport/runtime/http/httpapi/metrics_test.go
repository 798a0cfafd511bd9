package httpapi_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// metricValue returns a metric's value, the number of observations for a histogram.
func (e *testAPI) metricValue(t testing.TB, name string, labels map[string]string) int {
	t.Helper()
	families, err := e.metrics.Gather()
	require.NoError(t, err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			got := make(map[string]string)
			for _, pair := range m.GetLabel() {
				got[pair.GetName()] = pair.GetValue()
			}
			if f.GetName() == name && maps.Equal(got, labels) {
				return int(m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount()))
			}
		}
	}
	return 0
}

// requestCount returns how many requests of a route ended with a status.
func (e *testAPI) requestCount(t testing.TB, method, route, code string) int {
	t.Helper()
	return e.metricValue(t, "holon_http_requests_total", map[string]string{"method": method, "route": route, "code": code})
}

func TestRequestsAreCountedByRoute(t *testing.T) {
	t.Parallel()
	var e *testAPI
	e = newTestAPI(t, func(a *web.API) {
		r := public("POST", "/books/{id}")
		r.Status = 201
		web.Add(a, r, func(_ context.Context, in *struct {
			ID string `path:"id" maxLength:"3"`
		}) (*struct{}, error) {
			require.Equal(t, 1, e.metricValue(t, "holon_http_requests_in_flight", map[string]string{"method": "POST", "route": "/books/{id}"}))
			if in.ID == "no" {
				return nil, status.New(status.NotFound, "", "no")
			}
			return nil, nil
		})
	})
	for _, path := range []string{"/books/1", "/books/2", "/books/no", "/books/toolong", "/elsewhere"} {
		e.do(t, "POST", path, nil)
	}
	require.Equal(t, 1, e.requestCount(t, "none", "none", "404"), "of paths that no route takes there is one series")
	require.Equal(t, 2, e.requestCount(t, "POST", "/books/{id}", "201"))
	require.Equal(t, 1, e.requestCount(t, "POST", "/books/{id}", "404"))
	require.Equal(t, 1, e.requestCount(t, "POST", "/books/{id}", "422"))
	route := map[string]string{"method": "POST", "route": "/books/{id}"}
	require.Equal(t, 4, e.metricValue(t, "holon_http_request_duration_seconds", route))
	require.Zero(t, e.metricValue(t, "holon_http_requests_in_flight", route))
}

func TestRouteHasNoSeriesBeforeItsFirstRequest(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, public("GET", "/books/{id}"), okWith[IDParam])
		web.Add(a, public("GET", "/pens/{id}"), okWith[IDParam])
	})
	e.do(t, "GET", "/books/1", nil)
	families, err := e.metrics.Gather()
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(families), "/books/{id}")
	require.NotContains(t, fmt.Sprint(families), "/pens/{id}")
}

func TestEveryResponseIsLoggedAtDebugLevel(t *testing.T) {
	t.Parallel()
	var log logBuffer
	e := newTestAPI(t, func(a *web.API) { web.Add(a, public("GET", "/books/{id}"), okWith[IDParam]) },
		func(p *httpapi.Params) {
			p.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
	e.do(t, "GET", "/books/1", nil)
	require.Contains(t, log.String(), `msg="request answered" method=GET route=/books/{id} status=204 took=`)
	e.do(t, "GET", "/elsewhere", nil)
	require.Contains(t, log.String(), `msg="request answered" method=GET route=none status=404 took=`)
	require.NotContains(t, log.String(), "why=")
}

func TestOneAPIPerRegistry(t *testing.T) {
	t.Parallel()
	p := httpapi.Params{Limits: httpapi.DefaultLimits(), Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()}
	_, err := httpapi.New(p)
	require.NoError(t, err)
	_, err = httpapi.New(p)
	require.ErrorContains(t, err, "register http metrics")
}

// refusalCount returns how often a limit was exceeded.
func (e *testAPI) refusalCount(t testing.TB, limit string) int {
	t.Helper()
	return e.metricValue(t, "holon_http_refused_total", map[string]string{"limit": limit})
}
