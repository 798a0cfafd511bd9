package api_test

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http/httptest"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/api"
)

// A browser shows the page with its style, and loads nothing from other hosts.
func TestFrontPageIsSelfContained(t *testing.T) {
	t.Parallel()
	front, err := api.NewFrontPageHandler(api.FrontPage{Title: "holon", Program: "holon", Version: `1.0.0 <script>`})
	require.NoError(t, err)
	w := httptest.NewRecorder()
	front.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/", nil))
	page := w.Body.String()
	require.Contains(t, page, "1.0.0 &lt;script&gt;")
	require.NotContains(t, page, "://")
	style := regexp.MustCompile(`(?s)<style>(.*)</style>`).FindStringSubmatch(page)
	sum := sha256.Sum256([]byte(style[1]))
	require.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'none'; style-src 'sha256-"+base64.StdEncoding.EncodeToString(sum[:])+"'")
}
