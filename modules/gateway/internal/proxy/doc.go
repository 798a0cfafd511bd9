// Package proxy is the gateway's reverse proxy. It forwards requests to outside services and to handler modules, which are modules
// made from an http.Handler. It is holon's machinery. Package routes decides which route a request takes, and the gateway supplies
// authentication and limits through [Params].
//
// The [Router] (router.go) holds the route table, and builds the parts that serve each route. A request passes them in this order:
//   - handler (handler.go) has the sanitizer (sanitizer.go) check the request, and then admits it.
//   - forwarder (forwarder.go), or grpcForwarder (grpc.go) for a gRPC call, has the rewriter (rewrite.go) build the outgoing request.
//     A handler module in this process is called directly (local.go).
//   - upstreamRequest (upstream_request.go) picks an instance from the route's [Service] (service.go), and sends the request. It tries
//     another instance if the first did not receive the request, or if a retry is safe.
//   - The forwarder copies the response to the client, or failureReporter (errors.go) explains the failure.
//
// Simple requests take the fast path, the client in internal/http1. Other HTTP requests use net/http's transport (transport.go,
// duplex.go), and gRPC calls use http2Pool (http2pool.go). addrMonitor (reachability.go) probes unreachable addresses in the
// background. docs/design/http.md gives the reasons for this design.
package proxy
