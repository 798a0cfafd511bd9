// Package modules declares modules. To write one, begin with [Module], or with [FromHTTP] if you have an http.Handler. [Methods],
// [Storage], [Subscriptions], [Watches], [Run] and [Schedules] make up its Offer. docs/recipes.md shows them in use, and docs/reference.md
// lists the names that an author needs.
//
// The other names are the kernel's. It turns declarations into a dependency graph for the modules placed on a node, and starts and stops
// them. It imports no module and knows no network. The only module name that it knows is the gateway's, whose node serves the routes of all
// modules.
package modules
