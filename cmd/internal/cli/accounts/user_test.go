package accounts

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/modules/order"
	"holon/modules/runtime/kernel"
	"holon/modules/user"
)

func TestAccountHasOrderTotalsOnlyWithTheShop(t *testing.T) {
	t.Parallel()
	encode := func(all ...kernel.Module) string {
		ada := user.User{ID: "ada", OrderTotals: map[string]int64{}}
		text, err := json.Marshal(accountJSON(program.Program{Modules: all}, ada, user.FactorList{}))
		require.NoError(t, err)
		return string(text)
	}
	require.Contains(t, encode(kernel.Module{Contract: order.Contract}), `"order_count":0,"order_totals":{}`)
	require.Contains(t, encode(), `"id":"ada"`)
	require.NotContains(t, encode(), "order")
}
