package httpapi_test

import (
	"bufio"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// TestOwnServerWithoutHTTP2 passes on the preface of HTTP/2, as an application's server does that allows only HTTP/1.1.
func TestOwnServerWithoutHTTP2(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	e := newTestAPI(t, func(*web.API) {})
	s := httpapi.NewServer(e, e.limits, slog.New(slog.NewTextHandler(&log, nil)))
	for range 2 {
		preface, err := http.ReadRequest(bufio.NewReader(strings.NewReader("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")))
		require.NoError(t, err)
		w := httptest.NewRecorder()
		s.ServeHTTP(w, preface)
		require.Equal(t, http.StatusHTTPVersionNotSupported, w.Code)
	}
	require.Equal(t, 1, strings.Count(log.String(), "h2c.NewHandler"))
}

// emptyResponseRouter is a ProxyRouter whose handler writes nothing, as many health checks do.
type emptyResponseRouter struct{}

func (emptyResponseRouter) Find(*http.Request) *httpapi.ProxyRoute {
	return &httpapi.ProxyRoute{Name: "app", Module: true, AsSent: true, Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
}

func TestEmptyResponseOfAHandlerCountsAsSuccess(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(*web.API) {})
	e.SetProxyRouter(emptyResponseRouter{})
	e.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/health", nil))
	require.Equal(t, 1, e.metricValue(t, "holon_http_requests_total", map[string]string{"method": "GET", "route": "app", "code": "200"}))
}
