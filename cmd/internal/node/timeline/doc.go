// Package timeline keeps a node's recent traces in memory, and joins the parts from all nodes to one time line. The console and
// holon requests show that time line.
//
// The package records nothing itself. A [Store] receives the spans that a collector would get (spans.go), and the log lines that have a
// trace ID (logs.go). Package transport/runtime/tracedetail adds spans for SQL statements, transactions, events, flows and bodies, which
// are never exported. Secrets are removed before anything is stored (redact.go).
//
// Each node keeps only its own part of a trace, and sends nothing with the calls. When an operator opens a request, one node asks all
// others for their parts, and [Assemble] orders them (assemble.go, axis.go).
//
// docs/reference/kept-requests.md says what is kept and masked, and lists the limits.
package timeline
