package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/net/http/httpguts"
)

// conventions is how an API takes tokens and writes errors. Functions that get only a request find it in the context.
type conventions struct {
	// schemes are those of the Authorization header. Hints name the first.
	schemes []string
	realm   string
	// hasSignInRoute says that the API has the route signInRoute.
	hasSignInRoute bool
	// cookies is nil where tokens come in no cookie.
	cookies *cookieConfig
	errors  errorWriter
}

const (
	bearerScheme = "Bearer"
	signInRoute  = "POST /sessions"
)

// defaultConventions is the dialect of a context that names none.
var defaultConventions = conventions{schemes: []string{bearerScheme}, realm: "holon", hasSignInRoute: true}

func newConventions(p Params) (*conventions, error) {
	d := defaultConventions
	if len(p.Schemes) > 0 {
		d.schemes, d.realm = slices.Clone(p.Schemes), strings.Map(sanitizeChallengeRune, cmp.Or(p.Title, d.realm))
	}
	for _, scheme := range d.schemes {
		if !httpguts.ValidHeaderFieldName(scheme) {
			return nil, fmt.Errorf("the gateway's Schemes must be single words, such as Bearer or Token, not %q", scheme)
		}
	}
	d.errors = errorWriter{format: p.Errors, log: p.Log}
	var err error
	d.cookies, err = newCookieConfig(p.Cookie)
	return &d, errors.Join(err, p.Errors.validate())
}

// isCustom reports whether the program has chosen any of it.
func (cv *conventions) isCustom() bool {
	return cv.cookies != nil || cv.errors.isCustom() || cv.realm != defaultConventions.realm || !slices.Equal(cv.schemes, defaultConventions.schemes)
}

type conventionsKey struct{}

func conventionsOf(ctx context.Context) *conventions {
	if d, ok := ctx.Value(conventionsKey{}).(*conventions); ok {
		return d
	}
	return &defaultConventions
}

// attach returns the request with the dialect in its context.
func (cv *conventions) attach(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), conventionsKey{}, cv))
}

// cookieScheme is the name of the cookie's security scheme in the document.
const cookieScheme = "cookieAuth"

// securitySchemes describes the ways to send a token.
func (cv *conventions) securitySchemes() map[string]*huma.SecurityScheme {
	description := "An API key, or a token of an issuer that the gateway takes."
	if cv.hasSignInRoute {
		description = "The access_token of POST /sessions, an API key, or a token of another issuer that the gateway takes."
	}
	out := make(map[string]*huma.SecurityScheme)
	for _, scheme := range cv.schemes {
		switch name := strings.ToLower(scheme); name {
		case "bearer":
			out[name] = &huma.SecurityScheme{Type: "http", Scheme: name, Description: description}
		case "basic":
			out[name] = &huma.SecurityScheme{Type: "http", Scheme: name}
		default: // tools know only the registered schemes
			out[name] = &huma.SecurityScheme{Type: "apiKey", In: "header", Name: "Authorization",
				Description: "The header's value is `" + scheme + " TOKEN`."}
		}
	}
	if cv.cookies != nil {
		out[cookieScheme] = &huma.SecurityScheme{Type: "apiKey", In: "cookie", Name: cv.cookies.Name, Description: "Signing in sets it."}
	}
	return out
}

// securityRequirements lists the ways in which a route's caller may sign in. An empty list needs nothing, which is not the same as no list.
func (cv *conventions) securityRequirements(r Route) []map[string][]string {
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
