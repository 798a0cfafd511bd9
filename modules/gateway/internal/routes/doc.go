// Package routes defines the gateway's configured routes and matches requests against them. It is holon's machinery; package proxy
// forwards the requests.
//
// [Route] is one item of the configuration. [New] validates all routes (validate.go) and builds an immutable [Table] of [CompiledRoute]
// routes, with one tree of patterns per host (tree.go, pattern.go). [DiffTables] lists the changes of a reload. headers.go and path.go
// describe how an upstream might misread a request, so that the proxy can prevent that.
package routes
