package modules_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"

	"go.uber.org/fx"

	"holon/modules"
	"holon/transport/web"
)

// The smallest module with a typed route. docs/modules.md adds a contract, a database and events.
func ExampleModule() {
	type Health struct {
		Up bool `json:"up"`
	}
	type pingOut struct{ Body Health }

	_ = modules.Module{Name: "ping", About: "answers pings", Surface: func() web.Surface {
		return web.Surface{Module: "ping", Routes: func(a *web.API) {
			web.Add(a, web.Route{Method: http.MethodGet, Path: "/ping", ID: "ping", Summary: "Ping", Access: web.Public},
				func(context.Context, *struct{}) (*pingOut, error) { return &pingOut{Health{Up: true}}, nil })
		}}
	}}
}

func ExampleFromHTTP() {
	type greeting string

	m := modules.FromHTTP(modules.HTTP{
		Name: "hello", About: "greets users who have signed in", Version: "1.0.0", Prefix: "/hello/",
		Handler: func(g greeting, log *slog.Logger) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				log.InfoContext(r.Context(), "greeting a user")
				fmt.Fprintln(w, g, r.Header.Get("X-Holon-Subject"))
			})
		},
	})
	m.Offer = fx.Options(m.Offer, fx.Supply(greeting("Hello")))
}
