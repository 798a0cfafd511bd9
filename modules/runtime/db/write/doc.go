// Package write carries a write from its caller to an engine. Begin at [Request], which describes the whole path. The [Gate] admits each
// request, and holds the settings and the [Metrics] of a module's writes.
package write
