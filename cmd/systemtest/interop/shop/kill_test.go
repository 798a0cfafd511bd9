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

	"holon/modules/modulestest/testenv"

	"shop/bank"
)

// steps are where a payment can be cut off: before and after each request to the bank, and while the module order is asked to change the
// order.
var steps = []string{
	"before reserve", "after reserve", "confirm or cancel", "before capture", "after capture", "before release", "after release",
}

// TestKilledWhilePaying kills a node at each step of a payment, in several placements. In the end each confirmed order is paid once, no
// cancelled one is, and the bank has no money of an order that is not there.
func TestKilledWhilePaying(t *testing.T) {
	testenv.Proof(t)
	t.Parallel()
	kills, where := len(steps), placements()
	if testenv.Proving() {
		kills *= 2 // the second kill at each step hits any node
	} else {
		where = [][][]string{where[0], where[2]}
	}
	for _, groups := range where {
		t.Run(nameOf(groups), func(t *testing.T) {
			t.Parallel()
			killWhilePaying(t, groups, kills)
		})
	}
}

func killWhilePaying(t *testing.T, groups [][]string, kills int) {
	a := &assassin{}
	b := &bank.Bank{MaxAmount: most, InjectFault: a.watch}
	server := httptest.NewServer(b)
	defer server.Close()
	shop := open(t, server.URL, groups)
	me := signUp(t, shop.url)
	payment := slices.IndexFunc(groups, func(g []string) bool { return slices.Contains(g, "payment") })
	began := time.Now()
	for i := range kills {
		victim := payment
		if i/len(steps)%2 == 1 {
			victim = rand.IntN(len(groups))
		}
		struck := a.wait(steps[i%len(steps)], shop.nodes[victim].Kill)
		var shopping sync.WaitGroup
		shopping.Go(func() {
			me.order(fmt.Sprintf("paid-%d", i), rand.IntN(most))
			me.order(fmt.Sprintf("refused-%d", i), most+1)
			o := me.order(fmt.Sprintf("cancelled-%d", i), rand.IntN(most))
			me.ask("POST", "/orders/"+o.ID+"/cancel", "", nil, nil) // it may be too late
		})
		select {
		case <-struck:
		case <-time.After(time.Minute):
			require.FailNow(t, "no payment comes to this step", steps[i%len(steps)])
		}
		shop.launch(victim)
		shopping.Wait()
	}
	took := time.Since(began)
	shop.settled()

	charged := 0
	orders := me.orders()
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
			require.Fail(t, "forgotten", "%+v, and its payment %+v", o, p)
		}
		charged += p.Charges
	}
	require.Len(t, orders, 3*kills)
	require.Len(t, payments, len(orders), "the bank has money of no order")
	t.Logf("%d orders over %d kills in %s: %d paid once, %d cancelled and not paid", len(orders), kills, took.Round(time.Second), charged, len(orders)-charged)
	shop.close()
}

// assassin kills a node when a payment comes to a step.
type assassin struct {
	mu     sync.Mutex
	step   string
	kill   func()
	struck chan struct{}
}

// wait has the next payment that comes to a step be the signal.
func (a *assassin) wait(step string, kill func()) (struck <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.step, a.kill, a.struck = step, kill, make(chan struct{})
	return a.struck
}

func (a *assassin) watch(when, what, _ string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.step == when+" "+what:
		a.kill()
		close(a.struck)
		a.step = ""
	case a.step == "confirm or cancel" && when == "after" && what == "reserve":
		kill, struck := a.kill, a.struck
		time.AfterFunc(time.Duration(rand.IntN(5000))*time.Microsecond, func() { // it has the answer by then
			kill()
			close(struck)
		})
		a.step = ""
	}
	return 0
}
