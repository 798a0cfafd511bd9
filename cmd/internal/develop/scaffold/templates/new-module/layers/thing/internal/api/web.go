// Package api connects HTTP routes and calls to the business logic of the thing module.
package api

import (
	"net/http"

	"holon/cmd/internal/develop/scaffold/templates/new-module/layers/thing"
	"holon/transport/status"
	"holon/transport/web"
)

// AddRoutes adds the module's HTTP routes, which /docs shows. They call the service, which may run on another node.
//
// Without Access, a route needs a signed-in user. The business logic gets that user from contract.PrincipalOf(ctx).
func AddRoutes(a *web.API, s thing.Service) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/things", ID: "add-thing", Access: web.Public, Status: http.StatusCreated}, s.Add)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/things/{id}", ID: "get-thing", Access: web.Public,
		Codes: []status.Code{status.NotFound}}, s.Get)
}
