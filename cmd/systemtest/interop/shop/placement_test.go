package shop

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"

	"shop/bank"
)

// bankLimit is the highest amount that the test bank accepts for an order.
const bankLimit = 900

// scenarioResult is the outcome of runScenario: the final orders, the event counts, and the bank's payments.
type scenarioResult struct {
	orders   []string
	events   map[string]int
	payments []bank.Payment
}

// TestPlacements checks that paid, refused and cancelled orders have the same outcome on one node and on several.
func TestPlacements(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var mu sync.Mutex
	results := make(map[string]scenarioResult)
	t.Run("all", func(t *testing.T) {
		for _, groups := range placements() {
			t.Run(placementName(groups), func(t *testing.T) {
				t.Parallel()
				s := runScenario(t, groups)
				mu.Lock()
				defer mu.Unlock()
				results[placementName(groups)] = s
			})
		}
	})
	want := results["gateway+order+payment+registry+user"]
	require.Len(t, want.orders, 4)
	for name, s := range results {
		require.Equal(t, want, s, name)
	}
}

// runScenario places four orders: one is paid, one refused, one cancelled, and one paid after the bank's responses time out.
func runScenario(t *testing.T, groups [][]string) (s scenarioResult) {
	m := &bankDelays{}
	b := &bank.Bank{MaxAmount: bankLimit, InjectFault: m.onBankRequest}
	server := httptest.NewServer(b)
	defer server.Close()
	shop := startShop(t, server.URL, groups)
	buyer := signUp(t, shop.url)

	var ids []string
	for i, change := range []struct {
		price int
		state string
		// begin runs before the order is placed, and end after it.
		begin func()
		end   func(id string)
	}{
		{price: bankLimit, state: "confirmed"},
		{price: bankLimit + 1, state: "cancelled"},
		{price: 200, state: "cancelled", begin: m.blockReservations, end: func(id string) {
			require.Equal(t, http.StatusOK, buyer.request("POST", "/orders/"+id+"/cancel", "", nil, nil))
			require.Eventually(t, func() bool { return b.Payments()[id].Released }, retryTimeout, 5*time.Millisecond)
			m.unblockReservations()
		}},
		{price: 300, state: "confirmed", begin: m.holdResponsesUntilRetry},
	} {
		if change.begin != nil {
			change.begin()
		}
		id := buyer.placeOrder(fmt.Sprint(i), change.price).ID
		if change.end != nil {
			change.end(id)
		}
		shop.awaitAllEffects()
		var o map[string]any
		require.Equal(t, http.StatusOK, buyer.request("GET", "/orders/"+id, "", nil, &o))
		require.Equal(t, change.state, o["status"])
		text, err := json.Marshal(o)
		require.NoError(t, err)
		s.orders = append(s.orders, idsAndTimes.ReplaceAllString(string(text), "…"))
		ids = append(ids, id)
	}
	for _, id := range ids {
		s.payments = append(s.payments, b.Payments()[id])
	}
	require.Len(t, b.Payments(), len(ids), "the bank knows of nothing else")
	require.Equal(t, []int{1, 0, 0, 1}, []int{s.payments[0].Charges, s.payments[1].Charges, s.payments[2].Charges, s.payments[3].Charges})
	s.events = shop.countEvents()
	delete(s.events, "payment.pay payment.pay delivered") // how often a run is woken depends on timing
	shop.stop()
	return s
}

// idsAndTimes matches the values that differ between runs.
var idsAndTimes = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d{4}-\d\d-\d\dT[0-9:.]+Z`)

// bankDelays makes the bank delay its responses.
type bankDelays struct {
	mu sync.Mutex
	// reservationsBlocked, if not nil, delays all reservations until it is closed.
	reservationsBlocked chan struct{}
	// holdUntilRetry delays each response until the same request arrives again. heldRequests has a channel for each request, which the
	// retry closes.
	holdUntilRetry bool
	heldRequests   map[string]chan struct{}
}

func (m *bankDelays) blockReservations() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reservationsBlocked = make(chan struct{})
}

func (m *bankDelays) unblockReservations() {
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.reservationsBlocked)
	m.reservationsBlocked = nil
}

func (m *bankDelays) holdResponsesUntilRetry() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.holdUntilRetry, m.heldRequests = true, make(map[string]chan struct{})
}

// onBankRequest is the hook that the bank calls before and after each request.
func (m *bankDelays) onBankRequest(when, what, order string) int {
	if wait := m.waitChannel(when, what, order); wait != nil {
		<-wait
	}
	return 0
}

// waitChannel returns the channel that a request must wait for, or nil if it need not wait.
func (m *bankDelays) waitChannel(when, what, order string) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if when == "before" && what == "reserve" && m.reservationsBlocked != nil {
		return m.reservationsBlocked
	}
	if when == "before" || !m.holdUntilRetry {
		return nil
	}
	again := m.heldRequests[what+order]
	if again == nil {
		again = make(chan struct{})
		m.heldRequests[what+order] = again
		return again
	}
	select {
	case <-again: // an earlier retry has closed it
	default:
		close(again)
	}
	return nil
}
