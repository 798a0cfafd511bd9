// Package decode reads the JSON body and the parameters of a request into Go values, and validates them in the same pass. So the value that
// has been checked is the value that a handler gets.
//
// When a route is added, a [Compiler] joins each Go type with its schema in a tree of nodes (compile.go). For each request, a reader walks
// that tree along the tokens of the body (reader.go), with a file for each kind of value. The text of a parameter enters the same nodes
// through [Text].
//
// A request cannot cost much more than its size. Reading stops after [MaxFaults] faults, and values may neither be nested deeper than
// [MaxDepth] nor grow beyond [MaxGrowth] times the body.
//
// The messages are huma's, because clients know them. They never repeat a value, which may be a password.
package decode
