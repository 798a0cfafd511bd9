package payment_test

import (
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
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

	"shop/bank"
	"shop/payment"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func shopModules() []modules.Module {
	return []modules.Module{
		gatewayfx.Module(), userfx.Module(), payment.Module(),
		orderfx.Module().Grant(order.Confirm, "payment").Grant(order.Cancel, "payment"),
	}
}

// withBank serves b, and makes it the shop's bank. An order waits for its payment for limit.
func withBank(t *testing.T, b *bank.Bank, limit time.Duration) modulestest.Option {
	t.Helper()
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	return modulestest.Settings("payment", func(s *payment.Settings) { s.Bank, s.Limit = server.URL, limit })
}

// runWithBank runs a test against the shop and the bank b, with the modules in one process and on separate nodes.
func runWithBank(t *testing.T, b *bank.Bank, test func(t *testing.T, n *modulestest.Node, token string)) {
	t.Helper()
	modulestest.Each(t, shopModules(), func(t *testing.T, n *modulestest.Node) {
		_, token := n.SignUp(t, "ada@example.com")
		test(t, n, token)
	}, withBank(t, b, time.Hour))
}

func confirmAsAdmin(t *testing.T, n *modulestest.Node, id string) error {
	t.Helper()
	_, err := modulestest.Client[order.Service](n, "order", contract.Gateway).Confirm(modulestest.As(t, "root", contract.RoleAdmin), order.ChangeRequest{ID: id})
	return err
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
	runWithBank(t, b, func(t *testing.T, n *modulestest.Node, token string) {
		cheap, expensive := placeOrder(t, n, token, 999), placeOrder(t, n, token, 1001)
		n.Advance(t, time.Hour)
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
	runWithBank(t, b, func(t *testing.T, n *modulestest.Node, token string) {
		id := placeOrder(t, n, token, 100)
		err := confirmAsAdmin(t, n, id)
		close(confirmed(id))
		require.NoError(t, err)
		n.Advance(t, time.Hour)
		require.Equal(t, bank.Payment{Amount: 100, Reserved: true, Captured: true, Charges: 1}, b.Payments()[id])
	})
}

// TestUnreliableBank makes about a third of the bank's requests fail, before or after they take effect, while the customer cancels some
// orders. Once the bank has recovered, each order's status must match its payment.
func TestUnreliableBank(t *testing.T) {
	t.Parallel()
	var recovered sync.Map // by order ID, because the test's modes share the bank
	b := &bank.Bank{InjectFault: func(_, _, id string) int {
		if _, hasRecovered := recovered.Load(id); !hasRecovered && rand.IntN(6) == 0 {
			return http.StatusBadGateway
		}
		return 0
	}}
	runWithBank(t, b, func(t *testing.T, n *modulestest.Node, token string) {
		var placed []string
		for i := range 40 {
			id := placeOrder(t, n, token, 100+i)
			placed = append(placed, id)
			if i%4 == 0 { // the cancellation races with the payment
				n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/orders/" + id + "/cancel", Token: token})
			}
		}
		n.Advance(t, time.Hour)
		for _, id := range placed {
			recovered.Store(id, true)
		}
		n.Advance(t, time.Minute) // a job that found the bank down at its last try runs again when time moves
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

// TestOverdue keeps the bank down beyond the time limit. That cancels an order, unless an admin has confirmed it.
func TestOverdue(t *testing.T) {
	t.Parallel()
	var isUp atomic.Bool
	b := &bank.Bank{InjectFault: func(phase, step, _ string) int {
		if isUp.Load() || phase == "before" && step == "reserve" { // the money is reserved, but the shop does not learn that
			return 0
		}
		return http.StatusServiceUnavailable
	}}
	n := modulestest.Start(t, modulestest.Wire, shopModules(), withBank(t, b, time.Minute))
	_, token := n.SignUp(t, "ada@example.com")
	overdue, confirmed := placeOrder(t, n, token, 100), placeOrder(t, n, token, 200)
	require.NoError(t, confirmAsAdmin(t, n, confirmed))
	n.Advance(t, 10*time.Second)
	require.Equal(t, "created", orderStatus(t, n, token, overdue))
	n.Advance(t, 51*time.Second)
	require.Equal(t, "cancelled", orderStatus(t, n, token, overdue))

	isUp.Store(true)
	n.Advance(t, time.Minute)
	require.Equal(t, bank.Payment{Amount: 100, Reserved: true, Released: true}, b.Payments()[overdue])
	require.Equal(t, bank.Payment{Amount: 200, Reserved: true, Captured: true, Charges: 1}, b.Payments()[confirmed])
}

// TestCrashes checks that orders and money agree, whichever step or undo a crash interrupts.
func TestCrashes(t *testing.T) {
	t.Parallel()
	b := &bank.Bank{MaxAmount: 1000}
	modulestest.EachCrash(t, modulestest.Wire, shopModules(), func(t *testing.T, n *modulestest.Node) {
		_, token := n.SignUp(t, "ada@example.com")
		paid, declined := placeOrder(t, n, token, 999), placeOrder(t, n, token, 1001)
		n.Advance(t, time.Minute)
		require.Equal(t, "confirmed", orderStatus(t, n, token, paid))
		require.Equal(t, bank.Payment{Amount: 999, Reserved: true, Captured: true, Charges: 1}, b.Payments()[paid])
		require.Equal(t, "cancelled", orderStatus(t, n, token, declined))
		require.Equal(t, bank.Payment{Released: true}, b.Payments()[declined])
	}, withBank(t, b, time.Hour))
}
