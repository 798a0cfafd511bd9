// Package livemap computes the live map of a cluster, which the console and holon top show.
//
// The map is a grid with a column for each module and a row for each node. Edges between its cells show the traffic, and a list of
// problems says what an operator should fix. The map also has the modules' declared dependencies, and their parked or failing work
// (stuck_work.go). The only history is a short list of recent incidents, in memory (incidents.go).
//
// On each node, a [CounterCollector] reads the local counters. While a client views the map, the [Monitor] of the node that serves it polls
// these counters from all nodes. It turns the results into one sample for each node (node_tracker.go). The rows and columns
// (layout.go), the edges (edges.go) and the problems (problems.go) are computed from the samples alone, so all clients see the same
// map.
//
// Each node counts its calls by caller and module, and by target node. The method node.pulse returns the totals since the node started,
// which only reads memory. One goroutine of the Monitor polls all nodes every second, or every two seconds from 20 nodes on. It
// computes rates from two responses of the same boot, and encodes the map once for all clients of /pulse and /pulse/feed. Polling ends
// 10 s after the last client has left, so a closed console costs nothing.
//
// The map assumes that all callers on a node spread their calls to a module over its instances in the same proportions. A node
// therefore needs one counter for each instance, rather than one for each pair of caller and instance.
package livemap
