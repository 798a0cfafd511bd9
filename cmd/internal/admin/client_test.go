package admin

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
)

// TestClientSendsOnlyUTF8 checks that a command's text reaches the node as it was typed, or not at all.
func TestClientSendsOnlyUTF8(t *testing.T) {
	t.Parallel()
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }))
	defer echo.Close()
	client := Client{AdminAddr: echo.Listener.Addr().String()}

	for _, text := range []string{"Jörg", `\ufffd`, "\ufffd"} {
		var received string
		require.NoError(t, client.Post(t.Context(), "/", text, &received))
		require.Equal(t, text, received)
	}

	const latin1 = "J\xf6rg"
	for _, in := range []any{latin1, []string{latin1}, map[string]int{latin1: 1}, json.RawMessage(`"` + latin1 + `"`)} {
		var refusal *exit.Error
		require.ErrorAs(t, client.Post(t.Context(), "/", in, new(any)), &refusal, "%#v", in)
		require.Equal(t, exit.Usage, refusal.Code)
	}
}
