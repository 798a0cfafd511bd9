package api_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/order"
	"holon/modules/order/orderfx"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/status"
)

// TestGrantedModule confirms an order from a module to which the program has granted that method. The grant also applies while the
// module serves a user who may not confirm orders.
func TestGrantedModule(t *testing.T) {
	t.Parallel()
	payment := modules.New(contract.Contract{Module: "payment", Major: 1}, modules.Handler(modules.HTTP{Prefix: "/pay/", Handler: http.NotFoundHandler}))
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), orderfx.Module().Grant(order.Confirm, "payment"), payment, userfx.Module()},
		func(t *testing.T, n *modulestest.Node) {
			id, token := n.SignUp(t, "ada@example.com")
			service := modulestest.Client[order.Service](n, "order", "payment")
			o := place(t, n, token)["id"].(string)
			done, err := service.Confirm(modulestest.As(t, id), order.ChangeRequest{ID: o})
			require.NoError(t, err)
			require.Equal(t, order.Confirmed, done.Order.Status)
			done, err = service.Confirm(t.Context(), order.ChangeRequest{ID: place(t, n, token)["id"].(string)})
			require.NoError(t, err)
			require.Equal(t, order.Confirmed, done.Order.Status)
			_, err = service.Cancel(t.Context(), order.ChangeRequest{ID: o})
			modulestest.Refused(t, err, status.PermissionDenied, "caller_not_allowed")
		})
}
