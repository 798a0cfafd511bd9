// Package telemetry sets up a process's log, audit log and traces.
//
//   - [NewLogger] creates the log. Its [LogLevel] can change while the node runs.
//   - [AuditHandler] copies log entries with [AuditKey] to the [AuditLog] file.
//   - [NewTraceExporter] configures OpenTelemetry from the standard OTEL variables (tracing_env.go, tracing_export.go).
//   - globals.go and metrics.go connect the libraries' global logger, tracer and metrics registry to the node's own.
//
// Each metric is registered by the package that counts it, not here.
//
// docs/reference/telemetry.md lists the variables, and has the rules for the logs and the globals.
//
// # Logs
//
// "holon log-level --for" restores the level by itself, because a forgotten debug level is otherwise noticed only on the bill for the
// logs.
//
// # Traces
//
// Traces use OpenTelemetry's variables instead of holon's settings, because an operator who collects traces has already set them for every
// program. The cost is that there are two ways to configure a node. Spans are recorded only if a collector is configured, or for the
// console with keep_requests (see package timeline). Only OTLP over HTTP is supported.
package telemetry
