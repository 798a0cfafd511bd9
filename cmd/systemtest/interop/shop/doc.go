// Package shop tests the example program in docs/examples/shop as real processes. Payments must have the same result in every
// placement of modules, and must survive a killed node. A restore must warn about charges that it cannot undo. Run `go test` in this
// folder. With HOLON_TEST_LONG=1, the tests cover more placements.
package shop
