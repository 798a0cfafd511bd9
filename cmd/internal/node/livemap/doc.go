// Package livemap computes the live map of a cluster, which the console and holon top show. It keeps no history.
//
// The map is a grid with a column for each module and a row for each node. Edges between its cells show the traffic, and a list of
// problems says what an operator should fix.
//
// On each node, a [CounterCollector] reads the local counters. While a client views the map, the [Monitor] of the node that serves it polls
// these counters from all nodes. It turns the results into one sample for each node (node_tracker.go). The rows and columns
// (layout.go), the edges (edges.go) and the problems (problems.go) are computed from the samples alone, so all clients see the same
// map.
package livemap
