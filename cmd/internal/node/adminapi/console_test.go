package adminapi

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/console"
)

// The page takes the first word of its commands from its title.
func TestConsoleNamesItsProgram(t *testing.T) {
	t.Parallel()
	w := httptest.NewRecorder()
	consoleFiles(console.Files(), "shop").ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, admin.ConsolePath, nil))
	require.Contains(t, w.Body.String(), "<title>shop</title>")
	require.NotContains(t, w.Body.String(), "holon")
}
