// Package chaos implements the command chaos. It runs a program as several processes under load, injects faults in an order that a
// seed decides, and reports what breaks. docs/split.md shows the command in use.
//
// # The load and the check
//
// The load command runs once, and faults continue until it ends. With --for, the command runs again and again on the same nodes, until
// the time is over or the command fails. Then chaos ends all faults, waits until all events are delivered, and runs --check with /bin/sh.
// Both commands run in the user's folder, without standard input and without a time limit. Their output and the progress go to standard
// error. They get these variables:
//
//	CHAOS_URL              the gateway's URL
//	CHAOS_DIR              a folder that is empty at the start, in which the load can leave notes for the check
//	CHAOS_ROUND            1 for the first run of the load command, 2 for the second, and so on
//	CHAOS_SEED             the seed
//	HOLON_*                the nodes' settings, so that a command such as "holon events ls" finds these nodes and no others
//	HOLON_DATABASE_PREFIX  on PostgreSQL, the prefix of this run's schemas
//
// docs/examples/shop/load_test.go has a load and a check in Go. Without a load command, the program needs the modules user and order, and
// chaos checks that each confirmed order is counted once.
//
// Package fleet describes the nodes' settings and the cleanup. The nodes ignore holon's variables, including OTEL_*, DATABASE_URL and
// PORT. They park a failing event within two seconds. "--set http.addr=127.0.0.1:8081" fixes CHAOS_URL, but --set cannot change the
// nodes' names, cluster ports or data dir. The cleanup misses a child of the load command that has left its process group.
//
// # Faults
//
// There are two groups of faults. An outage (restart, kill, freeze, cut or delay) lasts some seconds, and outages happen one at a
// time. An in-node fault (repeat or reorder, see package inject) acts for the whole run.
//
//	kill:order            SIGKILL to the module's node, and a new start after 5 to 6 s
//	restart:order         SIGTERM, and a new start at once
//	freeze:order          SIGSTOP, and SIGCONT after 11 to 12 s
//	cut:order/user        the link between two nodes silently carries nothing, not even gossip, for 11 to 12 s
//	delay:order/user      the link's round trip takes 20 to 200 ms longer, for 2 to 3 s
//	repeat:payment.jobs   a subscriber's preparation and handler run twice with one commit, or an idempotent method is called twice
//	reorder:payment.jobs  some events of a subscriber wait up to 0.6 s, and the first event of each topic waits about 2 s
//
// In --faults, a kind alone selects all its targets, and a module selects all its links or handlers. "--faults none --rtt 5ms" runs the
// split program with a steady delay.
//
// Repeat and reorder leave out the gateway, the registry and methods without middleware. Repeat also leaves out calls that take over 250
// ms. Reorder keeps the order within an event key, and changes nothing for a subscriber whose Concurrency is 1.
//
// A run begins with a kill of each node and one outage of each other kind, in shuffled order. With three nodes besides the gateway's,
// that takes about 50 s. A longer run has each fault on each target. The gateway's node is never stopped, because it records the failed
// requests.
//
// With one outage at a time, each failed request has a single cause. The schedule depends only on the seed, the placement, --faults and
// --for, so a slow machine gets the same faults. The cost is that chaos misses failures that need two outages at once, and that a run
// lasts longer than --for by the time that the nodes take to recover. The seed does not decide which request meets a fault.
//
// # The report
//
// The report lists each failed request under the outage during which it ran, whatever made it fail, and names the innermost call that
// failed. An outage with 0 requests has proved nothing. A 502, 503 or 504 from a route that needs the missing module is not a finding.
// These are the findings:
//
//   - command, check: the load command or the check exited with a status other than 0.
//   - parked: a subscriber failed on an event, and failed again after all faults were over.
//   - backlog: events are still undelivered, and their number has not fallen for a minute.
//   - node: a node ended by itself, did not stop cleanly, or was not back a minute after a fault.
//   - error: a route responded 500 or panicked.
//   - loop, cycle: the meter has seen a loop or a cycle of calls that crosses the nodes of this placement.
//   - dependency: a route failed without a module that its caller declares only in Uses, or that --optional names.
//
// The report counts up to 200 failed requests in 0.2 s, and says if there were more. It has the calls on other nodes only for the
// requests that the meter measures. A client that gives up within 4 s appears with status 499 and hides a dependency finding, because the
// route might still have responded.
//
// The printed command that repeats the run has *** in place of secrets, and leaves out the variables of the user's shell. An interrupted
// chaos prints a report only if the first run was over. If the shell cannot run the check, chaos exits with 69.
//
// # Finding the cause
//
// If the load or the check fails, or events are parked, chaos makes further short runs on fresh nodes. It runs without faults, then with
// one kind of fault at a time, then with half of that kind's targets, and so on. The last run repeats the smallest set of faults that
// failed. Unless that set is a single fault that fails again, chaos searches once more with runs of 20 s, provided that --for is longer
// than 6 s.
//
// If a run fails without faults but passes with "--apart none", the split itself is the cause.
//
// The cause is only a hint. A check that often fails by chance can fail twice with a harmless fault. A failure that needs two kinds of
// fault or a rare moment does not occur again, and the report says so.
//
// # Files
//
//   - chaos.go validates the options, and run.go carries out one run on a fleet (package fleet).
//   - faults.go lists the faults that a placement allows, and fault_schedule.go orders and times the outages.
//   - load.go sends the requests: the user's command, or the customers of package demo.
//   - failed_requests.go collects the failed requests from the gateway, and derives findings from them.
//   - await_recovery.go waits until the nodes have recovered and all events are delivered.
//   - find_cause.go repeats a failed run with fewer faults, to find the cause.
//   - report.go defines and prints the [Report].
package chaos
