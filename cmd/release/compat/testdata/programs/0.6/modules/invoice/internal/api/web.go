// Package api connects HTTP routes and calls to the business logic of the invoice module.
package api

import (
	"net/http"

	"holon/transport/status"
	"holon/transport/web"
	"shop/modules/invoice"
)

// AddRoutes adds the module's HTTP routes, which /docs shows. They call the service, which may run on another node.
//
// Without Access, a route needs a signed-in user. The business logic gets that user from contract.PrincipalOf(ctx).
func AddRoutes(a *web.API, s invoice.Service) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/invoices", ID: "add-invoice", Access: web.Public, Status: http.StatusCreated}, s.Add)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/invoices/{id}", ID: "get-invoice", Access: web.Public,
		Codes: []status.Code{status.NotFound}}, s.Get)
}
