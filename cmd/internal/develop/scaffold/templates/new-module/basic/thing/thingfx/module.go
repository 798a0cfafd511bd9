// Package thingfx implements the thing module.
package thingfx

import (
	"context"
	"net/http"
	"strings"

	"holon/cmd/internal/develop/scaffold/templates/new-module/basic/thing"
	"holon/modules"
	"holon/transport/web"
)

// Module declares the module, for the program's list of modules.
func Module() modules.Module {
	return modules.New(thing.Contract, newService, modules.Serve(NewClient, Methods[*service]), modules.Routes(addRoutes))
}

// service implements the contract's methods.
type service struct{}

// newService can take what it needs as parameters, such as the Service of another module.
func newService() *service { return &service{} }

func (s *service) Get(_ context.Context, r thing.GetRequest) (thing.Thing, error) {
	return thing.Thing{Name: strings.ToUpper(r.Name)}, nil
}

// addRoutes adds the module's HTTP routes, which /docs shows. Without Access, a route needs a signed-in user.
func addRoutes(a *web.API, s thing.Service) {
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/things/{name}", ID: "get-thing", Access: web.Public}, s.Get)
}
