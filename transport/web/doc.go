// Package web adds a module's HTTP routes. docs/http.md shows them in use. A module's author needs only these names:
//   - [Surface], [API], [Add] and [Route] add typed routes. [Access], [SignedIn] and [Public] say whether a client must sign in.
//   - [FromBody], [FromParams], [Reply] and [JSON] make a route's handler from a method.
//   - [AddStream] and [Stream] add a route that streams its response.
//   - [ClientOf], [TokenOf] and [OnceOf] return the client's address, bearer token and idempotency key.
//   - [OpenStream] and [WriteProblem] begin a stream and send an error in an http.Handler.
//   - [Cookie], [Tokens], [SetTokens], [ClearTokens] and [RefreshTokenOf] keep access and refresh tokens in cookies.
//   - [Authenticator], [ErrorsAs], [Problem], [FieldError], [ErrNoToken] and [ErrorPage] fit the gateway to a program's own API.
//
// The other names are holon's machinery. They stay compatible, but a module does not need them. The gateway uses them to serve the routes
// with their OpenAPI document, problem+json errors, authentication, idempotency keys and limits. The package depends on no module and has
// no business rules.
//
// # Values of parameters and fields
//
// A handler gets the values that the client sent, or the client gets 422.
//   - Names are case-sensitive. "Title" is an unknown member if the field is called "title".
//   - A number that does not fit its field gets 422, and so do NaN and Inf.
//   - A list gets both values from ?id=1,2 and from ?id=1&id=2. With the tag query:"id,explode", a comma is part of a value.
//   - A list leaves out empty values, as in ?id=&id=2. With explode or in a form, the client gets 422 if the first value is empty and
//     another is not.
//   - Different values for a parameter that is not a list get 422. There are two exceptions: the lines of a header are joined with commas
//     for a string, and only one of two cookies counts.
//   - A bool is true for ?exact and for ?exact=true.
//   - A field with a default keeps false, 0 or "" if the client sent that value. The default applies at any depth of the body if the
//     value is missing, or if it is null and the field lacks the tag nullable:"true".
//   - An empty parameter, such as ?limit=, gets its default. Only a string in a form stays empty.
//   - A JSON body or a form with "Content-Encoding: gzip" gets 415. An input with RawBody []byte and no Body gets the compressed bytes.
//   - An input with both Body and RawBody []byte also gets the bytes as they were sent, so that the handler can check a signature.
//
// # Fields that cannot work
//
// At its start, the gateway warns about each of these declarations:
//   - A field with a json tag beside Body, or in place of Body. Move the field into the struct Body.
//   - Parameters in an embedded pointer, in a struct of an unexported type, or in a struct with a field name. Embed a struct of an
//     exported type.
//   - A parameter such as []uuid.UUID, []UserID or []bool. A request with that parameter gets 422. Use []string, []int64, or a struct
//     with UnmarshalText.
//   - An integer parameter with the tag enum or with UnmarshalText. Use the tags minimum and maximum, or a string.
//   - A number or bool with the tag json:",string". Use a type with MarshalText and UnmarshalText.
//   - A form tag outside huma.MultipartFormFiles. Use a form, as the next section describes.
//
// # Uploads and forms
//
// The type of the input's field RawBody decides what a route accepts:
//   - huma.MultipartFormFiles[T] accepts multipart/form-data and application/x-www-form-urlencoded. The tags of T validate the form, and
//     unknown fields are ignored. The handler can read a file until it returns.
//   - multipart.Form accepts the same media types, without validation.
//   - []byte accepts any media type, and holds the body in memory.
//
// The gateway first checks the bearer token and the rate limits, then reads the whole body, and only then starts [Route.Timeout]. Up to 1
// MiB of a form's files stays in memory. The rest goes to a file in TMPDIR, which is deleted when the handler returns.
//
// The client gets 413 for a form beyond its limits, 415 for another media type, and 507 if TMPDIR is full. It gets 400 if the form is
// incomplete, or if a field or a file name is not UTF-8. The check of a repeated Idempotency-Key compares a form's fields and files, so a
// retry may use another multipart boundary.
//
// An output whose Body is a []byte is sent as it is. Its tag contentType names the media type for the OpenAPI document.
//
// # Errors of a route
//
// A module's methods return a status.Error, because no other error survives a call. A route's handler may return any of these errors:
//   - A status.Error. The response keeps its message and hint, and has its reason as "code". Each field from WithField becomes an item of
//     "errors".
//   - An error of huma, such as huma.Error404NotFound. The response keeps the status, the message and the errors that were passed, but
//     not their values. From status 500 on, a passed error that is not a huma.ErrorDetail goes only to the log.
//   - An error of any type with the method GetStatus() int. The response has that status, Error() as "detail", the type's JSON members,
//     and the headers from GetHeaders().
//   - huma.ErrorWithHeaders around any of these errors, which adds headers to the response.
//
// Any other error becomes 500, and so does a response that cannot be encoded, such as a response with NaN. The log has the cause. Metrics
// count all errors by their status. "holon requests --refused" lists a 401 or 403 that a handler returns as an error of huma or of its
// own type.
//
// # The OpenAPI document
//
// The document shows the API's title and the program's version. It describes the program's authorization schemes, its cookie, the schema
// and media type of its errors, and forms. A route's roles appear in its 403 response. A schema is named after its module and its Go
// type, such as OrderItem. If another type already has that name, a number is appended.
//
// With the setting "gateway.docs: false", the paths /docs, /openapi.json and / go to the handler module with the prefix /, if there is
// one.
//
// The remaining sections describe the machinery.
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
//     request for a proxied service or a handler module goes to its [ProxyRoute] (proxyroute.go). All other requests go to the route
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
// the same place, and no proxied service receives the cookie. The cost is that a handler module cannot read the refresh cookie.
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
