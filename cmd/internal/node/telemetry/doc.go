// Package telemetry sets up a process's log, audit log and traces.
//
//   - [NewLogger] creates the log. Its [LogLevel] can change while the node runs.
//   - [AuditHandler] copies log entries with [AuditKey] to the [AuditLog] file.
//   - [NewTraceExporter] configures OpenTelemetry from the standard OTEL variables (tracing_env.go, tracing_export.go).
//   - globals.go and metrics.go connect the libraries' global logger, tracer and metrics registry to the node's own.
//
// Each metric is registered by the package that counts it, not here.
//
// # Logs
//
// The log has *** in place of secrets that can be recognized by their form: credentials in URLs and database addresses, join tokens, API
// keys, signed access tokens and private keys. The errors of commands and "holon config show" hide the same secrets.
//
// "holon log-level --for" restores the level by itself, because a forgotten debug level is otherwise noticed only on the bill for the
// logs.
//
// The audit log has one JSON object on each line, and keeps at most six files. It records nodes that joined or were refused, operators'
// commands, drains, moves, pulled canary versions, renewed certificates, and each API key when a gateway first sees it. The node's log
// has the same lines, with the attribute "audit".
//
// # Traces
//
// Traces use OpenTelemetry's variables instead of holon's settings, because an operator who collects traces has already set them for
// every program. The cost is that there are two ways to configure a node. Spans are recorded only if a collector is configured, or
// for the console with keep_requests (see package timeline). Only OTLP over HTTP is supported, because the other protocol would make holon
// depend on gRPC for this alone.
//
// Each attempt to reach a service has a client span "proxy ROUTE", which ends when the response begins. Its attributes server.address,
// server.port, holon.instance and holon.instance.version name the instance. holon.instance is the ID of the instance's lease, or its
// index in the route's upstreams.
//
// # Supported OTEL variables
//
// A value that the node cannot use, such as the protocol grpc, causes a warning and never stops the node. A variable that begins with
// OTEL_EXPORTER_OTLP_TRACES_ overrides the variable of the same name without TRACES_.
//   - OTEL_EXPORTER_OTLP_ENDPOINT turns tracing on. A user name or a query in the URL is not sent.
//   - OTEL_TRACES_EXPORTER=otlp turns tracing on too. Without an endpoint, the spans go to http://localhost:4318.
//   - OTEL_TRACES_EXPORTER=none and OTEL_SDK_DISABLED=true each turn tracing off.
//   - OTEL_EXPORTER_OTLP_HEADERS is a list of name=value, separated by commas and with URL-encoded values. A warning names an invalid
//     entry only by its number, because the entry may be a secret.
//   - OTEL_EXPORTER_OTLP_PROTOCOL is http/protobuf or http/json.
//   - OTEL_EXPORTER_OTLP_COMPRESSION is none or gzip.
//   - OTEL_EXPORTER_OTLP_INSECURE overrides the endpoint's scheme, with a warning if the two differ.
//   - OTEL_EXPORTER_OTLP_TIMEOUT, OTEL_EXPORTER_OTLP_CERTIFICATE, OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY
//     work as OpenTelemetry defines them.
//   - OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES describe the node. The default name is holon.
//   - OTEL_TRACES_SAMPLER is always_on, always_off or traceidratio, each with or without the prefix parentbased_. OTEL_TRACES_SAMPLER_ARG
//     is the ratio.
//   - The variables that begin with OTEL_BSP_ allow a queue of up to 1,048,576 spans, and durations of up to a day.
//   - The variables that end in _LIMIT limit a span's attributes, events and links. A negative number means no limit.
//   - OTEL_PROPAGATORS has no effect, because holon uses only tracecontext. Another propagator causes a warning.
//
// # Go's globals
//
// A node connects the globals that libraries use. Commands other than "run" leave the global logger and tracer alone.
//   - slog's default logger writes to the node's log, with the context's trace_id and without secrets. Package log writes there at level
//     info, but log.Fatal and log.Panic at level error. The node changes neither logger if the program has called slog.SetDefault or
//     log.SetOutput before cmd.Main.
//   - otel.Tracer records spans below the request's span while tracing is on, unless the program has called otel.SetTracerProvider.
//   - A client with otelhttp sends the header traceparent even while tracing is off, unless the program has called
//     otel.SetTextMapPropagator.
//   - /metrics includes Prometheus's default registry. The node leaves out a metric that cannot be collected, or that has the name of one
//     of its own metrics. It logs a warning, and the scrape succeeds.
//
// Constructors run again when their module restarts, and several times in some commands. When a constructor first panics because its
// metric is already registered, holon wraps prometheus.DefaultRegisterer and runs the constructors again (see
// modules/internal/defaultmetrics). It does not wrap a registerer that the program has set. Package modulestest wraps the registerer in
// the same way. From then on:
//   - MustRegister and promauto replace an equal collector instead of panicking, so a constructor's counter begins at 0 again.
//   - Register still returns an AlreadyRegisteredError.
//   - prometheus.DefaultRegisterer is no longer a *prometheus.Registry. prometheus.DefaultGatherer is still that registry.
package telemetry
