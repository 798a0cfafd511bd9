package web

import (
	"context"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"holon/transport/contract"
	"holon/transport/status"
)

// Authenticator tells who a bearer token speaks for. It answers Unauthenticated for a token that is not good and
// Unavailable when it cannot tell.
type Authenticator interface {
	Authenticate(ctx context.Context, token string) (contract.Principal, error)
}

// The faults of a token, as RFC 6750 calls them.
const (
	faultRequest = "invalid_request"
	faultToken   = "invalid_token"
	// FaultScope is that of a token that is good, but not for this.
	FaultScope = "insufficient_scope"
)

type tokenKey struct{}

// TokenOf returns the token that the request came with, on a route with NeedsToken. It returns "" if there is none. On a Public route the
// token may be invalid: check that the context has a principal.
func TokenOf(ctx context.Context) string {
	token, _ := ctx.Value(tokenKey{}).(string)
	return token
}

// Identify asks who the token in an Authorization header speaks for. Its refusals say what kind of fault the token has.
func Identify(ctx context.Context, a Authenticator, header []string) (contract.Principal, error) {
	token, err := Bearer(header)
	if err != nil {
		return contract.Principal{}, err
	}
	p, err := a.Authenticate(ctx, token)
	if status.CodeOf(err) == status.Unauthenticated {
		err = status.From(err).With(status.DetailTokenFault, faultToken)
	}
	return p, err
}

// Bearer takes the token out of the Authorization header, or says Unauthenticated and what to send.
func Bearer(header []string) (string, error) {
	if len(header) == 0 || header[0] == "" {
		return "", status.New(status.Unauthenticated, "", "this route needs a bearer token").
			With(status.DetailHint, "get one from POST /sessions and send it as Authorization: Bearer TOKEN")
	}
	scheme, token, _ := strings.Cut(header[0], " ")
	named := strings.EqualFold(scheme, "Bearer")
	if len(header) == 1 && named && token != "" && !strings.ContainsAny(token, " ,") {
		return token, nil
	}
	err := status.New(status.Unauthenticated, "", "the Authorization header is not a bearer token").
		With(status.DetailHint, "send Authorization: Bearer TOKEN")
	if named || token == "" { // who comes with another scheme has not tried
		err = err.With(status.DetailTokenFault, faultRequest)
	}
	return "", err
}

// bearerChallenge tells how to come.
const bearerChallenge = `Bearer realm="holon"`

// tokenFault is what follows it for who has come with a token that is not good enough.
func tokenFault(fault string, e *status.Error) string {
	said := `, error="` + fault + `", error_description="` + strings.Map(plain, e.Message) + `"`
	if scope := e.Details[status.DetailScope]; scope != "" {
		said += `, scope="` + strings.Map(plain, scope) + `"`
	}
	return said
}

// plain replaces what RFC 6750 keeps out of the texts of a challenge.
func plain(r rune) rune {
	switch {
	case r == '"':
		return '\''
	case r < ' ', r > '~', r == '\\':
		return '?'
	}
	return r
}

// expiredToken is the reason of a refusal that happens to everybody.
const expiredToken = "token_expired"

// newDenials bounds how many refusals are in the log: anybody can cause as many as they like.
func newDenials() *rate.Limiter { return rate.NewLimiter(rate.Every(6*time.Second), 10) }

// tellDenied tells the operator why a token was refused, which its client learns only in part. Each is in the line for debugging.
func (a *API) tellDenied(ctx context.Context, v *visit) {
	if v.denied != expiredToken && a.denials.Allow() {
		a.log.InfoContext(ctx, "token refused", "route", v.route, "why", v.why)
	}
}
