// Package market is the handler module that docs/http.md shows.
package market

import (
	"io"
	"net/http"

	"holon/modules"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

func Module() modules.Module {
	return modules.New(contract.Contract{Module: "market", Major: 1},
		modules.About("the market as it was before holon"),
		modules.Handler(modules.HTTP{Prefix: "/market/", Strip: true, Health: "/healthz", Handler: newHandler, Version: "1.4.2"}))
}

func newHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /me", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get("X-Holon-Subject")+" "+contract.PrincipalOf(r.Context()).Subject)
	})
	mux.HandleFunc("GET /items/{id}", func(w http.ResponseWriter, r *http.Request) {
		web.WriteProblem(w, r, status.New(status.NotFound, "no_item", "there is no item %s", r.PathValue("id")))
	})
	return mux
}
