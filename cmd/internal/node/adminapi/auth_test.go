package adminapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/datadir"
)

func TestIsLoopbackHost(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]bool{
		"127.0.0.1:7948": true, "127.0.0.1": true, "localhost:7948": true, "LOCALHOST": true, "[::1]:7948": true, "[::1]": true,
		"127.1.2.3:1": true, "": false, "evil.com": false, "evil.com:7948": false, "127.0.0.1.evil.com": false,
		"localhost.evil.com": false, "10.0.0.1:7948": false, "0.0.0.0": false, "[::]:7948": false,
	} {
		require.Equal(t, want, isLoopbackHost(host), host)
	}
}

func TestCommandBodyIsNeverCut(t *testing.T) {
	t.Parallel()
	auth := NewAuth(&datadir.NodeDir{Token: "secret"}, "shop", "data", slog.New(slog.DiscardHandler))
	handler := auth.commandHandler("count", func(_ context.Context, body []byte) (any, error) { return len(body), nil })
	send := func(size int) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(strings.Repeat("x", size)))
		r.Header.Set("Authorization", "Bearer secret")
		w := httptest.NewRecorder()
		handler(w, r)
		return w
	}
	require.JSONEq(t, strconv.Itoa(maxBodyBytes), send(maxBodyBytes).Body.String())
	refused := send(maxBodyBytes + 1)
	require.Equal(t, http.StatusRequestEntityTooLarge, refused.Code)
	require.Contains(t, refused.Body.String(), "at most 64 KiB")
}
