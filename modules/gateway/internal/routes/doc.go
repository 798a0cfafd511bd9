// Package routes defines the gateway's configured routes and matches requests against them. It is holon's machinery; package proxy
// forwards the requests.
//
// [Route] is one item of the configuration. [New] validates all routes (validate.go) and builds an immutable [Table] of [CompiledRoute]
// routes, with one tree of patterns per host (tree.go, pattern.go). [DiffTables] lists the changes of a reload. headers.go and path.go
// describe how an upstream might misread a request, so that the proxy can prevent that.
//
// # Matching
//
// The trees follow the rules of http.ServeMux, and also hold the patterns of the modules' routes. The more specific of two patterns thus
// wins, and a collision is found when the table is built. A reload builds a new table, which replaces the old table.
//
// ServeMux itself only judges pairs of overlapping patterns. It cannot do the matching, because it compares each {rest...} pattern with
// all other patterns, and cannot match a path that contains "//". The cost is a second implementation of its rules of precedence, which
// TestSameAsServeMux compares with the original.
//
// The gateway never cleans a path on its way to a service. It redirects a path with dot segments or doubled slashes to the clean form
// (307), and the proxy refuses an ambiguous path. The cost is that a service whose paths contain an encoded or doubled slash needs a
// route that allows such paths.
package routes
