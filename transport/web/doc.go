// Package web adds a module's HTTP routes. Begin with [Surface], [Add] and [Route]; [AddStream] adds a stream. docs/recipes.md shows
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
package web
