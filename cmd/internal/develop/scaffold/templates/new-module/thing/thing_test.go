package thing_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/develop/scaffold/templates/new-module/thing"
	"holon/cmd/internal/develop/scaffold/templates/new-module/thing/thingfx"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
)

// TestThings tests the routes and events in each mode: with all modules on one node, and split over several nodes.
func TestThings(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), thingfx.Module()}, func(t *testing.T, n *modulestest.Node) {
		require.JSONEq(t, `{"items":[]}`, string(n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/things"}).Body))
		made := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/things", Body: `{"name":"first"}`}).
			OK(t, http.StatusCreated, "id", "name", "noticed", "reminded", "created_at", "version")
		require.Equal(t, "first", made["name"])

		n.AwaitEvents(t) // wait until every event is handled
		list := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/things"}).OK(t, http.StatusOK, "items")
		made["noticed"] = true
		require.Equal(t, []any{made}, list["items"])

		n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/things", Body: `{"name":" "}`}).
			Problem(t, http.StatusUnprocessableEntity, "invalid")
	})
}

// TestGenerated fails when the contract has changed since the last go generate.
func TestGenerated(t *testing.T) { modulestest.Generated(t) }

// TestPortable fails if a column would not work on both SQLite and PostgreSQL, or in the command db copy.
func TestPortable(t *testing.T) { modulestest.Portable(t, thingfx.Module()) }

// TestReminder checks the handler of IsDue. It moves the timer, so that it need not wait a day for the event.
func TestReminder(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.Modes()[0], []modules.Module{gatewayfx.Module(), thingfx.Module()})
	n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/things", Body: `{"name":"first"}`})
	n.AwaitEvents(t)
	require.NoError(t, n.Events().MoveTimer(t.Context(), thing.IsDue.Name, "1", time.Now()))
	require.Eventually(t, func() bool {
		list := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/things"})
		return strings.Contains(string(list.Body), `"reminded":true`)
	}, 10*time.Second, time.Millisecond)
}
