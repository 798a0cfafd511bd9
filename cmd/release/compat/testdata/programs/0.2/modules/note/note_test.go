package note_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"shop/modules/note"
)

// TestNotes runs the module beside a gateway, on a database of its own.
func TestNotes(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.Modes()[0], []modules.Module{gatewayfx.Module(), note.Module()})
	made := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/notes/", Body: `{"name":"first"}`})
	require.Equal(t, http.StatusCreated, made.Status, "%s", made.Body)
	n.Settled(t) // every event is handled
	list := func() string {
		return string(n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/notes/"}).Body)
	}
	require.Regexp(t, `^\[\{"id":"[0-9a-f-]{36}","name":"first","noticed":true,"reminded":false\}\]`, list())

	var first note.Note
	require.NoError(t, json.Unmarshal(made.Body, &first))
	require.NoError(t, n.Events().MoveTimer(t.Context(), note.IsDue.Name, first.ID, time.Now())) // as if a day had passed
	require.Eventually(t, func() bool { return strings.Contains(list(), `"reminded":true`) }, 10*time.Second, time.Millisecond)
}
