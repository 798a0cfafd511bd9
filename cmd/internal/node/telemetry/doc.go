// Package telemetry sets up what a process reports: the log and its level, the audit log and traces. Metrics are registered by the
// packages that count them.
package telemetry
