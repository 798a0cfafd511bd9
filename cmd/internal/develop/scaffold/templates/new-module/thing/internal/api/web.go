// Package api connects HTTP routes, calls and events to the business logic of the thing module.
package api

import (
	"context"
	"net/http"

	"holon/cmd/internal/develop/scaffold/templates/new-module/thing"
	"holon/transport/status"
	"holon/transport/web"
)

// body is a request or a response that has only a JSON body.
type body[T any] struct{ Body T }

type listQuery struct {
	Limit int `query:"limit" minimum:"1" maximum:"100" default:"20"`
}

// NewSurface returns the module's HTTP routes. They call the service, which may run on another node.
//
// Remove "Access: web.Public" from a route to require a signed-in user.
// The business logic can then get that user from contract.PrincipalOf(ctx).
func NewSurface(s thing.Service) web.Surface {
	return web.Surface{Module: "thing", Routes: func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodPost, Path: "/things", ID: "add-thing", Summary: "Add a new thing", Access: web.Public,
			Status: http.StatusCreated, Codes: []status.Code{status.StorageFull}},
			func(ctx context.Context, in *body[thing.AddRequest]) (*body[thing.Thing], error) {
				return respond(s.Add(ctx, in.Body))
			})
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/things", ID: "list-things", Summary: "List the newest things", Access: web.Public},
			func(ctx context.Context, in *listQuery) (*body[thing.Things], error) {
				return respond(s.List(ctx, thing.ListRequest{Limit: in.Limit}))
			})
	}}
}

func respond[T any](reply T, err error) (*body[T], error) { return &body[T]{reply}, err }
