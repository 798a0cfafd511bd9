// Package telemetry sets up a process's log, audit log and traces.
//
//   - [NewLogger] creates the log. Its [LogLevel] can change while the node runs.
//   - [AuditHandler] copies log entries with [AuditKey] to the [AuditLog] file.
//   - [NewTraceExporter] configures OpenTelemetry from the standard OTEL variables (tracing_env.go, tracing_export.go).
//   - globals.go and metrics.go connect the libraries' global logger, tracer and metrics registry to the node's own.
//
// Each metric is registered by the package that counts it, not here.
package telemetry
