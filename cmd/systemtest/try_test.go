package systemtest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/modules/modulestest/testenv"
)

// TestTry sends requests through the node's own public port, and shows where their time went.
func TestTry(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	ada := &person{t: t, url: node.URL}
	ada.register("ada@example.com")
	operator := &person{t: t, url: "http://" + node.Admin}
	operator.ask(401, "POST", "/try", `{"method":"GET","path":"/health"}`)
	token, err := os.ReadFile(filepath.Join(dir, admin.NodesDir, "n1", admin.TokenFile))
	require.NoError(t, err)
	operator.token = string(token)
	try := func(r admin.TryRequest) (out admin.TryReply) {
		t.Helper()
		order, err := json.Marshal(r)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(operator.ask(200, "POST", "/try", string(order)).raw, &out))
		return out
	}

	placed := try(admin.TryRequest{Method: "POST", Path: "/orders", Body: oneBook,
		Headers: map[string]string{"Authorization": "Bearer " + ada.token, "Content-Type": "application/json"}})
	require.Equal(t, 201, placed.Status, placed.Body)
	require.Contains(t, placed.Body, "book-1")
	require.NotEmpty(t, placed.Headers.Get("Location"))
	require.Equal(t, "/orders", placed.Request.Route)
	require.Contains(t, placed.Request.Calls[len(placed.Request.Calls)-1].Method, "order.")
	require.Equal(t, 401, try(admin.TryRequest{Method: "GET", Path: "/orders?limit=7"}).Request.Status, "it is nobody's")
	long := try(admin.TryRequest{Method: "GET", Path: "/openapi.json"})
	require.NotEmpty(t, long.Body)
	require.LessOrEqual(t, len(long.Body), 256<<10)

	for _, path := range []string{"orders", "http://example.com/", ""} {
		order, err := json.Marshal(admin.TryRequest{Method: "GET", Path: path})
		require.NoError(t, err)
		operator.ask(422, "POST", "/try", string(order))
	}
	node.AwaitOutput(`order="POST /orders"`)
	node.RequireNoOutput(ada.token, "limit=7")
}
