package bench

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// userCount is the number of users in each measured system.
const userCount = 2000

var clusterSizes = []int{1, 3, 6}

// holonOnly skips the systems that holon is compared with. This saves time while tuning holon.
var holonOnly = os.Getenv("HOLON_BENCH_ALONE") != ""

// systemStarter starts a system for one measurement.
type systemStarter func(t testing.TB, pg *postgresServer) *system

func holonStarter(nodes int, newRoute routeFactory) systemStarter {
	return func(t testing.TB, pg *postgresServer) *system {
		return startHolon(t, pg, systemConfig{nodes: nodes, users: userCount, newRoute: newRoute})
	}
}

func peerStarter(newRoute routeFactory) systemStarter {
	return func(t testing.TB, pg *postgresServer) *system {
		return startPeer(t, pg, systemConfig{users: userCount, newRoute: newRoute})
	}
}

func sqliteStarter(t testing.TB, _ *postgresServer) *system { return startHolonOnSQLite(t, userCount) }

// comparisonRound returns a function that runs one round of a benchmark. A round measures the first system, then each of the others,
// and adds the ratios between them.
func comparisonRound(b *testing.B, measure func(testing.TB, *system, time.Duration) figures, d time.Duration, operation string,
	first systemStarter, others map[string]systemStarter,
) func() figures {
	pg := startPostgres(b)
	measureSystem := func(start systemStarter) figures {
		return withOwnCleanups(b, func(t testing.TB) figures { return measure(t, start(t, pg), d) })
	}
	return func() figures {
		f := measureSystem(first)
		if !holonOnly {
			for name, start := range others {
				f.addComparison(name, operation, measureSystem(start))
			}
		}
		return f
	}
}

// BenchmarkOrders measures finished orders per second for one node on PostgreSQL. It compares them with the peer program and with one
// node on SQLite.
func BenchmarkOrders(b *testing.B) {
	row := func(name string, newRoute routeFactory, others map[string]systemStarter) {
		b.Run(name, func(b *testing.B) {
			reportMedians(b, 5, comparisonRound(b, measureOrders, loadDuration(b, 5), "order", holonStarter(1, newRoute), others),
				"orders/s", "peer-orders/s", "files-orders/s", "x-peer", "x-peer-by-cpu", "x-files", "x-direct", "delay-ms", "peer-delay-ms",
				"round-trips/order", "peer-round-trips/order", "statements/order", "peer-statements/order", "runs/event",
				"node-cpu-µs/order", "peer-node-cpu-µs/order", "server-cpu-µs/order", "peer-server-cpu-µs/order")
		})
	}
	row("loopback", loopbackRoute, map[string]systemStarter{"peer": peerStarter(loopbackRoute), "files": sqliteStarter})
	row("1ms", delayedRoute, map[string]systemStarter{"peer": peerStarter(delayedRoute), "files": sqliteStarter})
	row("pgbouncer", pgBouncerRoute, map[string]systemStarter{"direct": holonStarter(1, loopbackRoute)})
}

// BenchmarkReads compares how many users per second one node and the peer program can read, with network delay to PostgreSQL.
func BenchmarkReads(b *testing.B) {
	reportMedians(b, 5, comparisonRound(b, measureReads, loadDuration(b, 3), "read", holonStarter(1, delayedRoute), map[string]systemStarter{"peer": peerStarter(delayedRoute)}),
		"reads/s", "peer-reads/s", "x-peer", "x-peer-by-cpu", "delay-ms", "peer-delay-ms")
}

// BenchmarkSustained keeps clusters at full load for a minute, with network delay to PostgreSQL.
func BenchmarkSustained(b *testing.B) {
	for _, nodes := range clusterSizes {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			reportMedians(b, 1, comparisonRound(b, measureOrders, loadDuration(b, 60), "order", holonStarter(nodes, delayedRoute), nil),
				"orders/s", "backlog-start", "backlog-end", "%-within-1s", "delay-ms", "round-trips/order", "runs/event")
		})
	}
}

// BenchmarkHandler measures how fast a read-then-write event handler processes a backlog, with network delay to PostgreSQL.
func BenchmarkHandler(b *testing.B) {
	for _, accounts := range []int{userCount, 1} {
		for _, nodes := range []int{1, 3} {
			b.Run(fmt.Sprintf("rows=%d/nodes=%d", accounts, nodes), func(b *testing.B) {
				pg, payments := startPostgres(b), 1000*int(loadDuration(b, 10).Seconds())
				reportMedians(b, 1, func() figures {
					return withOwnCleanups(b, func(t testing.TB) figures {
						return measureHandler(t, pg, systemConfig{nodes: nodes, users: userCount, newRoute: delayedRoute}, accounts, payments)
					})
				}, "events/s", "runs/event", "delay-ms")
			})
		}
	}
}

// BenchmarkIdle counts the SQL statements of clusters that receive no requests.
func BenchmarkIdle(b *testing.B) {
	for _, nodes := range clusterSizes {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			pg := startPostgres(b, "logging_collector=on", "log_statement=all")
			reportMedians(b, 1, func() figures {
				return withOwnCleanups(b, func(t testing.TB) figures {
					return measureIdle(t, startHolon(t, pg, systemConfig{nodes: nodes, users: loadConnections, newRoute: loopbackRoute}), loadDuration(t, 10))
				})
			}, "statements/s/node")
		})
	}
}
