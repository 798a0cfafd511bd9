// Package timeline keeps a node's recent traces in memory, and joins the parts from all nodes to one time line. The console and
// holon requests show that time line.
//
// The package records nothing itself. A [Store] receives the spans that a collector would get (spans.go), and the log lines that have a
// trace ID (logs.go). Package transport/tracedetail adds spans for SQL statements, transactions, events and bodies, which are
// never exported. Secrets are removed before anything is stored (redact.go).
//
// Each node keeps only its own part of a trace, and sends nothing with the calls. When an operator opens a request, one node asks all
// others for their parts, and [Assemble] orders them (assemble.go, axis.go).
//
// # What is kept
//
// With keep_requests at 0 no spans exist. The store then keeps only the causes of internal errors, for the last 200 traces that had one.
//
// With keep_requests at N, a node keeps its last N traces. It also keeps the last N traces that failed or were slow on that node, so
// that a busy node does not evict them. Each of the two lists holds at most 32 MiB. One trace holds at most 512 KiB on each node, and
// takes no more SQL statements and log lines after half of that. A trace counts as new again when it grows or is viewed.
//
// Health checks on the public port count as traces, and so do the events of timers and the program's own outermost spans.
//
// A trace that is slow on one node may be ordinary on another node, which then forgets its part earlier. The time line marks such a call.
// A node also loses its parts when it restarts.
//
// # Secrets
//
//   - No header is kept, apart from Content-Type. SQL has neither its arguments nor its literals.
//   - A body is kept only if it is valid JSON or a URL-encoded form, of at most 16 KiB.
//   - A JSON member, a form field, a parameter of the query or the path, and a log attribute are masked if the name suggests a secret.
//   - A segment of a path that no parameter of the route names is masked if it has 20 characters or more, and looks like a token.
//   - Every URL loses all but its scheme and host, because links in mails are credentials.
//   - Every text loses the secrets that the log hides too, such as API keys and signed tokens.
//
// A secret in free text, or under a harmless name, cannot be recognized. A logged struct is kept as JSON, as in the JSON log, so a field
// that hides itself only in its String method is not hidden. Like the reason of a parked event, an error's text needs no admin token.
//
// # Limits of the time line
//
// A log line belongs to a request only if it was logged with the request's context, at a level that the node logs. On PostgreSQL, a
// statement that storage.ExecOne has delayed shows almost no time, and its time is in the transaction. A node has no spans if a module
// supplies its own trace.TracerProvider, and nothing inside a span from a provider that the program has set itself.
package timeline
