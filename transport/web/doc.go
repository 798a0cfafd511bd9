// Package web adds a module's HTTP routes. Begin with [Surface], [Add] and [Route]; [AddStream] adds a stream. docs/modules.md shows
// them in use, and docs/reference.md lists the names that an author needs.
//
// The other names are holon's machinery. The gateway uses them to serve the routes with their OpenAPI document, problem+json errors,
// authentication, idempotency keys and limits. The package depends on no module and has no business rules.
//
// # The parts
//
// [New] builds an [API], which has three parts:
//   - The routes. routeTable (routetable.go) registers each route with huma, the library that parses and validates requests, and keeps
//     the OpenAPI document.
//   - The server. [Server] (server.go) owns the connections. dispatcher (dispatch.go) runs the steps that all requests share, and
//     routeChain (chain.go) runs the steps of one route.
//   - The recorder. requestObserver (observer.go) traces and logs each request, and passes failed and slow requests to the [Recorder]
//     (recorder.go). Package internal/routestats counts and samples the requests of each route.
//
// # The path of a request
//
//   - Package transport/internal/httpserver accepts the connection, reads the request's headers and calls serverHandler.Serve. That
//     method wraps the ResponseWriter in a response (response.go), which carries the request's state from here on, and calls
//     [API.ServeHTTP].
//   - dispatcher.serve makes the request wait if the node is overloaded (overload.go). Then it assigns a request ID, starts the trace
//     and runs [Params.Middleware].
//   - dispatcher.route checks the size of the headers and moves a token from a cookie into the Authorization header (cookie.go). A
//     request for a proxied service or a plain handler goes to its [ProxyRoute] (proxyroute.go). All other requests go to the route
//     table's http.ServeMux.
//   - The mux calls huma, which first runs the steps that routeChain.steps lists: [Admit] (admit.go) for authentication and the
//     [Guard]'s rate limits, the roles, [Surface.Middleware] (middleware.go), reading the body (body.go) and the Guard's concurrency limits.
//   - Huma fills and validates the input struct. The closure in addRoute then calls the function that the module passed to [Add], and
//     converts an error into a [Problem] (problem.go).
//   - routeTable.encodeResponse encodes the output or the problem, and huma writes it. response.prepareHeaders adds the CORS, cache and
//     connection headers just before the status is sent.
//   - As the calls return, routeChain.measureRequest counts the request, and requestObserver.endRequest ends the span and records the request.
//
// A step that rejects a request sends the error with writeProblem (errors.go), and the later steps do not run.
//
// # Reasons for this order
//
// Authentication comes before validation, so that error messages show a route's schema only to callers who may use the route. The gateway
// finds out who the user is, and the module's core decides what that user may do. During a long request, [RecheckAccess] repeats the
// check of the caller's access.
//
// The access token moves from its cookie into the Authorization header before routing. All kinds of routes thus find the access token in
// the same place, and no proxied service receives the cookie. The cost is that a plain handler cannot read the refresh cookie.
//
// # Conventions of the API
//
//   - A [Problem] has no "instance" member. The trace ID identifies the occurrence, and the client knows the path.
//   - The API assigns the request ID itself (see [RequestIDHeader]), but it continues the trace of a valid traceparent header.
//   - If the reply of a module is lost, the client gets 504 with the code "outcome_unknown". It does not get 503, because 503 promises
//     that nothing was done.
//   - A request with an unknown JSON member is refused, because the member is often a typing error (but see Route.Lenient). Responses may
//     gain members in a later release, so clients must accept unknown members.
//   - The lists of holon's own modules always have the member next_cursor, which is empty on the last page. A client thus needs only one
//     test.
//   - An Idempotency-Key header reaches the handler as a contract.Once (see [OnceOf]), which holds the idempotency key and a hash of the
//     path and the raw body. The module stores the reply itself, with package modules/storage/idempotency.
package web
