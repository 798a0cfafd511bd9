// Package invoicefx wires the packages of the invoice module together. It contains no business logic.
package invoicefx

import (
	"holon/modules"
	"shop/modules/invoice"
	"shop/modules/invoice/internal/api"
	"shop/modules/invoice/internal/core"
	"shop/modules/invoice/internal/store"
)

// Module declares the module, for the program's list of modules.
func Module() modules.Module {
	return modules.New(invoice.Contract, store.New, core.New, modules.Serve(api.NewClient, api.Methods[*core.Core]),
		modules.Routes(api.AddRoutes), modules.Database(store.Migrations), modules.On(invoice.WasAdded, (*core.Core).Notice))
}
