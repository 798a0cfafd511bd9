package plain_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/develop/scaffold/templates/new-module/plain"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
)

// TestPlains starts the module and a gateway with a temporary database, and tests the routes and events.
func TestPlains(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.Modes()[0], []modules.Module{gatewayfx.Module(), plain.Module()})
	made := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/plains/", Body: `{"name":"first"}`})
	require.Equal(t, http.StatusCreated, made.Status, "%s", made.Body)
	n.AwaitEvents(t) // wait until every event is handled
	list := func() string {
		return string(n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/plains/"}).Body)
	}
	require.Regexp(t, `^\[\{"id":"[0-9a-f-]{36}","name":"first","noticed":true,"reminded":false\}\]`, list())

	var first plain.Plain
	require.NoError(t, json.Unmarshal(made.Body, &first))
	require.NoError(t, n.Events().MoveTimer(t.Context(), plain.IsDue.Name, first.ID, time.Now())) // as if a day had passed
	require.Eventually(t, func() bool { return strings.Contains(list(), `"reminded":true`) }, 10*time.Second, time.Millisecond)
}

// TestPortable fails if a column would not work on both SQLite and PostgreSQL, or in the command db copy.
func TestPortable(t *testing.T) {
	t.Parallel()
	modulestest.Portable(t, plain.Module())
}
