package shop

import (
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"

	"shop/bank"
)

// paymentSteps lists the points at which the test interrupts a payment: before and after each request to the bank, and during the call
// that confirms or cancels the order.
var paymentSteps = []string{
	"before reserve", "after reserve", "confirm or cancel", "before capture", "after capture", "before release", "after release",
}

// TestKilledWhilePaying kills a node at each step of a payment, in several placements. Afterwards, each confirmed order must be
// charged once, no cancelled order may be charged, and every payment at the bank must belong to an order.
func TestKilledWhilePaying(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	kills, where := len(paymentSteps), placements()
	if testenv.Proving() {
		kills *= 2 // the second kill at each step hits a random node
	} else {
		where = [][][]string{where[0], where[2]}
	}
	for _, groups := range where {
		t.Run(placementName(groups), func(t *testing.T) {
			t.Parallel()
			killWhilePaying(t, groups, kills)
		})
	}
}

func killWhilePaying(t *testing.T, groups [][]string, kills int) {
	a := &nodeKiller{}
	b := &bank.Bank{MaxAmount: bankLimit, InjectFault: a.onBankRequest}
	server := httptest.NewServer(b)
	defer server.Close()
	shop := startShop(t, server.URL, groups)
	buyer := signUp(t, shop.url)
	payment := slices.IndexFunc(groups, func(g []string) bool { return slices.Contains(g, "payment") })
	began := time.Now()
	for i := range kills {
		victim := payment
		if i/len(paymentSteps)%2 == 1 {
			victim = rand.IntN(len(groups))
		}
		killed := a.arm(paymentSteps[i%len(paymentSteps)], shop.nodes[victim].Kill)
		var shopping sync.WaitGroup
		shopping.Go(func() {
			buyer.placeOrder(fmt.Sprintf("paid-%d", i), rand.IntN(bankLimit))
			buyer.placeOrder(fmt.Sprintf("refused-%d", i), bankLimit+1)
			o := buyer.placeOrder(fmt.Sprintf("cancelled-%d", i), rand.IntN(bankLimit))
			buyer.request("POST", "/orders/"+o.ID+"/cancel", "", nil, nil) // may fail, if the order is already confirmed
		})
		select {
		case <-killed:
		case <-time.After(time.Minute):
			require.FailNow(t, "no payment comes to this step", paymentSteps[i%len(paymentSteps)])
		}
		shop.launch(victim)
		shopping.Wait()
	}
	took := time.Since(began)
	shop.awaitAllEffects()

	charged := 0
	orders := buyer.listOrders()
	payments := b.Payments()
	for _, o := range orders {
		p := payments[o.ID]
		switch o.Status {
		case "confirmed":
			require.Equal(t, bank.Payment{Amount: o.Total, Reserved: true, Captured: true, Charges: 1}, p)
		case "cancelled":
			require.Zero(t, p.Charges)
			require.True(t, p.Released)
		default:
			require.Fail(t, "an order is neither confirmed nor cancelled", "%+v, and its payment %+v", o, p)
		}
		charged += p.Charges
	}
	require.Len(t, orders, 3*kills)
	require.Len(t, payments, len(orders), "the bank has a payment without an order")
	t.Logf("%d orders over %d kills in %s: %d paid once, %d cancelled and not paid", len(orders), kills, took.Round(time.Second), charged, len(orders)-charged)
	shop.stop()
}

// nodeKiller kills a node when a payment reaches a chosen step.
type nodeKiller struct {
	mu     sync.Mutex
	step   string
	kill   func()
	killed chan struct{}
}

// arm arranges for kill to be called when the next payment reaches the step. The channel is closed after the kill.
func (a *nodeKiller) arm(step string, kill func()) (killed <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.step, a.kill, a.killed = step, kill, make(chan struct{})
	return a.killed
}

// onBankRequest is the hook that the bank calls before and after each request.
func (a *nodeKiller) onBankRequest(when, what, _ string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.step == when+" "+what:
		a.kill()
		close(a.killed)
		a.step = ""
	case a.step == "confirm or cancel" && when == "after" && what == "reserve":
		kill, killed := a.kill, a.killed
		time.AfterFunc(time.Duration(rand.IntN(5000))*time.Microsecond, func() { // the node should have the bank's response by then
			kill()
			close(killed)
		})
		a.step = ""
	}
	return 0
}
