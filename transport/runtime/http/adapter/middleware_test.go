package adapter_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/adapter"
)

func TestHealthChecksSkipMiddleware(t *testing.T) {
	t.Parallel()
	refuse := func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) })
	}
	a := adapter.New(adapter.Params{Log: slog.New(slog.DiscardHandler)})
	handler := adapter.Wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), "", false, refuse)
	require.NoError(t, a.Register("shop", handler, "/up"))
	a.Serve("shop")
	a.StartChecks(nil)
	defer a.StopChecks()
	require.Empty(t, a.Faults())

	w := httptest.NewRecorder()
	require.True(t, a.ServeLocal(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/up", nil), "shop"))
	require.Equal(t, http.StatusTooManyRequests, w.Code, "a client's request for the same path")
}
