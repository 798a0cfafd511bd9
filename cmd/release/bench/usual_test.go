package bench

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/release/bench/shop"
)

// BenchmarkUsual compares holon with the peer on a usual schema. The package comment describes its rows and its method.
func BenchmarkUsual(b *testing.B) {
	run := func(name string, l shopLoad, seconds int, subject, other contender) {
		units := unitsOfBoth(l.operation, other, "failed",
			"statements/"+l.operation, "round-trips/"+l.operation, "conflicts/"+l.operation, "retries/"+l.operation)
		w := workload{measure: l.measure, operation: l.operation, rounds: 3, seconds: seconds, summaryUnits: units}
		w.compareAs(b, name, oneNode(delayedRoute), subject, other)
	}
	run("orders", shopOrders(randomShopID), 5, usualHolon(), usualPeer)
	run("hot-default", shopOrders(oftenHotProduct), 5, usualHolon(), usualPeer)
	run("hot-read-committed", shopOrders(oftenHotProduct), 5, usualHolon(readCommitted), usualPeer)
	run("counter", shopVisits, 3, usualHolon(), usualPeer)
	run("reads", shopReads, 3, usualHolon(), usualPeer)
	run("key-shared", shopReviews, 3, usualWithKeys("one-key", 1, sharedCommits), usualWithKeys("spread", shopRows, sharedCommits))
	run("key-undeclared", shopReviews, 3, usualWithKeys("one-key", 1), usualWithKeys("spread", shopRows))
}

// shopLoad is a kind of request to the shop, with the queries that verify its effects. A query is empty if it does not apply.
type shopLoad struct {
	operation string
	send      func(*system, *client) error
	// storedQuery counts the operations that requests have committed.
	storedQuery string
	// finishedQuery counts the operations whose event or job has taken effect.
	finishedQuery string
	// wrongRowQueries count the rows whose sums are wrong.
	wrongRowQueries []string
}

func randomShopID() int { return 1 + rand.N(shopRows) }

// oftenHotProduct returns one of five products half of the time, and otherwise any product.
func oftenHotProduct() int {
	if rand.N(2) == 0 {
		return 1 + rand.N(5)
	}
	return randomShopID()
}

func shopOrders(chooseProduct func() int) shopLoad {
	return shopLoad{
		operation: "order",
		send: func(_ *system, c *client) error {
			body := fmt.Sprintf(`{"customer_id":%d,"product_id":%d,"quantity":%d}`, randomShopID(), chooseProduct(), 1+rand.N(3))
			return c.post("/orders", "", body, http.StatusOK)
		},
		storedQuery:   "SELECT count(*) FROM orders",
		finishedQuery: "SELECT sum(order_count) FROM customers",
		wrongRowQueries: []string{
			`SELECT count(*) FROM customers c
				WHERE (order_count, order_total) <> (SELECT count(*), sum(total) FROM orders WHERE customer_id = c.id)`,
			`SELECT count(*) FROM products p WHERE stock <> 1000000 - (SELECT sum(quantity) FROM order_lines WHERE product_id = p.id)`,
			`SELECT count(*) FROM orders o LEFT JOIN order_lines l ON l.order_id = o.id WHERE total IS DISTINCT FROM quantity * price`,
		},
	}
}

var shopVisits = shopLoad{
	operation: "update",
	send: func(_ *system, c *client) error {
		return c.post("/visits", "", "", http.StatusOK)
	},
	storedQuery: "SELECT value FROM counters",
}

var shopReadNames = slices.Collect(maps.Keys(shop.Reads))

var shopReads = shopLoad{
	operation: "read",
	send: func(_ *system, c *client) error {
		id := randomShopID()
		name := shopReadNames[rand.N(len(shopReadNames))]
		path := fmt.Sprintf("/%s/%d", name, id)
		if err := c.get(path); err != nil {
			return err
		}
		if !bytes.HasPrefix(c.body.Bytes(), fmt.Appendf(nil, `[{"id":%d,`, id)) {
			return fmt.Errorf("wrong response to GET %s: %s", path, &c.body)
		}
		return nil
	},
}

var shopReviews = shopLoad{
	operation: "event",
	send: func(s *system, c *client) error {
		productID := 1 + rand.N(s.reviewedProducts)
		body := fmt.Sprintf(`{"customer_id":%d,"product_id":%d,"stars":%d}`, randomShopID(), productID, 1+rand.N(5))
		return c.post("/reviews", "", body, http.StatusOK)
	},
	storedQuery:   "SELECT count(*) FROM reviews",
	finishedQuery: "SELECT sum(review_count) FROM ratings",
	wrongRowQueries: []string{
		`SELECT count(*) FROM ratings r
			WHERE (review_count, star_total) <> (SELECT count(*), sum(stars) FROM reviews WHERE product_id = r.product_id)`,
	},
}

// measure runs the load for the duration d. Only successful requests count as operations.
func (l shopLoad) measure(t testing.TB, s *system, d time.Duration) figures {
	const warmUpRequests = 8 * loadConnections // the program opens its connections, and prepares its statements
	const retriesSeries = "holon_storage_retries_total"
	l.run(t, s, forCount(warmUpRequests))
	s.awaitNoPending(t)
	storedBefore := l.countStored(t, s)
	retriesBefore, hasRetries := scrapeMetrics(t, s.nodes)[retriesSeries]

	meter := startUsageMeter(t, s, d)
	began := time.Now()
	requests, failed := l.run(t, s, forDuration(d))
	took := time.Since(began)
	s.awaitNoPending(t)
	succeeded := float64(requests.completed.Load()) - failed
	require.Positive(t, succeeded, "all requests to %s failed", s.name)

	f := meter.stopAndDivide(succeeded, l.operation)
	f[l.operation+"s/s"] = succeeded / took.Seconds()
	f["answers/s"] = succeeded / requests.took.Seconds()
	f["failed"] = failed
	f["p99-ms"], f["longest-ms"] = requests.latencyMillis()
	if hasRetries {
		retries := scrapeMetrics(t, s.nodes)[retriesSeries] - retriesBefore
		f["retries/"+l.operation] = retries / succeeded
	}

	if l.storedQuery != "" {
		stored := l.countStored(t, s) - storedBefore
		require.GreaterOrEqual(t, stored, succeeded, "%s lost writes", s.name)
		// A request can fail after its commit, for example when its deadline passes.
		require.LessOrEqual(t, stored, succeeded+failed, "%s repeated writes", s.name)
	}
	for _, query := range l.wrongRowQueries {
		require.Zero(t, queryNumber(t, s.db.DB, query), "%s has wrong sums: %s", s.name, query)
	}
	return f
}

// run sends requests while more returns true, and waits for their last effect. It counts the requests that fail, and logs the first.
func (l shopLoad) run(t testing.TB, s *system, more func(int) bool) (requests *load, failed float64) {
	var failures atomic.Int64
	requests = startLoad(t, s.nodes, more, func(c *client, _ int) error {
		c.sendsOnce = true
		err := l.send(s, c)
		if !errors.Is(err, errUnexpectedStatus) {
			return err
		}
		if failures.Add(1) == 1 {
			t.Logf("a request to %s failed: %v", s.name, err)
		}
		return nil
	})
	requests.wait(t)
	if l.finishedQuery != "" {
		s.countEffects = s.numberQuery(t, l.finishedQuery)
		s.awaitEffects(t, l.countStored(t, s))
	}
	return requests, float64(failures.Load())
}

func (l shopLoad) countStored(t testing.TB, s *system) float64 {
	if l.storedQuery == "" {
		return 0
	}
	return queryNumber(t, s.db.DB, l.storedQuery)
}
