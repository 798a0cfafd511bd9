// Package invoicefx declares the invoice module. It holds no logic.
package invoicefx

import (
	"go.uber.org/fx"

	"holon/modules"
	"holon/transport/contract"
	"holon/transport/events"
	"shop/modules/invoice"
	"shop/modules/invoice/internal/api"
	"shop/modules/invoice/internal/core"
	"shop/modules/invoice/internal/store"
)

// Module is the invoice module, for the list of a program.
func Module() modules.Module {
	return modules.Module{
		Name:        "invoice",
		About:       "invoices with a name",
		Contract:    invoice.Contract,
		Subscribers: []contract.Subscriber{api.Notices},
		Client:      api.NewClient,
		Surface:     api.NewSurface,
		Offer: fx.Options(
			modules.Storage(store.Migrations),
			modules.Methods(api.Methods[*core.Core]),
			modules.Subscriptions(api.Subscriptions),
			fx.Provide(fx.Private, store.New, func(s core.Store, o *events.Outbox) *core.Core { return core.New(s, o) }),
		),
	}
}
