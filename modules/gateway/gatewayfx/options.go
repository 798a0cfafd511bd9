package gatewayfx

import (
	"fmt"
	"net/http"
	"reflect"

	"go.uber.org/fx"

	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/runtime/edge"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/web"
)

// Options adapts the gateway to a program's own API. The zero value gives the same gateway as Module. docs/http.md has examples.
type Options struct {
	// Title names the API in the OpenAPI document, on /docs and on the front page. The default is the program's name.
	Title string
	// Description is the introductory text of the OpenAPI document, in Markdown. The default lists the errors that any route may
	// return.
	Description string
	// License is the SPDX identifier of the API's license. By default the document names none.
	License string
	// Schemes are the accepted schemes of the Authorization header, such as "Token". The default is "Bearer" alone.
	//
	// The schemes apply to typed routes, streams, handler modules and routes to services. Bearer works only if it is listed. The header
	// WWW-Authenticate names all schemes, with Title as its realm. Hints, a session's token_type and modulestest.Request.Token use the
	// first scheme.
	Schemes []string
	// Cookie lets browsers send their token in a cookie.
	Cookie web.Cookie
	// Authenticator replaces the built-in check of tokens. It is an fx constructor that returns a web.Authenticator. The constructor
	// may take the clients of other modules. It may also take a web.Authenticator, and then receives the built-in authenticator
	// as a fallback.
	//
	// The authenticator runs for every request with a bearer token, and every 3 seconds for an open stream. holon does not cache its
	// results. Its calls have the gateway as their caller, and no principal. Rate limits count by the subject that it returns.
	//
	// If the authentication fails, the client's response depends on what the authenticator returned:
	//   - sql.ErrNoRows, or an error with the code NotFound, Invalid or Malformed, becomes 401 "invalid_token".
	//   - So does a principal whose subject is empty or begins with "module:". The log has the cause.
	//   - A timeout, a network error or a database's failure becomes 503 "sign_in_unchecked". So do the codes StorageFull and
	//     Unimplemented.
	//   - Any other status.Error, such as Unauthenticated or Unavailable, reaches the client unchanged.
	//   - Any other error or a panic becomes 500. The log has the cause.
	//
	// 503 and 429 mean that the token could not be checked, and fail a public route too. After any other error, a public route runs
	// without a user. So return Unavailable for an outage that holon may not recognize. An open stream ends at once with 401 or 403,
	// and otherwise when the checks have failed for a minute.
	Authenticator any
	// Identify returns the user of a request by the program's own rules, such as a session cookie. If it returns the zero Principal,
	// http.ErrNoCookie or sql.ErrNoRows, the gateway checks the request's token as usual. Its other errors are treated like those of the
	// Authenticator.
	//
	// It runs for every route that needs or accepts a user, and every 3 seconds while a request that needs a user is open. It also runs
	// for a public handler, which is treated like a public route, and whose calls are then made for that user. It gets the headers as
	// they were sent, so it must not trust one that a client can forge. It cannot read the body, and must return when the request's
	// context ends.
	//
	// With Identify or an Authenticator, the user module's sign-up is closed unless the setting user.sign_up_closed is false.
	Identify func(*http.Request) (contract.Principal, error)
	// Needs names modules that the gateway needs. The modules whose clients the Authenticator takes need not be listed.
	Needs []string
	// Errors sets the format of error response bodies. Create a format with web.ErrorsAs. The default is RFC 9457 problem details.
	Errors web.ErrorFormat
	// ErrorPage writes errors as HTML for browsers. By default, they get the same JSON as other clients.
	ErrorPage web.ErrorPage
	// Lenient makes the routes that modules declare ignore unknown query parameters and unknown members of JSON bodies. By default
	// such requests are rejected.
	Lenient bool
	// Middleware lists HTTP middleware that wraps the whole gateway. The first entry is the outermost. All entries run before routing,
	// CORS, authentication and rate limits.
	//
	// The middleware also sees /docs and unknown paths, and may rewrite paths, add headers, or respond with web.WriteProblem. It does not
	// see requests that are refused for overload or are not valid HTTP. A wrapper of the http.ResponseWriter needs an Unwrap method, or
	// streams and WebSockets fail.
	Middleware []func(http.Handler) http.Handler
}

// hasOwnSignIn reports whether the program's own code decides who a request's user is.
func (o Options) hasOwnSignIn() bool { return o.Authenticator != nil || o.Identify != nil }

// authentication returns the fx option that provides the gateway's edge.Authenticator. It uses Options.Authenticator if that is set,
// and otherwise the built-in authenticator.
func (o Options) authentication() fx.Option {
	if o.Authenticator == nil {
		return wiring.Provide(func(g *auth.Authenticator) edge.Authenticator { return g })
	}
	t := reflect.TypeOf(o.Authenticator)
	if t.Kind() != reflect.Func || t.NumOut() == 0 || !t.Out(0).Implements(reflect.TypeFor[web.Authenticator]()) {
		return fx.Error(fmt.Errorf("gatewayfx.Options.Authenticator must be a constructor such as func(builtin web.Authenticator) web.Authenticator, not a %s", t))
	}
	return wiring.Group(
		wiring.Provide(func(g *auth.Authenticator) web.Authenticator { return g }, edge.WrapCustomAuthenticator),
		wiring.ProvideAs[edge.CustomAuthenticator](o.Authenticator),
	)
}
