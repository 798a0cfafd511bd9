// Package thingfx wires the packages of the thing module together. It contains no business logic.
package thingfx

import (
	"holon/cmd/internal/develop/scaffold/templates/new-module/layers/thing"
	"holon/cmd/internal/develop/scaffold/templates/new-module/layers/thing/internal/api"
	"holon/cmd/internal/develop/scaffold/templates/new-module/layers/thing/internal/core"
	"holon/cmd/internal/develop/scaffold/templates/new-module/layers/thing/internal/store"
	"holon/modules"
)

// Module declares the module, for the program's list of modules.
func Module() modules.Module {
	return modules.New(thing.Contract, store.New, core.New, modules.Serve(api.NewClient, api.Methods[*core.Core]),
		modules.Routes(api.AddRoutes), modules.Database(store.Migrations), modules.On(thing.WasAdded, (*core.Core).Notice))
}
