// Package proxy is the gateway's reverse proxy. It forwards requests to outside services and to handler modules, which are modules
// made from an http.Handler. It is holon's machinery. Package routes decides which route a request takes, and the gateway supplies
// authentication and limits through [Params].
//
// The [Router] (router.go) holds the route table, and builds the parts that serve each route. A request passes them in this order:
//   - handler (handler.go) has the sanitizer (sanitizer.go) check the request, and then admits it.
//   - forwarder (forwarder.go), or grpcCall (grpc.go) for a gRPC call, has the rewriter (rewrite.go) build the outgoing request.
//     A handler module in this process is called directly (local.go).
//   - upstreamRequest (upstream_request.go) picks an instance from the route's [Service] (service.go), and sends the request. It tries
//     another instance if the first did not receive the request, or if a retry is safe.
//   - The forwarder copies the response to the client, or failureReporter (errors.go) explains the failure.
//
// docs/reference/proxy.md has the rules for headers, paths, redirects and timeouts, and docs/reference/grpc.md those for gRPC.
//
// # Connections to services
//
// Clients may speak HTTP/2, but a service gets HTTP/1.1 unless its route is for gRPC. There are two HTTP/1.1 clients, and FuzzResponses
// checks that both produce the same response, whatever the service sends:
//   - The fast path (internal/http1) sends a request that has no body or a body of up to 16 KiB, unless the request is an upgrade, the
//     route has streams, or an instance uses TLS. It works on the request's own goroutine.
//   - httputil.ReverseProxy with net/http's transport (transport.go) sends all other requests. The transport runs two more goroutines for
//     each connection, so a response can arrive before the request has ended.
//
// Requests to services pass net/http's server, as requests to modules do, so that one parser reads everything that clients send. The cost
// is that even a bare proxy on that server takes about twice the CPU time of nginx (docs/performance.md has the figures). net/http also
// writes the requests on both paths, because a custom writer would be a second implementation of HTTP. That costs a few percent of the
// proxy's CPU time.
//
// Each new connection to a service is checked against the node's own ports, because a host name can resolve to such a port at any time.
// addrMonitor (reachability.go) tracks which addresses accept connections. It learns from the dials of requests, and probes only new and
// failed addresses, with backoff. It is separate from the health checks of package transport/runtime/http/check, which probe at a fixed
// interval.
//
// # Timeouts and retries
//
// Timeouts measure silence. The service's time is in an idleTimer (body.go), and the client's time is in the Exchange of package
// httpserver. While the gateway waits for one side, the time of the other side does not run.
//
// # Responses that begin during an upload
//
// A response may begin before the request body has ended. By default, net/http then loses bytes in three places:
//   - The server discards up to 256 KiB of the body. The proxy therefore enables full duplex for each body that it does not buffer. The
//     client's HTTP/1.1 connection ends with such a response, so that the remainder of the body cannot be read as a request.
//   - The transport drops the response when a write fails. duplexConn (duplex.go) holds the write error back until the response has been
//     read.
//   - The transport closes the connection 50 ms after the response. duplexConn keeps the connection open until the body has been sent.
//
// # gRPC
//
// The calls of routes with grpc: true and those of modules take one path. A module also takes gRPC-Web and Connect. A call shares
// authentication, rate limits and the choice of an instance with other requests. The other parts are separate:
//   - grpcCall (grpc.go) passes the call to a module's handler in this process, or sends it by HTTP/2. It then judges the instance.
//   - http2Pool (http2pool.go) keeps the HTTP/2 connections, and combines their writes.
//   - replayableBody (grpc_request.go) forwards the request as it arrives, limits its size, and keeps its start for another attempt.
//   - callWriter (grpc_response.go) passes the response on, and finds its status.
//   - grpcCallWatcher (grpc_watcher.go) checks each call to a service once a second. When the gateway stops or the caller loses
//     access, it ends the call between two messages.
//
// A module's methods are known from their descriptors (grpc_method.go). For a service, the gateway must guess which ones are streams.
//
// # Handler modules
//
// Every gateway has a route for the prefix of each handler module (handlerRoutes in package edge). Its requests take the same steps as
// requests to a service. If the handler runs on another node, upstreamRequest picks the node and sends the request to its node port.
// Package transport/runtime/http/adapter describes that hop, and when a retry is safe.
//
// A handler in this process runs in a new goroutine for each request, which costs about two microseconds. The client thus gets a response
// when the timeout expires, whatever the handler does, just as with a handler on another node. handler_module_test.go runs an unmodified
// application both ways, and compares everything that the application and its client see.
//
// A request without a timeout needs no such goroutine. That covers a public handler with AsSent (direct.go), and gRPC calls.
package proxy
