package page_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"shop/modules/page"
)

// TestRoutes runs with all modules on one node, and with a node for each. List the modules that this module calls too.
func TestRoutes(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), page.Module()}, func(t *testing.T, n *modulestest.Node) {
		added := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/pages/", Body: `{"name":"first"}`})
		require.JSONEq(t, `{"id":1,"name":"first","noticed":false}`, string(added.Body))
		n.AwaitEvents(t)
		found := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/pages/1"})
		require.JSONEq(t, `{"id":1,"name":"first","noticed":true}`, string(found.Body))
		n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/pages/2"}).Problem(t, http.StatusNotFound, "not_found")
	})
}

// TestPortable fails if a column would not work on both SQLite and PostgreSQL. Pass the modules that this module calls after it.
func TestPortable(t *testing.T) { modulestest.Portable(t, page.Module()) }
