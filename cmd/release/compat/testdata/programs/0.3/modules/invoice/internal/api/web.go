// Package api brings calls, requests and events to the rules of the invoice module.
package api

import (
	"context"
	"net/http"

	"holon/transport/status"
	"holon/transport/web"
	"shop/modules/invoice"
)

// body is a request or a response that has only a JSON body.
type body[T any] struct{ Body T }

type listQuery struct {
	Limit int `query:"limit" minimum:"1" maximum:"100" default:"20"`
}

// NewSurface returns the module's routes. They call the service, which may run on another node. Without Access: web.Public a route
// is for those who have signed in, and contract.PrincipalOf(ctx) tells the rules who that is.
func NewSurface(s invoice.Service) web.Surface {
	return web.Surface{Module: "invoice", Routes: func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodPost, Path: "/invoices", ID: "add-invoice", Summary: "Add a new invoice", Access: web.Public,
			Status: http.StatusCreated, Codes: []status.Code{status.StorageFull}},
			func(ctx context.Context, in *body[invoice.AddRequest]) (*body[invoice.Invoice], error) {
				return respond(s.Add(ctx, in.Body))
			})
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/invoices", ID: "list-invoices", Summary: "List the newest invoices", Access: web.Public},
			func(ctx context.Context, in *listQuery) (*body[invoice.Invoices], error) {
				return respond(s.List(ctx, invoice.ListRequest{Limit: in.Limit}))
			})
	}}
}

func respond[T any](reply T, err error) (*body[T], error) { return &body[T]{reply}, err }
