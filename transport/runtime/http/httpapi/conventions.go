package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/net/http/httpguts"

	"holon/transport/contract"
)

// authAndErrorSettings describes how an API accepts tokens and writes errors, both of which a program can customize. Functions that
// get only a request find these settings in its context.
type authAndErrorSettings struct {
	// schemes are the accepted schemes of the Authorization header. The hints in error responses suggest the first.
	schemes []string
	realm   string
	// hasSignInRoute is true if the API has the standard route for signing in, so that the hints in error responses may suggest it.
	hasSignInRoute bool
	// cookies is nil if the API accepts no tokens in cookies.
	cookies *cookieConfig
	// identify is Params.Identify.
	identify func(*http.Request) (contract.Principal, error)
	errors   errorWriter
}

const (
	bearerScheme = "Bearer"
	signInRoute  = "POST /sessions"
)

// defaultAuthAndErrorSettings are the token scheme and the error format of an API that customizes neither. They apply if a request's
// context has no other settings.
var defaultAuthAndErrorSettings = authAndErrorSettings{schemes: []string{bearerScheme}, realm: "holon", hasSignInRoute: true,
	errors: errorWriter{log: slog.New(slog.DiscardHandler)}}

func newAuthAndErrorSettings(p Params) (*authAndErrorSettings, error) {
	d := defaultAuthAndErrorSettings
	if len(p.Schemes) > 0 {
		d.schemes, d.realm = slices.Clone(p.Schemes), strings.Map(sanitizeChallengeRune, cmp.Or(p.Title, d.realm))
	}
	for _, scheme := range d.schemes {
		if !httpguts.ValidHeaderFieldName(scheme) {
			return nil, fmt.Errorf("the gateway's Schemes must be single words, such as Bearer or Token, not %q", scheme)
		}
	}
	d.identify = p.Identify
	d.errors = errorWriter{format: p.Errors, page: p.ErrorPage, log: p.Log}
	var err error
	d.cookies, err = newCookieConfig(p.Cookie)
	return &d, errors.Join(err, p.Errors.validate())
}

// isCustom reports whether the program has customized how tokens are accepted or how errors are written.
func (cv *authAndErrorSettings) isCustom() bool {
	hasOtherCredentials := cv.cookies != nil || cv.identify != nil
	hasOtherChallenge := cv.realm != defaultAuthAndErrorSettings.realm || !slices.Equal(cv.schemes, defaultAuthAndErrorSettings.schemes)
	return hasOtherCredentials || hasOtherChallenge || cv.errors.isCustom()
}

type authAndErrorSettingsKey struct{}

func authAndErrorSettingsOf(ctx context.Context) *authAndErrorSettings {
	if d, ok := ctx.Value(authAndErrorSettingsKey{}).(*authAndErrorSettings); ok {
		return d
	}
	return &defaultAuthAndErrorSettings
}

// attachToRequest returns a copy of the request whose context holds the API's settings for tokens and errors.
func (cv *authAndErrorSettings) attachToRequest(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), authAndErrorSettingsKey{}, cv))
}

// cookieScheme is the name of the cookie's security scheme in the OpenAPI document.
const cookieScheme = "cookieAuth"

// securitySchemes describes the ways to send a token, for the OpenAPI document.
func (cv *authAndErrorSettings) securitySchemes() map[string]*huma.SecurityScheme {
	description := "An API key, or a token from a trusted issuer."
	if cv.hasSignInRoute {
		description = "The access_token from POST /sessions, an API key, or a token from another trusted issuer."
	}
	out := make(map[string]*huma.SecurityScheme)
	for _, scheme := range cv.schemes {
		switch name := strings.ToLower(scheme); name {
		case "bearer":
			out[name] = &huma.SecurityScheme{Type: "http", Scheme: name, Description: description}
		case "basic":
			out[name] = &huma.SecurityScheme{Type: "http", Scheme: name}
		default: // OpenAPI tools support only registered HTTP schemes
			out[name] = &huma.SecurityScheme{Type: "apiKey", In: "header", Name: "Authorization",
				Description: "The header's value is `" + scheme + " TOKEN`."}
		}
	}
	if cv.cookies != nil {
		out[cookieScheme] = &huma.SecurityScheme{Type: "apiKey", In: "cookie", Name: cv.cookies.Name, Description: "Set at sign-in."}
	}
	return out
}

// securityRequirements lists the ways to authenticate for a route, for the OpenAPI document. The result is never nil, because in
// OpenAPI only an empty list means that a route needs no authentication.
func (cv *authAndErrorSettings) securityRequirements(r Route) []map[string][]string {
	requirements := []map[string][]string{}
	if r.Knows {
		requirements = append(requirements, map[string][]string{})
	}
	if r.Access != SignedIn && !r.Knows {
		return requirements
	}
	for _, scheme := range cv.schemes {
		requirements = append(requirements, map[string][]string{strings.ToLower(scheme): {}})
	}
	if cv.cookies != nil {
		requirements = append(requirements, map[string][]string{cookieScheme: {}})
	}
	return requirements
}
