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

// dialect is how an API takes tokens and writes errors. Functions that get only a request find it in the context.
type dialect struct {
	// schemes are those of the Authorization header. Hints name the first.
	schemes []string
	realm   string
	// signIn says that the API has the route signInRoute.
	signIn bool
	// cookies is nil where tokens come in no cookie.
	cookies *cookies
	errors  errorWriter
}

const (
	bearer      = "Bearer"
	signInRoute = "POST /sessions"
)

// standard is the dialect of a context that names none.
var standard = dialect{schemes: []string{bearer}, realm: "holon", signIn: true}

func newDialect(p Params) (*dialect, error) {
	d := standard
	if len(p.Schemes) > 0 {
		d.schemes, d.realm = slices.Clone(p.Schemes), strings.Map(plain, cmp.Or(p.Title, d.realm))
	}
	for _, scheme := range d.schemes {
		if !httpguts.ValidHeaderFieldName(scheme) {
			return nil, fmt.Errorf("the gateway's Schemes must be single words, such as Bearer or Token, not %q", scheme)
		}
	}
	d.errors = errorWriter{format: p.Errors, log: p.Log}
	var err error
	d.cookies, err = newCookies(p.Cookie)
	return &d, errors.Join(err, p.Errors.check())
}

// custom reports whether the program has chosen any of it.
func (d *dialect) custom() bool {
	return d.cookies != nil || d.errors.custom() || d.realm != standard.realm || !slices.Equal(d.schemes, standard.schemes)
}

type dialectKey struct{}

func dialectOf(ctx context.Context) *dialect {
	if d, ok := ctx.Value(dialectKey{}).(*dialect); ok {
		return d
	}
	return &standard
}

// attach returns the request with the dialect in its context.
func (d *dialect) attach(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), dialectKey{}, d))
}

// cookieScheme is the name of the cookie's security scheme in the document.
const cookieScheme = "cookieAuth"

// securitySchemes describes the ways to send a token.
func (d *dialect) securitySchemes() map[string]*huma.SecurityScheme {
	what := "An API key, or a token of an issuer that the gateway takes."
	if d.signIn {
		what = "The access_token of POST /sessions, an API key, or a token of another issuer that the gateway takes."
	}
	out := make(map[string]*huma.SecurityScheme)
	for _, scheme := range d.schemes {
		switch name := strings.ToLower(scheme); name {
		case "bearer":
			out[name] = &huma.SecurityScheme{Type: "http", Scheme: name, Description: what}
		case "basic":
			out[name] = &huma.SecurityScheme{Type: "http", Scheme: name}
		default: // tools know only the registered schemes
			out[name] = &huma.SecurityScheme{Type: "apiKey", In: "header", Name: "Authorization",
				Description: "The header's value is `" + scheme + " TOKEN`."}
		}
	}
	if d.cookies != nil {
		out[cookieScheme] = &huma.SecurityScheme{Type: "apiKey", In: "cookie", Name: d.cookies.Name, Description: "Signing in sets it."}
	}
	return out
}

// security lists the ways in which a route's caller may sign in. An empty list needs nothing, which is not the same as no list.
func (d *dialect) security(r Route) []map[string][]string {
	ways := []map[string][]string{}
	if r.Knows {
		ways = append(ways, map[string][]string{})
	}
	if r.Access != SignedIn && !r.Knows {
		return ways
	}
	for _, scheme := range d.schemes {
		ways = append(ways, map[string][]string{strings.ToLower(scheme): {}})
	}
	if d.cookies != nil {
		ways = append(ways, map[string][]string{cookieScheme: {}})
	}
	return ways
}
