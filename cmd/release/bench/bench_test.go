package bench

import (
	"fmt"
	"os"
	"testing"
	"time"
)

const users = 2000

var clusterSizes = []int{1, 3, 6}

// alone leaves out the systems that holon is compared with, to tune it.
var alone = os.Getenv("HOLON_BENCH_ALONE") != ""

// starter starts a system for one measurement.
type starter func(t testing.TB, on *server) *system

func holon(nodes int, via network) starter {
	return func(t testing.TB, on *server) *system {
		return startHolon(t, on, setup{nodes: nodes, users: users, via: via})
	}
}

func peer(via network) starter {
	return func(t testing.TB, on *server) *system { return startPeer(t, on, setup{users: users, via: via}) }
}

func files(t testing.TB, _ *server) *system { return startFiles(t, users) }

// inTurns returns a round that measures one system, and then the others that its rate is compared with.
func inTurns(b *testing.B, measure func(testing.TB, *system, time.Duration) figures, d time.Duration, operation string,
	first starter, others map[string]starter,
) func() figures {
	on := startServer(b)
	turn := func(start starter) figures {
		return scoped(b, func(t testing.TB) figures { return measure(t, start(t, on), d) })
	}
	return func() figures {
		f := turn(first)
		if !alone {
			for name, start := range others {
				f.beside(name, operation, turn(start))
			}
		}
		return f
	}
}

// BenchmarkOrders measures the finished orders of one node on PostgreSQL, beside the peer and beside one node on files.
func BenchmarkOrders(b *testing.B) {
	row := func(name string, via network, others map[string]starter) {
		b.Run(name, func(b *testing.B) {
			report(b, 5, inTurns(b, measureOrders, length(b, 5), "order", holon(1, via), others),
				"orders/s", "peer-orders/s", "files-orders/s", "x-peer", "x-peer-by-cpu", "x-files", "x-direct", "delay-ms", "peer-delay-ms",
				"round-trips/order", "peer-round-trips/order", "statements/order", "peer-statements/order", "runs/event",
				"node-cpu-µs/order", "peer-node-cpu-µs/order", "server-cpu-µs/order", "peer-server-cpu-µs/order")
		})
	}
	row("loopback", loopback, map[string]starter{"peer": peer(loopback), "files": files})
	row("1ms", delayed, map[string]starter{"peer": peer(delayed), "files": files})
	row("pgbouncer", pooled, map[string]starter{"direct": holon(1, loopback)})
}

// BenchmarkReads reads users from one node and from the peer, with a delay to the server.
func BenchmarkReads(b *testing.B) {
	report(b, 5, inTurns(b, measureReads, length(b, 3), "read", holon(1, delayed), map[string]starter{"peer": peer(delayed)}),
		"reads/s", "peer-reads/s", "x-peer", "x-peer-by-cpu", "delay-ms", "peer-delay-ms")
}

// BenchmarkSustained keeps clusters at full load for a minute, with a delay to the server.
func BenchmarkSustained(b *testing.B) {
	for _, nodes := range clusterSizes {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			report(b, 1, inTurns(b, measureOrders, length(b, 60), "order", holon(nodes, delayed), nil),
				"orders/s", "backlog-start", "backlog-end", "%-within-1s", "delay-ms", "round-trips/order", "runs/event")
		})
	}
}

// BenchmarkHandler has a handler that reads and then writes a row work off a backlog, with a delay to the server.
func BenchmarkHandler(b *testing.B) {
	for _, accounts := range []int{users, 1} {
		for _, nodes := range []int{1, 3} {
			b.Run(fmt.Sprintf("rows=%d/nodes=%d", accounts, nodes), func(b *testing.B) {
				on, payments := startServer(b), 1000*int(length(b, 10).Seconds())
				report(b, 1, func() figures {
					return scoped(b, func(t testing.TB) figures {
						return measureHandler(t, on, setup{nodes: nodes, users: users, via: delayed}, accounts, payments)
					})
				}, "events/s", "runs/event", "delay-ms")
			})
		}
	}
}

// BenchmarkIdle counts the statements of clusters that get no requests.
func BenchmarkIdle(b *testing.B) {
	for _, nodes := range clusterSizes {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			on := startServer(b, "logging_collector=on", "log_statement=all")
			report(b, 1, func() figures {
				return scoped(b, func(t testing.TB) figures {
					return measureIdle(t, startHolon(t, on, setup{nodes: nodes, users: connections, via: loopback}), length(t, 10))
				})
			}, "statements/s/node")
		})
	}
}
