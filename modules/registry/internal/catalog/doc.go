// Package catalog holds the instances that one registry node lists, both modules and leases. It is internal machinery, and makes no
// decisions: package core sets the state of each instance.
//
// [Catalog] numbers every change, so that followers can request the changes after a number (catalog.go). It also serves lists, version
// queries and the dependency graph (lookup.go), with an index for paging (index.go).
package catalog
