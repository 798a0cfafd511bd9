// Package lifecycle tracks whether a node is starting, ready, draining or stopping, and announces that to the cluster.
//
// [State] is the main type. state.go has its transitions at the start and the stop, and drain.go those that an operator commands.
// readiness.go decides whether a started node can serve, which may depend on other nodes. Package adminapi serves the result as
// /readyz.
//
// [ModuleControl] keeps restarts and moves of one module from overlapping.
//
// A node is ready once it has been able to reach the modules that it needs, and stays ready if it loses them later. Otherwise one
// failed module would take all gateways out of the load balancer. The cost is that a gateway which can serve any route by itself
// becomes ready even with a wrong --join.
//
// The registry does not count as a module with routes. If the user module runs on another node, a gateway also waits for the signing keys
// of access tokens. For up to 10 s after its start, a node also waits for the first response from its seeds, and for modules that are
// starting on other nodes.
package lifecycle
