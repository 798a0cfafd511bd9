// Package modules is the kernel: what a module declares, how declarations become one graph for the modules placed on
// a node, and how those are started and stopped. It imports no module and knows no network. The only name that it knows
// is the gateway's, whose node serves the routes of all modules.
package modules
