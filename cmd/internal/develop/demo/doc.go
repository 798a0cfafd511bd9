// Package demo implements the command demo. It runs a small cluster under load, to show what happens when a node dies or a module
// moves.
//
//   - [Fleet] runs the nodes with package fleet, and restarts each node that exits.
//   - [Customers] sends the requests, and counts their results. The command chaos uses it too.
//   - [ModuleMover] moves modules to other nodes and back, for demo --split.
//
// The keys and the screen are in package cli/start.
package demo
