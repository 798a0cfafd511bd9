package bench

import (
	"cmp"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkFirstReads compares GET /items/{sku} of the program of docs/first-modules.md (first_program_test.go) with "plain"
// (first_plain_test.go): net/http with pgxpool and 16 connections, or with database/sql and 4 connections of holon's SQLite driver.
//
// The programs take turns in 3 rounds of 2 s, each time with a new process and new data, after some reads to warm up. Each request asks
// for a random one of 2,000 products, and each reply is checked. The load has 64 connections, except in the rows "one-connection". A
// connection sends nothing while it waits, so a single stall shows in longest-ms, and hardly in p99-ms.
//
// In the rows "slow-query" and "locked-table", one more connection asks the same program for another query on the same pool.
func BenchmarkFirstReads(b *testing.B) {
	holon := buildFirstProgram(b).contender("holon", productCount)
	run := func(name string, cfg systemConfig, reads itemReads) {
		workload{reads.measure, "read", 3, 2, unitsOfBoth("read", plain)}.compare(b, name, cfg, holon, plain)
	}
	run("sqlite", oneNodeOnSQLite, itemReads{connections: loadConnections})
	for _, route := range routes {
		run(route.name, oneNode(route.newRoute), itemReads{connections: loadConnections})
		run(route.name+"-slow-query", oneNode(route.newRoute), itemReads{loadConnections, runSlowQueries})
		run(route.name+"-locked-table", oneNode(route.newRoute), itemReads{loadConnections, queryLockedTable})
	}
	run("sqlite-one-connection", oneNodeOnSQLite, itemReads{connections: 1})
	run("loopback-one-connection", oneNode(loopbackRoute), itemReads{connections: 1})
}

// BenchmarkFirstSales compares the finished sales of one product, which is one event key, with sales that are "spread" over 2,000
// products. Both run the program of docs/first-modules.md, in turns, in 3 rounds of 2 s with 64 connections. The clock stops when the sum
// of the column sold has reached the number of sales. Each product's count must then be exact. p99-ms is that of POST /sales.
//
// Unless the page's module stock declares modules.SharedCommits, each event of the one product waits for the commit of the event before
// it. BenchmarkUsual measures one key with and without that declaration.
func BenchmarkFirstSales(b *testing.B) {
	p := buildFirstProgram(b)
	one, spread := p.contender("one-product", 1), p.contender("spread", productCount)
	sales := workload{measureSales, "sale", 3, 2, unitsOfBoth("sale", spread)}
	sales.compare(b, "sqlite", oneNodeOnSQLite, one, spread)
	for _, route := range routes {
		sales.compare(b, route.name, oneNode(route.newRoute), one, spread)
	}
	sales.compare(b, "split", splitOnSQLite, one, spread)
}

// unitsOfBoth lists the ratio and the figures of both sides, for the summary table.
func unitsOfBoth(operation string, other contender, moreUnits ...string) []string {
	units := []string{"x-" + other.name}
	commonUnits := []string{
		operation + "s/s", "p99-ms", "longest-ms", "node-cpu-µs/" + operation, "server-cpu-µs/" + operation, "client-cpu-µs/" + operation,
		"delay-ms",
	}
	for _, unit := range slices.Concat(commonUnits, moreUnits) {
		units = append(units, unit, other.name+"-"+unit)
	}
	return units
}

// itemReads is a load of GET /items/{sku}.
type itemReads struct {
	connections int
	// disturb, if set, runs during the load, and returns after about the given duration.
	disturb func(testing.TB, *system, time.Duration)
}

func (r itemReads) measure(t testing.TB, s *system, d time.Duration) figures {
	read := func(c *client, _ int) error {
		p := &s.products[rand.N(len(s.products))]
		return cmp.Or(c.get(p.path), c.checkBody(p.unsoldReply))
	}
	if r.disturb != nil { // the program gets to know this query as quick and frequent
		startLoad(t, s.nodes, forCount(productCount/2), askExtraQuery("shelf")).wait(t)
	}
	startLoadOn(t, r.connections, s.nodes, forCount(500+40*r.connections), read).wait(t)
	before := scrapeMetrics(t, s.nodes)[allocationsSeries]
	m := startUsageMeter(t, s, d)
	l := startLoadOn(t, r.connections, s.nodes, forDuration(d), read)
	if r.disturb != nil {
		r.disturb(t, s, d)
	}
	reads := l.wait(t)
	f := m.stopAndDivide(reads, "read")
	f["reads/s"] = reads / l.took.Seconds()
	f["p99-ms"], f["longest-ms"] = l.latencyMillis()
	if before > 0 { // the plain program has no metrics
		f["allocs/read"] = (scrapeMetrics(t, s.nodes)[allocationsSeries] - before) / reads
	}
	require.Zero(t, l.retries.Load(), "%s refused reads", s.name)
	return f
}

func askExtraQuery(name string) func(*client, int) error {
	return func(c *client, _ int) error { return cmp.Or(c.get("/queries/"+name), c.checkBody(itemReply(1, 0))) }
}

// runSlowQueries keeps the program in one query of 2 s after the other. The query sleeps, so that it takes no core from the reads.
func runSlowQueries(t testing.TB, s *system, d time.Duration) {
	startLoadOn(t, 1, s.nodes, forDuration(d), askExtraQuery("slow")).wait(t)
}

// queryLockedTable has the program query the table shelves without a pause, and locks that table for the last nine tenths of d.
func queryLockedTable(t testing.TB, s *system, d time.Duration) {
	end := time.After(d)
	l := startLoadOn(t, 1, s.nodes, forDuration(d), askExtraQuery("shelf"))
	<-time.After(d / 10)
	tx, err := s.db.Begin()
	require.NoError(t, err)
	defer tx.Rollback()
	_, err = tx.Exec("LOCK TABLE stock.shelves")
	require.NoError(t, err)
	<-end
	require.NoError(t, tx.Rollback())
	l.wait(t)
	_, longest := l.latencyMillis()
	require.Greater(t, longest, float64(d.Milliseconds())/2, "no query waited for the lock")
}

// measureSales sells random products at full load for the duration d. The measured time ends when the last sale is counted.
func measureSales(t testing.TB, s *system, d time.Duration) figures {
	gateway, sold := s.nodes[:1], make([]atomic.Int64, len(s.products))
	sell := func(c *client, _ int) error {
		i := rand.N(len(s.products))
		sold[i].Add(1)
		return cmp.Or(c.post("/sales", "", s.products[i].saleRequest, http.StatusOK), c.checkBody(s.products[i].saleReply))
	}
	s.countEffects = func() float64 {
		var sum item
		startLoadOn(t, 1, gateway, forCount(1), func(c *client, _ int) error {
			return cmp.Or(c.get("/queries/sold"), json.Unmarshal(c.body.Bytes(), &sum))
		}).wait(t)
		return float64(sum.Sold)
	}
	earlier := startLoad(t, gateway, forCount(2*loadConnections), sell).wait(t)
	s.awaitEffects(t, earlier)

	m := startUsageMeter(t, s, d)
	began := time.Now()
	l := startLoad(t, gateway, forDuration(d), sell)
	sales := l.wait(t)
	s.awaitEffects(t, earlier+sales)
	took := time.Since(began)
	f := m.stopAndDivide(sales, "sale")
	f["sales/s"], f["answers/s"] = sales/took.Seconds(), sales/l.took.Seconds()
	f["refusals/sale"] = float64(l.retries.Load()) / sales
	f["p99-ms"], f["longest-ms"] = l.latencyMillis()

	for _, n := range s.nodes {
		n.AwaitEventsDelivered()
	}
	startLoad(t, gateway, forCount(len(s.products)), func(c *client, i int) error {
		return cmp.Or(c.get(s.products[i].path), c.checkBody(itemReply(i+1, sold[i].Load())))
	}).wait(t)
	return f
}
