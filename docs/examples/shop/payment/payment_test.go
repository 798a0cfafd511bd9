package payment_test

import (
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/order"
	"holon/modules/order/orderfx"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"

	"shop/bank"
	"shop/payment"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// runWithBank runs a test against the shop and the bank b, with the modules in one process and on separate nodes.
func runWithBank(t *testing.T, b *bank.Bank, limit time.Duration, test func(t *testing.T, n *modulestest.Node, token string)) {
	t.Helper()
	retry := []time.Duration{time.Millisecond}
	for len(retry) < 40 { // enough retries that no event runs out of them
		retry = append(retry, min(2*retry[len(retry)-1], 100*time.Millisecond))
	}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	modulestest.Each(t, []modules.Module{
		gatewayfx.Module(), userfx.Module(), payment.Module(),
		orderfx.Module().Grant(order.Confirm, "payment").Grant(order.Cancel, "payment"),
	}, func(t *testing.T, n *modulestest.Node) {
		_, token := n.SignUp(t, "ada@example.com")
		test(t, n, token)
	}, modulestest.Settings("payment", func(s *payment.Settings) { s.Bank, s.Limit = server.URL, limit }),
		modulestest.Delivery(func(s *events.Settings) { s.Retry = retry }))
}

func placeOrder(t *testing.T, n *modulestest.Node, token string, price int) (id string) {
	t.Helper()
	body, err := json.Marshal(map[string]any{"currency": "EUR", "items": []any{map[string]any{"sku": "book", "quantity": 1, "unit_price": price}}})
	require.NoError(t, err)
	r := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/orders", Token: token, Body: string(body)})
	require.Equal(t, http.StatusCreated, r.Status, "%s", r.Body)
	var o struct{ ID string }
	require.NoError(t, json.Unmarshal(r.Body, &o))
	return o.ID
}

func orderStatus(t *testing.T, n *modulestest.Node, token, id string) string {
	t.Helper()
	r := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/orders/" + id, Token: token})
	var o struct{ Status string }
	require.NoError(t, json.Unmarshal(r.Body, &o))
	return o.Status
}

func TestPaid(t *testing.T) {
	t.Parallel()
	b := &bank.Bank{MaxAmount: 1000}
	runWithBank(t, b, time.Hour, func(t *testing.T, n *modulestest.Node, token string) {
		cheap, expensive := placeOrder(t, n, token, 999), placeOrder(t, n, token, 1001)
		n.AwaitEvents(t)
		require.Equal(t, "confirmed", orderStatus(t, n, token, cheap))
		require.Equal(t, bank.Payment{Amount: 999, Reserved: true, Captured: true, Charges: 1}, b.Payments()[cheap])
		require.Equal(t, "cancelled", orderStatus(t, n, token, expensive))
		require.Zero(t, b.Payments()[expensive].Charges)
	})
}

// TestConfirmedByAdmin checks that the customer is charged once if an admin confirms the order during its payment.
func TestConfirmedByAdmin(t *testing.T) {
	t.Parallel()
	var orders sync.Map
	confirmed := func(id string) chan struct{} {
		c, _ := orders.LoadOrStore(id, make(chan struct{}))
		return c.(chan struct{})
	}
	b := &bank.Bank{InjectFault: func(phase, step, id string) int {
		if phase == "after" && step == "reserve" {
			<-confirmed(id)
		}
		return 0
	}}
	runWithBank(t, b, time.Hour, func(t *testing.T, n *modulestest.Node, token string) {
		id := placeOrder(t, n, token, 100)
		_, err := modulestest.Client[order.Service](n, "order", contract.Gateway).Confirm(modulestest.As(t, "root", contract.RoleAdmin), order.ChangeRequest{ID: id})
		close(confirmed(id))
		require.NoError(t, err)
		n.AwaitEvents(t)
		require.Equal(t, bank.Payment{Amount: 100, Reserved: true, Captured: true, Charges: 1}, b.Payments()[id])
	})
}

// TestUnreliableBank makes about a third of the bank's requests fail, before or after they take effect, while the customer cancels some
// orders. In the end, each order's status must match its payment.
func TestUnreliableBank(t *testing.T) {
	t.Parallel()
	b := &bank.Bank{InjectFault: func(string, string, string) int {
		if rand.IntN(6) == 0 {
			return http.StatusBadGateway
		}
		return 0
	}}
	runWithBank(t, b, time.Hour, func(t *testing.T, n *modulestest.Node, token string) {
		var placed []string
		for i := range 40 {
			id := placeOrder(t, n, token, 100+i)
			placed = append(placed, id)
			if i%4 == 0 { // the cancellation races with the payment
				n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/orders/" + id + "/cancel", Token: token})
			}
		}
		n.AwaitEvents(t)
		for _, id := range placed {
			p := b.Payments()[id]
			switch state := orderStatus(t, n, token, id); state {
			case "confirmed":
				require.Equal(t, 1, p.Charges)
				require.False(t, p.Released)
			case "cancelled":
				require.True(t, p.Released, "%+v", p)
				require.Zero(t, p.Charges)
			default:
				require.Fail(t, "the order is neither confirmed nor cancelled", "%s is %s, its payment %+v", id, state, p)
			}
		}
	})
}

// TestOverdue checks that an order is cancelled if the bank stays unavailable beyond the time limit.
func TestOverdue(t *testing.T) {
	t.Parallel()
	b := &bank.Bank{InjectFault: func(_, step, _ string) int {
		if step == "reserve" {
			return http.StatusServiceUnavailable
		}
		return 0
	}}
	runWithBank(t, b, 50*time.Millisecond, func(t *testing.T, n *modulestest.Node, token string) {
		id := placeOrder(t, n, token, 100)
		require.Eventually(t, func() bool { return orderStatus(t, n, token, id) == "cancelled" }, 20*time.Second, 10*time.Millisecond)
	})
}
