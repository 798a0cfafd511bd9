package web

import (
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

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
