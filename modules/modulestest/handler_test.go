package modulestest_test

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
	"holon/transport/contract"
)

// marketModules returns a program with a plain module that responds with the user's ID. If the module is unavailable, a request waits
// for half of its Timeout.
func marketModules() []modules.Module {
	return []modules.Module{gatewayfx.Module(), userfx.Module(), modules.FromHTTP(modules.HTTP{
		Name: "market", About: "Sells things.", Version: "1.0.0", Prefix: "/market/", Timeout: 2 * time.Second,
		Handler: func() http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.WriteString(w, "for "+contract.PrincipalOf(r.Context()).Subject)
			})
		},
	})}
}

func TestPlainModuleRespondsUntilItIsWithdrawn(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, marketModules(), func(t *testing.T, n *modulestest.Node) {
		id, token := n.SignUp(t, "ada@example.com")
		items := modulestest.Request{Method: http.MethodGet, Path: "/market/items", Token: token}
		require.Equal(t, "for "+id, string(n.DoWithin(t, modulestest.Budget{Calls: 1, Modules: []string{"market"}}, items).Body))
		n.Withdraw("market")
		n.Do(t, items).Problem(t, http.StatusServiceUnavailable, "service_unavailable")
		n.Serve("market")
		require.Equal(t, http.StatusOK, n.Do(t, items).Status)
	})
}
