// Package chaos implements the command chaos. It runs a program as several processes under load, injects faults in an order that a
// seed decides, and reports what breaks. docs/split.md shows the command in use.
//
// docs/reference/chaos.md describes the faults, the report and the search for a cause. Package inject has the faults that act inside a
// node, and package fleet the nodes' settings and the cleanup.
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
