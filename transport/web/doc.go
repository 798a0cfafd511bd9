// Package web adds a module's HTTP routes. Pass modules.Routes a function that takes an *[API], as docs/http.md shows.
//
//   - [Bind] adds a [Route] that calls a method. [Access], [SignedIn] and [Public] say whether a client must sign in.
//   - [Add] adds a route with a handwritten handler, which [Reply] and [JSON] keep short.
//   - [AddStream] and [Stream] add a route that streams its response. [IsRecheck] tells a middleware that the stream is already open.
//   - [ClientOf], [TokenOf] and [OnceOf] return the client's address, bearer token and idempotency key.
//   - [OpenStream] and [WriteProblem] begin a stream and send an error in an http.Handler.
//   - [Cookie], [Tokens], [SetTokens], [ClearTokens] and [RefreshTokenOf] keep access and refresh tokens in cookies.
//   - [Authenticator], [ErrorsAs], [Problem], [FieldError], [ErrNoToken] and [ErrorPage] fit the gateway to a program's own API.
//
// docs/reference/routes.md has the rules for parameters, forms and errors. The workings begin at transport/runtime/http/httpapi.
package web
