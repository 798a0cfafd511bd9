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
// failed addresses, with backoff. It is separate from the health checks of package transport/check, which probe at a fixed interval.
//
// # Timeouts and retries
//
// Timeouts measure silence. The service's time is in an idleTimer (body.go), and the client's time is in the Exchange of package
// httpserver. While the gateway waits for one side, the time of the other side does not run.
//
// An Idempotency-Key header alone does not make a request safe to retry, because a second instance may not know what the first has done.
// The cost is that the client must repeat such a request itself, unless the route has "retry: {keys: true}".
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
// A gRPC call shares authentication, rate limits and the choice of an instance with other requests. The other parts are separate:
//   - grpc.go sends the call, forwards the response, and judges the instance by the status in the trailers.
//   - http2Pool (http2pool.go) keeps the HTTP/2 connections, and combines their writes.
//   - grpc_stream.go forwards the request as it arrives, and keeps its first 64 KiB for another attempt. It also checks each call once a
//     second. When the gateway stops or the caller loses access, it ends the call between two messages.
//
// A route's timeout does not end a gRPC call. The gateway has no schema, so it cannot distinguish a slow unary call from a quiet stream.
// The client's deadline decides, as it does without a gateway. The cost is that a call without a deadline waits for as long as the
// service hangs. Also, the concurrency limit covers a method only after a successful call has shown that the method is unary.
//
// # Handler modules
//
// Every gateway has a route for the prefix of each handler module (handlerRoutes in package edge). Its requests take the same steps as
// requests to a service. If the handler runs on another node, upstreamRequest picks the node and sends HTTP/1.1 to its node port. Package
// transport/adapter describes that hop, and when a retry is safe.
//
// A handler in this process runs in a new goroutine for each request, which costs about two microseconds. The client thus gets a response
// when the timeout expires, whatever the handler does, just as with a handler on another node. handler_module_test.go runs an unmodified
// application both ways, and compares everything that the application and its client see.
//
// # Preflights, headers and redirects
//
// A CORS preflight needs no access token, because browsers send none. If the route has no cors setting, the preflight goes to the
// service, and the client receives only the status and the headers for browsers. The cost is that a service that ignores the method does
// its work for a preflight too. Give such a route a cors setting, or a list of methods without OPTIONS.
//
// A header that could mislead a service is refused if clients set it on purpose, and removed if proxies add it. Dropping a method
// override would change what the request does, whereas refusing X-Real-IP would stop all requests behind a CDN. The cost is that only the
// log shows that a header was removed.
//
// A redirect to a path that the gateway already routes is not rewritten (redirect.go), because many services honor X-Forwarded-Prefix or
// send the browser to a page of another route. The cost appears when there is also a route for all paths. A service that ignores
// X-Forwarded-Prefix then gets its prefix added only to redirects that name its own address, or that lead below the request's path.
package proxy
