// Package chaos implements the command chaos. It runs a program as several processes under load, injects faults in an order that a
// seed decides, and reports what breaks.
//
// There are two groups of faults. An outage (restart, kill, freeze, cut or delay) lasts some seconds, and outages happen one at a
// time. An in-node fault (repeat or reorder, see package inject) acts for the whole run.
//
// With one outage at a time, each failed request has a single cause. The schedule depends on the seed alone, so a slow machine gets the
// same faults. The cost is that chaos misses failures that need two outages at once, and that a run lasts longer than --for by the time
// that the nodes take to recover.
//
// These files do the work:
//
//   - chaos.go validates the options, and run.go carries out one run on a fleet (package fleet).
//   - faults.go lists the faults that a placement allows, and fault_schedule.go orders and times the outages.
//   - load.go sends the requests: the user's command, or the customers of package demo.
//   - failed_requests.go collects the failed requests from the gateway, and derives findings from them.
//   - await_recovery.go waits until the nodes have recovered and all events are delivered.
//   - find_cause.go repeats a failed run with fewer faults, to find the cause.
//   - report.go defines and prints the [Report].
package chaos
