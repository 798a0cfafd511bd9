// Package start has the commands under the heading "Start here": run, dev, new and demo. It also has the hidden command fleet-node,
// with which demo and chaos start their nodes.
//
// The commands parse flags and print results. Package node runs a node, and the packages under develop do the work of the others.
package start
