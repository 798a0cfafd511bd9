package review_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/market/marketfx"
	"holon/modules/modulestest"
	"holon/modules/order"
	"holon/modules/order/orderfx"
	"holon/modules/review"
	"holon/modules/review/reviewfx"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/status"
)

func TestContract(t *testing.T) { modulestest.Golden(t, review.Contract) }

// all is a shop of holon's modules and ours.
func all() []modules.Module {
	return []modules.Module{gatewayfx.Module(), orderfx.Module(), userfx.Module(), reviewfx.Module(), marketfx.Module()}
}

// TestJourney is what buyers do, in every way that calls can travel.
func TestJourney(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, all(), func(t *testing.T, n *modulestest.Node) {
		ada, token := n.SignUp(t, "ada@example.com")
		write := func(key string) modulestest.Reply {
			return n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/reviews", Token: token,
				Header: map[string]string{"Idempotency-Key": key}, Body: map[string]any{"sku": "pen", "stars": 5}})
		}
		write("a").Problem(t, http.StatusForbidden, "not_bought")
		_, err := modulestest.Client[order.Service](n, "order", contract.Gateway).Place(modulestest.As(t, ada),
			order.PlaceRequest{Currency: "EUR", Items: []order.Item{{SKU: "pen", Quantity: 1, UnitPrice: 999}}})
		require.NoError(t, err)
		n.Settled(t)
		names := []string{"id", "user_id", "sku", "stars", "text", "created_at"}
		first := write("a").OK(t, http.StatusCreated, names...)
		require.Equal(t, first, write("a").OK(t, http.StatusCreated, names...))
		write("b").Problem(t, http.StatusConflict, "already_reviewed")

		reviews := modulestest.Client[review.Service](n, "review", contract.Gateway)
		_, err = reviews.Write(modulestest.As(t, ada), review.WriteRequest{SKU: "pen", Stars: 6})
		require.Contains(t, modulestest.Refused(t, err, status.Invalid, "").Message, "stars")
		gone := n.Do(t, modulestest.Request{Method: http.MethodDelete, Path: "/users/" + ada, Token: token})
		require.Equal(t, http.StatusNoContent, gone.Status)
		n.Settled(t)
		page, err := reviews.List(t.Context(), review.ListRequest{SKU: "pen"})
		require.NoError(t, err)
		require.Empty(t, page.Items)
	}, modulestest.Settings("user", func(s *userfx.Settings) { s.Hashes = 2 }),
		modulestest.Settings("review", func(s *reviewfx.Settings) { s.Greeting = "hello" }))
}

// TestMarket asks the application that was there before, which asks the module.
func TestMarket(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, all(), func(t *testing.T, n *modulestest.Node) {
		ada, token := n.SignUp(t, "ada@example.com")
		stars := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/market/stars/pen", Token: token})
		require.Equal(t, map[string]any{"reviews": 0.0, "for": ada}, stars.OK(t, http.StatusOK, "reviews", "for"))
		n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/market/stars/pen"}).Problem(t, http.StatusUnauthorized, "unauthenticated")
	}, modulestest.Together())
}
