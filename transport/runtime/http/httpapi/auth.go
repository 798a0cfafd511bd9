package httpapi

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"holon/transport/contract"
	"holon/transport/runtime/calls/tenantroles"
	"holon/transport/status"
)

// Authenticator returns the principal of a token. Its error is Unauthenticated for an invalid token, and Unavailable if it cannot
// check the token.
//
// The gateway's package auth (modules/gateway/internal/auth) implements it, unless the program supplies its own in
// gatewayfx.Options.Authenticator. The gateway's edge.New passes it to [New] as Params.Auth.
type Authenticator interface {
	Authenticate(ctx context.Context, token string) (contract.Principal, error)
}

// The error codes of a WWW-Authenticate challenge (RFC 6750, section 3.1).
const (
	faultInvalidRequest = "invalid_request"
	faultInvalidToken   = "invalid_token"
	// FaultScope means that the token is valid, but does not permit this request.
	FaultScope = "insufficient_scope"
)

type tokenKey struct{}

// TokenOf returns the checked token of a request to a route with NeedsToken, or "".
func TokenOf(ctx context.Context) string {
	if id, ok := ctx.Value(requestIdentityKey{}).(*requestIdentity); ok && id.found.Load() {
		return "" // the principal does not come from the token, which nothing has checked
	}
	token, _ := ctx.Value(tokenKey{}).(string)
	return token
}

// SchemeOf returns the Authorization scheme with which clients should send tokens to the API that serves this request: the first of
// Params.Schemes, or Bearer.
func SchemeOf(ctx context.Context) string { return authAndErrorSettingsOf(ctx).schemes[0] }

// ErrNoToken is the cause of a 401 for a request without a token. A custom error format (see ErrorsAs) can test errors.Is(p,
// ErrNoToken), to distinguish this case from a token that is malformed, invalid or expired.
var ErrNoToken = errors.New("the request has no token")

// Identify returns the principal of the token in an Authorization header. It accepts the schemes of the API that serves the context's
// request. If the token is malformed or invalid, the error has the details for a WWW-Authenticate challenge.
func Identify(ctx context.Context, a Authenticator, header []string) (contract.Principal, error) {
	return authAndErrorSettingsOf(ctx).authenticateToken(ctx, a, header)
}

// authenticateToken returns the principal that Params.Identify finds, or else that of the token in an Authorization header. If the API
// has no sign-in route, it replaces any hint in the error that would suggest that route. The errors of both checks have passed through
// classifyAuthError.
func (cv *authAndErrorSettings) authenticateToken(ctx context.Context, a Authenticator, header []string) (contract.Principal, error) {
	if p, err := identifyRequest(ctx); err != nil || !p.Anonymous() {
		return p, err
	}
	token, err := cv.parseToken(header)
	if cv.identify != nil && errors.Is(err, ErrNoToken) {
		err = status.New(status.Unauthenticated, "", "this route needs a signed-in user").With(status.DetailHint, "sign in first").WithCause(ErrNoToken)
	}
	if err != nil {
		return contract.Principal{}, err
	}
	p, err := a.Authenticate(ctx, token)
	p.Roles = tenantroles.Remove(p.Roles) // only a TenantAccess may give them
	err = classifyAuthError(ctx, cv.errors.log, err)
	if status.CodeOf(err) == status.Unauthenticated {
		e := status.From(err).With(status.DetailTokenFault, faultInvalidToken)
		if !cv.hasSignInRoute && strings.Contains(e.Details[status.DetailHint], signInRoute) {
			e = e.With(status.DetailHint, "sign in again")
		}
		err = e
	}
	return p, err
}

// parseToken returns the token in an Authorization header with one of the API's schemes. If there is none, it returns Unauthenticated
// with a hint.
func (cv *authAndErrorSettings) parseToken(header []string) (string, error) {
	if len(header) == 0 || header[0] == "" {
		hint := "send it as "
		if cv.hasSignInRoute {
			hint = "get one from " + signInRoute + " and " + hint
		}
		return "", status.New(status.Unauthenticated, "", "this route needs a %s", cv.tokenNameForErrors()).With(status.DetailHint, hint+cv.exampleAuthHeader()).WithCause(ErrNoToken)
	}
	_, token, _ := strings.Cut(header[0], " ")
	knownScheme := cv.hasKnownScheme(header[0])
	if len(header) == 1 && knownScheme && token != "" && !strings.ContainsAny(token, " ,") {
		return token, nil
	}
	err := status.New(status.Unauthenticated, "", "the Authorization header is not a %s", cv.tokenNameForErrors()).With(status.DetailHint, "send "+cv.exampleAuthHeader())
	if knownScheme || token == "" { // a header with another scheme counts as no token
		return "", err.With(status.DetailTokenFault, faultInvalidRequest)
	}
	return "", err.WithCause(ErrNoToken)
}

// hasKnownScheme reports whether an Authorization header begins with one of the API's schemes.
func (cv *authAndErrorSettings) hasKnownScheme(header string) bool {
	scheme, _, _ := strings.Cut(header, " ")
	return slices.ContainsFunc(cv.schemes, func(own string) bool { return strings.EqualFold(scheme, own) })
}

func (cv *authAndErrorSettings) tokenNameForErrors() string {
	if cv.schemes[0] == bearerScheme {
		return "bearer token"
	}
	return "token with the scheme " + cv.schemes[0]
}

func (cv *authAndErrorSettings) exampleAuthHeader() string {
	return "Authorization: " + cv.schemes[0] + " TOKEN"
}

// authChallenge returns the value of the WWW-Authenticate header for a request without a token.
func (cv *authAndErrorSettings) authChallenge() string { return cv.authChallengeWith("") }

// authChallengeWith returns the value of a WWW-Authenticate header, with one challenge for each accepted scheme. extraParams holds
// further parameters, which are appended to each challenge.
func (cv *authAndErrorSettings) authChallengeWith(extraParams string) string {
	all := make([]string, len(cv.schemes))
	for i, scheme := range cv.schemes {
		all[i] = scheme + ` realm="` + cv.realm + `"` + extraParams
	}
	return strings.Join(all, ", ")
}

// challengeParams returns the challenge parameters that explain why a token was refused.
func challengeParams(oauthErrorCode string, e *status.Error) string {
	params := `, error="` + oauthErrorCode + `", error_description="` + strings.Map(sanitizeChallengeRune, e.Message) + `"`
	if scope := e.Details[status.DetailScope]; scope != "" {
		params += `, scope="` + strings.Map(sanitizeChallengeRune, scope) + `"`
	}
	return params
}

// sanitizeChallengeRune replaces the characters that RFC 6750 forbids in the values of a challenge.
func sanitizeChallengeRune(r rune) rune {
	switch {
	case r == '"':
		return '\''
	case r < ' ', r > '~', r == '\\':
		return '?'
	}
	return r
}

// accessTokenName is the query parameter that carries a token (RFC 6750, section 2.3).
const accessTokenName = "access_token"

// MoveStreamToken moves an access token from the query of an EventSource or WebSocket request into the Authorization header, and
// reports whether it did. Browsers cannot set that header on such requests. All other requests can, so a token in their query is
// ignored.
//
// The query parameter (access_token, RFC 6750) works for both kinds of stream. It also lets a page reconnect by itself, which a
// single-use ticket would not. Browsers do not add the parameter on their own, as they do with cookies, so another site cannot make use
// of it. No setting turns it on, because it permits nothing that the same access token in a header would not. The cost is that proxies in
// front of the gateway may log the access token, which stays valid until it expires.
func MoveStreamToken(r *http.Request) bool {
	streams := strings.EqualFold(r.Header.Get("Upgrade"), "websocket") || strings.HasPrefix(r.Header.Get("Accept"), "text/event-stream")
	return streams && r.Method == http.MethodGet && moveQueryToken(r)
}

// moveQueryToken moves the token from the query into the Authorization header, so that no later handler logs it as part of the URL. It
// does nothing if the request has that header already. Several tokens become several header values, which parseToken refuses.
func moveQueryToken(r *http.Request) bool {
	if _, sent := r.Header["Authorization"]; sent || !strings.Contains(r.URL.RawQuery, accessTokenName+"=") {
		return false
	}
	var otherParts, tokens []string
	for part := range strings.SplitSeq(r.URL.RawQuery, "&") {
		text, isToken := strings.CutPrefix(part, accessTokenName+"=")
		if !isToken {
			otherParts = append(otherParts, part)
			continue
		}
		token, err := url.QueryUnescape(text)
		if err != nil {
			token = ""
		}
		tokens = append(tokens, authAndErrorSettingsOf(r.Context()).schemes[0]+" "+token)
	}
	if len(tokens) == 0 {
		return false
	}
	r.Header["Authorization"] = tokens
	r.URL.RawQuery = strings.Join(otherParts, "&")
	r.RequestURI = r.URL.RequestURI()
	return true
}
