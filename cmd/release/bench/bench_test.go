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
type systemStarter func(t testing.TB, pg *postgresServer, cfg systemConfig) *system

// contender is a system with a name for the report.
type contender struct {
	name  string
	start systemStarter
}

var (
	peer        = contender{"peer", startPeer}
	builtIn     = contender{"built-in", startHolon}
	teamExecOne = contender{"team-exec-one", startTeam}
	files       = contender{"files", func(t testing.TB, _ *postgresServer, cfg systemConfig) *system {
		return startHolonOnSQLite(t, cfg.users)
	}}
	// direct is builtIn without the pooler or the delay of the configured route.
	direct = contender{"direct", func(t testing.TB, pg *postgresServer, cfg systemConfig) *system {
		cfg.newRoute = loopbackRoute
		return startHolon(t, pg, cfg)
	}}
)

// routes are the ways to the database that holon and the peer are compared on.
var routes = []struct {
	name     string
	newRoute routeFactory
}{{"loopback", loopbackRoute}, {"1ms", delayedRoute}}

// workload is a kind of load, and how it is reported.
type workload struct {
	measure func(testing.TB, *system, time.Duration) figures
	// operation is what the load counts. rounds and seconds are the defaults for HOLON_BENCH_ROUNDS and HOLON_BENCH_SECONDS.
	operation       string
	rounds, seconds int
	summaryUnits    []string
}

// compare runs a sub-benchmark. Each of its rounds measures the subject, then each of the others, and adds the ratios between them.
func (w workload) compare(b *testing.B, name string, cfg systemConfig, subject contender, others ...contender) {
	w.compareAs(b, subject.name+"/"+name, cfg, subject, others...)
}

// compareAs is compare for a sub-benchmark whose name does not begin with the subject's.
func (w workload) compareAs(b *testing.B, name string, cfg systemConfig, subject contender, others ...contender) {
	b.Run(name, func(b *testing.B) {
		pg := startPostgres(b)
		measure := func(c contender) figures {
			return withOwnCleanups(b, func(t testing.TB) figures { return w.measure(t, c.start(t, pg, cfg), loadDuration(t, w.seconds)) })
		}
		reportMedians(b, w.rounds, func() figures {
			f := measure(subject)
			for _, other := range others {
				if !holonOnly {
					f.addComparison(other.name, w.operation, measure(other))
				}
			}
			return f
		}, w.summaryUnits...)
	})
}

func oneNode(newRoute routeFactory) systemConfig {
	return systemConfig{nodes: 1, users: userCount, newRoute: newRoute}
}

// BenchmarkOrders compares the finished orders per second of one node on PostgreSQL with those of the peer program.
func BenchmarkOrders(b *testing.B) {
	orders := workload{measureOrders, "order", 3, 5, []string{
		"orders/s", "peer-orders/s", "files-orders/s", "x-peer", "x-peer-by-cpu", "x-files", "x-direct", "delay-ms", "peer-delay-ms",
		"round-trips/order", "peer-round-trips/order", "statements/order", "peer-statements/order", "runs/event",
		"node-cpu-µs/order", "peer-node-cpu-µs/order", "server-cpu-µs/order", "peer-server-cpu-µs/order",
	}}
	for _, route := range routes {
		orders.compare(b, route.name, oneNode(route.newRoute), teamExecOne, peer)
		orders.compare(b, route.name, oneNode(route.newRoute), builtIn, peer, files)
	}
	orders.compare(b, "pgbouncer", oneNode(pgBouncerRoute), builtIn, direct)
}

// BenchmarkReads compares how many users per second one node and the peer program can read.
func BenchmarkReads(b *testing.B) {
	reads := workload{measureReads, "read", 3, 3, []string{
		"reads/s", "peer-reads/s", "x-peer", "allocs/read", "delay-ms", "peer-delay-ms",
		"node-cpu-µs/read", "peer-node-cpu-µs/read", "server-cpu-µs/read", "peer-server-cpu-µs/read",
	}}
	for _, route := range routes {
		reads.compare(b, route.name, oneNode(route.newRoute), builtIn, peer)
	}
}

// BenchmarkSustained keeps clusters at full load for a minute, with network delay to PostgreSQL.
func BenchmarkSustained(b *testing.B) {
	sustained := workload{measureOrders, "order", 1, 60, []string{
		"orders/s", "backlog-start", "backlog-end", "%-within-1s", "delay-ms", "round-trips/order",
	}}
	for _, nodes := range clusterSizes {
		sustained.compare(b, fmt.Sprint("nodes=", nodes), systemConfig{nodes: nodes, users: userCount, newRoute: delayedRoute}, builtIn)
	}
}

// BenchmarkHandler measures how fast a read-then-write event handler processes a backlog, with network delay to PostgreSQL.
func BenchmarkHandler(b *testing.B) {
	for _, accounts := range []int{userCount, 1} {
		for _, nodes := range []int{1, 3} {
			b.Run(fmt.Sprintf("rows=%d/nodes=%d", accounts, nodes), func(b *testing.B) {
				pg, payments := startPostgres(b), 1000*int(loadDuration(b, 5).Seconds())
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
