// Package node runs a node: it builds the node's components, starts them in order, and stops them in reverse order.
//
// Begin with start_stop.go, which lists every step of a start and a stop. The other files support it:
//   - process.go has [RunNode], which prepares the process and repeats a start that found the disk full.
//   - setup.go has the first steps, which lock and read the data dir and load the node's certificates.
//   - wiring.go creates the components, from the values in the fx graph of fx_graph.go and network.go.
//   - steps.go runs the steps, with their timeouts, progress reports and signal handling.
//   - membership.go joins the cluster, and reacts to its changes.
//   - start_errors.go adds advice to the error of a failed start.
//   - banner.go, status.go and limits.go describe a running node to its operator.
//   - inspect.go builds the graph without starting it, for commands that need no running node.
//
// Most components are in the packages below this one. None of those packages imports package node.
package node
