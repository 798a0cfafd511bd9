package web

import (
	"context"
	"net/http"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
)

// Authenticator returns the principal of a token. Its error is Unauthenticated for an invalid token, and Unavailable if it cannot
// check the token. A program supplies its own in gatewayfx.Options.
type Authenticator interface {
	Authenticate(ctx context.Context, token string) (contract.Principal, error)
}

// TokenOf returns the token that the request came with, on a route with NeedsToken. It returns "" if there is none. On a Public route the
// token may be invalid: check that the context has a principal.
func TokenOf(ctx context.Context) string { return httpapi.TokenOf(ctx) }

// Cookie lets browsers send their token in an HttpOnly cookie. The gateway then refuses requests from other sites that could change
// something. Routes set the cookie with SetTokens.
//
// docs/reference/cookies.md says when the cookies are set and read, and which origins may use them.
type Cookie struct {
	// Name is the name of the cookie with the access token. If it is empty, no cookies are used. The refresh token goes into the
	// cookie Name + "_refresh".
	Name string
	// Domain shares the cookie with subdomains. By default only the gateway's host gets it.
	Domain string
	// SameSite is http.SameSiteLaxMode by default.
	SameSite http.SameSite
	// TrustedOrigins are other origins whose pages may use the cookie, such as "https://app.example.com". The origins of the gateway's
	// CORS settings are trusted too, if those allow credentials. A page that uses fetch needs those CORS settings in any case.
	TrustedOrigins []string
}

// Tokens holds the access and refresh tokens that SetTokens stores in a browser's cookies.
type Tokens struct {
	// Access is the token that authenticates requests. Refresh may be empty.
	Access, Refresh string
	// AccessTTL and RefreshTTL say how long the browser keeps each token. 0 means until the browser is closed.
	AccessTTL, RefreshTTL time.Duration
}

// SetTokens stores the tokens in the browser's cookies. Call it in the handler of a route that was added with Add. It does nothing if
// the gateway has no Cookie, or if the request came from an origin that is not trusted.
func SetTokens(ctx context.Context, t Tokens) {
	httpapi.SetTokenCookies(ctx, t.Access, t.Refresh, t.AccessTTL, t.RefreshTTL)
}

// ClearTokens deletes the token cookies from the browser, even if the handler then returns an error. Call it in the handler of a route
// that was added with Add.
func ClearTokens(ctx context.Context) { SetTokens(ctx, Tokens{}) }

// RefreshTokenOf returns the refresh token in the request's cookie, "" if there is none. A route that uses it should keep the new tokens
// out of its response body, where scripts could read them.
func RefreshTokenOf(ctx context.Context) string { return httpapi.RefreshTokenOf(ctx) }
