// Package cmd turns a list of modules into a program. The result is one binary with all of holon's commands, which runs the modules in
// one process or on many nodes.
//
// The simplest program calls [Main]:
//
//	func main() { os.Exit(cmd.Main(gatewayfx.Module(), userfx.Module(), invoicefx.Module())) }
//
// Use [Program] to also set a name, a version, middleware or brokers. [Commands] gives a module commands of its own, which can call
// the modules of a running node through [Client].
//
// An application that has its own main function and HTTP server starts a [Node] with [Program.Start] instead, and calls the modules
// through [ClientOf]: see docs/adopt.md.
//
// A module's constructors run again when the module restarts. So a constructor takes a prometheus.Registerer for its metrics, and only
// package variables use Prometheus's default registry.
//
// The modules that come with holon are optional. A command that needs a missing module says so. docs/modules.md shows how to write a
// module.
package cmd
