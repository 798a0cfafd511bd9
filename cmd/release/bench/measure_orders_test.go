package bench

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// orderDriver places orders in a system, and counts them for each customer.
type orderDriver struct {
	*system
	t                testing.TB
	ordersByCustomer []atomic.Int64
}

// warmUp sends initial requests, so that every node has verified every token, opened its connections and prepared its statements.
func warmUp(t testing.TB, s *system) *orderDriver {
	driver := &orderDriver{system: s, t: t, ordersByCustomer: make([]atomic.Int64, len(s.customers))}
	for _, n := range s.nodes {
		require.NoError(t, driver.checkSums(n))
	}
	s.awaitEffects(t, driver.placeOrders(forCount(2*loadConnections)).wait(t))
	s.awaitNoPending(t)
	return driver
}

func (s *orderDriver) placeOrders(more func(int) bool) *load {
	return startLoad(s.t, s.nodes, more, func(c *client, _ int) error {
		index := rand.N(len(s.customers))
		s.ordersByCustomer[index].Add(1)
		return c.placeOrder(s.customers[index])
	})
}

// checkSums reads every customer from a node, and compares the customer's totals with the orders that were placed.
func (s *orderDriver) checkSums(at *nodetest.Node) error {
	l := startLoad(s.t, []*nodetest.Node{at}, forCount(len(s.customers)), func(c *client, i int) error {
		if err := c.getUser(s.customers[i]); err != nil {
			return err
		}
		var got struct {
			Count  int64            `json:"order_count"`
			Totals map[string]int64 `json:"order_totals"`
		}
		if err := json.Unmarshal(c.body.Bytes(), &got); err != nil {
			return err
		}
		if want := s.ordersByCustomer[i].Load(); got.Count != want || got.Totals["EUR"] != want*orderTotal {
			return fmt.Errorf("%s miscounted: a user placed %d orders and has %s", s.name, want, &c.body)
		}
		return nil
	})
	return l.err()
}

// awaitEffects waits until the system has handled n events or jobs in total. It fails after a minute without progress.
func (s *system) awaitEffects(t testing.TB, n float64) {
	seen, at := 0.0, time.Now()
	await(t, "the last effect", time.Hour, func() bool {
		if now := s.countEffects(); now > seen {
			seen, at = now, time.Now()
		}
		require.Less(t, time.Since(at), time.Minute, "%s is stuck at %.0f of %.0f effects", s.name, seen, n)
		return seen >= n
	})
}

func (s *system) awaitNoPending(t testing.TB) {
	await(t, "all work to be marked as done", time.Minute, func() bool { return s.countPending() == 0 })
}

// measureOrders places orders at full load for the duration d. The measured time ends when the last order is in its user's totals.
func measureOrders(t testing.TB, s *system, d time.Duration) figures {
	driver := warmUp(t, s)
	earlier, before := s.countEffects(), scrapeMetrics(t, s.nodes)
	m := startUsageMeter(t, s, d)
	began := time.Now()
	l := driver.placeOrders(forDuration(d))
	backlog := sampleBacklog(l, d, func() float64 { return s.countEffects() - earlier })
	orders := l.wait(t)
	s.awaitEffects(t, earlier+orders)
	took := time.Since(began)
	s.awaitNoPending(t)

	f := m.stopAndDivide(orders, "order")
	f["orders/s"] = orders / took.Seconds()
	f["answers/s"] = orders / l.took.Seconds()
	f["refusals/order"] = float64(l.retries.Load()) / orders
	if s.subscriber != "" {
		after := scrapeMetrics(t, s.nodes)
		grown := func(series string) float64 { return after[series] - before[series] }
		handled := grown(lagSeries("count", s.subscriber, ""))
		require.GreaterOrEqual(t, handled, orders, "the histogram of the lag lacks events")
		// If two nodes deliver an event, the histogram counts it twice. The event counts as late if either delivery was late.
		f["%-within-1s"] = 100 * max(0, 1-(handled-grown(lagSeries("bucket", s.subscriber, `,le="1"`)))/orders)
		f["mean-lag-ms"] = 1000 * grown(lagSeries("sum", s.subscriber, "")) / handled
		if s.handlerStatement != "" {
			f["runs/event"] = s.db.server.countStatements(t, s.handlerStatement) / orders
		}
		f["retries/order"] = grown("holon_storage_retries_total") / orders
		f["backlog-start"], f["backlog-end"] = median(backlog[:len(backlog)/4+1]), median(backlog[len(backlog)*3/4:])
	}
	require.NoError(t, driver.checkSums(s.nodes[0]))
	return f
}

// sampleBacklog samples, 20 times during a load, how many accepted orders are not yet in their user's totals.
func sampleBacklog(l *load, d time.Duration, effects func() float64) (backlog []float64) {
	tick := time.NewTicker(d / 20)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-l.done:
			if len(backlog) > 0 {
				return backlog
			}
		}
		done := effects()
		backlog = append(backlog, max(0, float64(l.completed.Load())-done))
	}
}

// allocationsSeries counts the allocations of a node.
const allocationsSeries = "go_memstats_mallocs_total"

// measureReads reads random users at full load for the duration d.
func measureReads(t testing.TB, s *system, d time.Duration) figures {
	warmUp(t, s)
	before := scrapeMetrics(t, s.nodes)[allocationsSeries]
	m := startUsageMeter(t, s, d)
	l := startLoad(t, s.nodes, forDuration(d), func(c *client, _ int) error { return c.getUser(s.customers[rand.N(len(s.customers))]) })
	reads := l.wait(t)
	f := m.stopAndDivide(reads, "read")
	f["reads/s"] = reads / l.took.Seconds()
	if before > 0 { // the peer program has no metrics
		f["allocs/read"] = (scrapeMetrics(t, s.nodes)[allocationsSeries] - before) / reads
	}
	return f
}

// measureIdle measures what nodes use when they receive no requests. It starts d/2 after the last order, and lasts for d.
func measureIdle(t testing.TB, s *system, d time.Duration) figures {
	warmUp(t, s)
	<-time.After(d / 2)
	m, before, began := startUsageMeter(t, s, d), s.db.server.countLoggedStatements(t), time.Now()
	<-time.After(d)
	nodeSeconds := time.Since(began).Seconds() * float64(len(s.nodes))
	f := m.stopAndDivide(nodeSeconds, "s/node")
	f["statements/s/node"] = (s.db.server.countLoggedStatements(t) - before) / nodeSeconds
	return f
}
