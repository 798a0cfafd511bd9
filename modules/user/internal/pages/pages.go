// Package pages serves the HTML pages on which users sign up, sign in and manage their account, and those behind mailed links.
//
// A page is the same for every request: its script does the work, with the module's public JSON routes. Each page has a file in the
// folder html and a script in the folder js.
package pages

import (
	"context"
	_ "embed"
	"net/http"
	"sync"

	"holon/modules/user"
	"holon/transport/web"
)

// page describes the page at /users/NAME.
type page struct {
	name, title string
	// source is the name of the page's files in the folders html and js.
	source           string
	routeID, summary string
}

var allPages = []page{
	{"sign-in", "Sign in", "sign-in", "get-sign-in-page", "Open the sign-in page"},
	{"sign-up", "Create an account", "sign-up", "get-sign-up-page", "Open the sign-up page"},
	{"forgot-password", "Forgot your password?", "forgot-password", "get-forgot-password-page", "Open the page for a forgotten password"},
	{"second-factor", "Second factor", "second-factor", "get-second-factor-page", "Open the page for a sign-in's second factor"},
	{"security", "Account security", "security", "get-security-page", "Open the account's security page"},
	{"reset-password", "Reset your password", "link", "get-reset-page", "Open a reset link"},
	{"verify-email", "Verify your address", "link", "get-verification-page", "Open a verification link"},
}

//go:embed pages.css
var defaultStyle string

type pageOut struct {
	ContentType    string `header:"Content-Type"`
	Policy         string `header:"Content-Security-Policy"`
	CacheControl   string `header:"Cache-Control"`
	ReferrerPolicy string `header:"Referrer-Policy"`
	Body           []byte `contentType:"text/html"`
}

type styleOut struct {
	ContentType  string `header:"Content-Type"`
	CacheControl string `header:"Cache-Control"`
	Body         []byte `contentType:"text/css"`
}

// AddRoutes adds the routes of the pages, of their options and of their stylesheet, which ends with the program's own style.
func AddRoutes(a *web.API, offer user.SignInOffer, ownStyle string) {
	a.OfferProblemFormat()
	addOptionsRoute(a, offer)
	for _, p := range allPages {
		render := sync.OnceValues(func() (*pageOut, error) { return p.render(a.HasCookie()) })
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/users/" + p.name, ID: p.routeID, Summary: p.summary,
			About:  "An HTML page for a browser. Opening it changes nothing.",
			Access: web.Public, Alone: true, Lenient: true, Yields: true},
			func(context.Context, *struct{}) (*pageOut, error) { return render() })
	}
	style := &styleOut{ContentType: "text/css; charset=utf-8", CacheControl: "no-cache", Body: []byte(defaultStyle + ownStyle)}
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/users/pages.css", ID: "get-page-style", Summary: "Read the pages' stylesheet",
		Access: web.Public, Alone: true, Lenient: true, Yields: true},
		func(context.Context, *struct{}) (*styleOut, error) { return style, nil })
}
