package thing_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/develop/scaffold/templates/new-module/basic/thing/thingfx"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
)

// TestRoutes runs with all modules on one node, and with a node for each. List the modules that this module calls too.
func TestRoutes(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), thingfx.Module()}, func(t *testing.T, n *modulestest.Node) {
		reply := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/things/first"})
		require.JSONEq(t, `{"name":"FIRST"}`, string(reply.Body))
	})
}

// TestGenerated fails when the contract has changed since the last go generate.
func TestGenerated(t *testing.T) { modulestest.Generated(t) }
