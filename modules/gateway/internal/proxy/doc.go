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
// The service's time starts at the end of the request. It starts again after each byte of the response, and after each interim response
// such as 102. If a response falls silent, the gateway cuts it, and "holon requests" names the setting.
//
// While no connection to an instance can be made, the gateway chooses the instance last and probes it in the background. No request thus
// waits to find out whether a machine is back. If a connection takes longer than 250 ms, the request goes to another instance.
//
// A request is lost with 502 if the service is just closing the idle connection that carries it. The default idle_timeout is therefore
// one second: gunicorn closes idle connections after 2 s, and Node, Apache and uvicorn after 5 s.
//
// A service's own error response reaches the client unchanged. For a 5xx, "holon requests TRACE_ID" names the instance and its version. A
// request whose client hangs up counts as a failure of neither the service nor the gateway.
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
// The service thus gets every byte. If the body breaks off or exceeds max_body, the service gets a read error, and the client gets an
// error or an incomplete response. If the service ends a 2xx response early and keeps its connection open, the gateway sends the rest of
// the body before it ends the response. After any other early response, the gateway discards what the client still sends, for up to 5 s.
//
// A client that waits for 100 Continue gets it from the gateway, once the request has passed authentication and the limits.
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
// service hangs. Also, the concurrency limit covers a method only after a successful call has shown that the method is unary. A
// route remembers 1,024 unary methods.
//
// The gateway speaks HTTP/2 to the service, with TLS for an https:// upstream and for a lease with the metadata "scheme": "https". It
// passes on metadata, trailers, compression, and the time that is left until the deadline. The service finds the user in the metadata
// x-holon-subject. The settings max_body, streams and idle_timeout have no effect, so the service must limit the size of messages. A
// request that is not gRPC, including gRPC-Web, gets 415 "grpc_only".
//
// Calls share the connections to an instance, which close after 90 s without calls. The gateway buffers up to 1 MiB of a response for a
// slow client. It pings after 5 minutes and 10 s of silence, which gRPC servers allow by default. On Linux, it gives up a connection
// within about 30 s after the service's machine has vanished.
//
// # When the gateway ends a gRPC call
//
//   - The client's bearer token expires or is revoked. The call ends with UNAUTHENTICATED within 5 s.
//   - The gateway stops, and the client may still send or has received a message. The call ends between two messages with UNAVAILABLE,
//     within about 2 s.
//   - The gateway stops, and the call waits for its first message. The call has the route's timeout to finish, and then ends with
//     UNAVAILABLE.
//   - The client reads nothing for a minute while the service sends. The call is reset.
//
// In the gateway's own errors, grpc-message says what happened, and grpc-retry-pushback-ms takes the place of Retry-After. The statuses
// are:
//   - UNIMPLEMENTED: no route takes the call, or the route lacks "grpc: true".
//   - UNAUTHENTICATED and PERMISSION_DENIED: the bearer token is missing or invalid, or lacks a role or a scope.
//   - RESOURCE_EXHAUSTED: the client has reached a rate limit, or has sent too much metadata.
//   - UNAVAILABLE: no instance can be reached, the node or the service is overloaded, or the gateway stops. If the connection to the
//     service broke, the message says that the call may have taken effect.
//   - DEADLINE_EXCEEDED: the deadline has passed.
//   - INTERNAL: the call is malformed, or the service reset it or sent no status.
//
// # Failures of gRPC instances
//
// UNKNOWN, INTERNAL, UNAVAILABLE, DATA_LOSS and a broken connection count as failures of an instance, for ejection and for a canary
// guard. DEADLINE_EXCEEDED counts if the call had no deadline, or if the service had the whole request for the route's timeout and sent
// no message. For a canary guard, 100 ms without a message are enough. A call that the client cancels does not count.
//
// If a call has no response after a second or at its deadline, the gateway opens another connection to the instance, at most every 5 s.
// An instance that sends nothing on that connection for 2 s is frozen, and is chosen last until it responds again. Its running calls wait
// for their deadline, or for the next ping.
//
// A call is unprocessed if there was no connection, or if the service sent GOAWAY or REFUSED_STREAM. The gateway sends such a call again,
// so a service that stops gracefully loses no calls while another instance runs. With "retry: {methods: [POST]}", a call is also retried
// once if its connection breaks before the response, or if the service responds with nothing but UNAVAILABLE.
//
// Metrics, /status and "holon requests" show each gRPC status as the HTTP status that google.rpc.Code gives for it, such as 499 for
// CANCELLED. Spans have the attribute rpc.grpc.status_code.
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
// # Preflights
//
// A CORS preflight needs no access token, because browsers send none. If the route has no cors setting, the preflight goes to the
// service, and the client receives only the status and the headers for browsers. The cost is that a service that ignores the method does
// its work for a preflight too. Give such a route a cors setting, or a list of methods without OPTIONS.
//
// # Headers
//
// A service gets the client's headers, with the exceptions in this section. The gateway drops the client's values for the headers that it
// sets itself, and for every other X-Holon- header. Host has no default port, which is 80, or 443 for https. Via names the client's
// protocol, the gateway and the route. The headers traceparent and tracestate are the client's, but name the gateway's span if the node
// sends traces. With "upgrade: true", a client may switch to a WebSocket, but to no other protocol.
//
// A header that could mislead a service is refused if clients set it on purpose, and removed if proxies add it. Dropping a method
// override would change what the request does, whereas refusing X-Real-IP would stop all requests behind a CDN. The cost is that only the
// log shows that a header was removed.
//
// The log names each removed header once for each route, up to 16 names. Unless the route lists a header in pass_headers, these rules
// apply:
//   - X-HTTP-Method-Override, X-HTTP-Method and X-Method-Override get 400 "header_refused" if they name another method than the
//     request's. Even with pass_headers, they can only replace POST, by a method that the same route takes for that path.
//   - X-User, Remote-User, X-Remote-User and X-Webauth-User get 400 "header_refused". They are only removed if a trusted proxy sent the
//     request.
//   - Headers with the client's address are removed: Forwarded, X-Real-IP, Client-IP, X-Client-IP, X-Cluster-Client-IP, True-Client-IP,
//     CF-Connecting-IP, Fastly-Client-IP and X-Envoy-External-Address.
//   - Headers with the client's identity are removed: X-Auth-Request-User, -Email and -Groups, Client-Cert and X-Client-Cert.
//   - Other X-Forwarded- headers are removed, and so are X-Original-URL, -URI and -Host, X-Rewrite-URL, X-Host and Proxy.
//   - Variables that servers take from their proxy are removed: SCRIPT_NAME, PATH_INFO, REMOTE_ADDR, AUTH_USER, SM_USER, SSL_* and
//     OIDC_*.
//
// A name with an underscore or a dot, such as api_key, reaches the service. But CGI, PHP and WSGI servers read X_Real_IP as X-Real-IP, so
// such a look-alike is treated like the name that it resembles. Look-alikes of Content-Length, Transfer-Encoding, Content-Type and
// Idempotency-Key are removed. So is a look-alike that a trusted proxy sends beside the real name, such as Remote_Groups beside
// Remote-Groups.
//
// # Paths
//
// A service gets the query and the path byte for byte, such as /100%25%20cotton.pdf. In the path, the gateway percent-encodes only
// spaces, # and bytes outside ASCII. Paths that servers read in different ways need a setting of the route:
//   - %2F gets 400 "unclear_path", unless the route has encoded_slashes or raw_paths.
//   - %252F (Jenkins needs it), %5C, a backslash, %255C, %2500, ";/" and "/;" get the same error, unless the route has raw_paths.
//   - "//" is redirected to the clean path with 307. With raw_paths, it reaches the service if it is within {rest...}.
//   - A segment "." or ".." is always redirected to the clean path. In a disguise such as %2e%2e, "..;x" or "..%2F", it always gets 400.
//
// A service may decode a path, merge slashes or drop ;parameters, and so read /a/b%2Fadmin as /a/b/admin. If that path belongs to another
// route to the same service, the client must be allowed on both routes, or gets 400. With raw_paths, this rule covers routes to any
// service.
//
// # Redirects
//
// The gateway translates Location, Content-Location and Refresh to its own paths. For example, a route has "strip: /f" and the upstream
// http://10.0.0.1:9000, and the client requests /f/dir:
//
//	the service writes                                the client gets
//	http://10.0.0.1:9000/login                        /f/login
//	/dir/ or /dir/1, below the requested path         /f/dir/ or /f/dir/1
//	/login                                            /login if a route or a module takes that path, else /f/login
//	/f/login, because it honors X-Forwarded-Prefix    the same
//	another host, the gateway's, or a relative path   the same
//
// The gateway also undoes the path of an upstream's URL, and a rewrite that ends with the {rest...} of the route's path. If a redirect
// does not begin with the path that these add, only the service's address is removed from it.
//
// A redirect to a path that the gateway already routes is not rewritten (redirect.go), because many services honor X-Forwarded-Prefix or
// send the browser to a page of another route. The cost appears when there is also a route for all paths. A service that ignores
// X-Forwarded-Prefix then gets its prefix added only to redirects that name its own address, or that lead below the request's path.
package proxy
