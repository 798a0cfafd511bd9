package web_test

import (
	"bufio"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/web"
)

// TestOwnServerWithoutHTTP2 passes on the preface of HTTP/2, as an application's server does that allows only HTTP/1.1.
func TestOwnServerWithoutHTTP2(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	e := newTestAPI(t, func(*web.API) {})
	s := web.NewServer(e, e.limits, slog.New(slog.NewTextHandler(&log, nil)))
	for range 2 {
		preface, err := http.ReadRequest(bufio.NewReader(strings.NewReader("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")))
		require.NoError(t, err)
		w := httptest.NewRecorder()
		s.ServeHTTP(w, preface)
		require.Equal(t, http.StatusHTTPVersionNotSupported, w.Code)
	}
	require.Equal(t, 1, strings.Count(log.String(), "h2c.NewHandler"))
}
