// Package lifecycle tracks whether a node is starting, ready, draining or stopping, and announces that to the cluster.
//
// [State] is the main type. state.go has its transitions at the start and the stop, and drain.go those that an operator commands.
// readiness.go decides whether a started node can serve, which may depend on other nodes. Package adminapi serves the result as
// /readyz.
//
// [ModuleControl] keeps restarts and moves of one module from overlapping.
package lifecycle
