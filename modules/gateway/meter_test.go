package gateway_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/order/orderfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/http/routestats"
)

// The gateway checks an API key with the user module for the first request, and has it cached for the second.
func TestWaitForAnAPIKeyCountsAsACall(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), userfx.Module(), orderfx.Module()}, func(t *testing.T, n *modulestest.Node) {
		n.SignUp(t, "ada@example.com")
		key, err := modulestest.Client[user.Service](n, "user", contract.Node).
			CreateAPIKey(t.Context(), user.CreateAPIKeyRequest{Email: "ada@example.com", Name: "shop", Scopes: []string{"*"}})
		require.NoError(t, err)
		for range 2 {
			require.Equal(t, http.StatusOK, n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/orders", Token: string(key.Text)}).Status)
		}
		var good []routestats.Sample
		for _, r := range n.API.Samples() {
			if r.Route == "/orders" {
				good = r.Good
			}
		}
		require.Len(t, good, 2)
		first := good[0].Tree
		require.Equal(t, []int{2, 2, 1}, []int{first.Count(), first.Depth(), good[1].Tree.Count()})
		check := first.Calls[0]
		require.Equal(t, []any{"user.check_api_key", "gateway", "ok", false}, []any{check.Method, check.Caller, check.Code, check.Unseen})
	})
}
