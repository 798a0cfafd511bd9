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
// Most components are in the packages below this one. wiring.go gives each component only the values, functions and small interfaces
// that it uses. No component gets the node or imports package node, so commands can use settings, credentials and backups without a
// node.
//
// # Start and stop
//
// The first steps read the data dir and wire the node: its fx graph, the first run of each module, and the components. Constructors
// only validate and allocate. The later steps open the databases and the ports, join the cluster, claim the homes, and start the
// modules and their work. The log, /readyz and the service manager name a step that takes long. "holon restart" takes one module
// through the same steps, from its lock to its relay (see modules/runtime/kernel/runlist.go).
//
// The databases are locked before any port opens. A second process on the same data then names the node that uses the data, instead of
// reporting a port in use. The admin and health ports open before the databases, because checking or migrating a large database may
// take minutes.
//
// A stop undoes the steps in reverse order. The steps are not fx hooks, because fx skips the remaining hooks when its stop timeout
// ends. Here each step has its own timeout. A port that fails while the node runs stops the node.
//
// The log says every second what a stop is waiting for. SIGTERM during the start ends the start at once.
//
// The start-up banner and the log go to standard error. Standard output is for the data that a command was asked for, and "holon run"
// is asked for none. Only the text log has the banner. The JSON log has the same information in the line "node ready".
//
// # What a node reports
//
// /metrics is for machines, while /status and "holon describe" are for people. They report whether each module is healthy, and if not,
// why.
//
// The gateway records the calls of every request in a journal. It keeps the journals of failed, slow and refused requests in memory, up
// to 200 of each kind for 15 minutes (see httpapi.Recorder). "holon requests" can thus explain a recent failure without a trace collector.
// The cost is that each request allocates a journal, and that a restart loses the records. The time that a client takes to send or
// to read does not make a request slow. Package timeline adds the causes of errors from all nodes, and with keep_requests the spans of
// every request.
//
// The series of a route, of a call and of a histogram appear at their first use. Each module with data adds about 20 series to an idle
// node, a subscriber 5, a handler module 5, and a topic 1. A module's first write adds 40 more, but the store's own upkeep adds none.
package node
