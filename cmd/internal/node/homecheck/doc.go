// Package homecheck verifies at a node's start that its stores have the data that the cluster expects.
//
// A module on SQLite runs on exactly one node, its home. Package cluster decides which node that is. [StoreClaimer] claims the homes for
// this node (claims.go), and checks that all nodes of a module use the same database (compare_stores.go). [RestoredStores] keeps data from a
// backup from replacing newer data (restored.go).
//
// refusals.go and takeover.go explain to the operator why the cluster refused this node's data, or replaced it while the node ran.
package homecheck
