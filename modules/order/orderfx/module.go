// Package orderfx declares the order module and connects its parts. Put [Module] into a program's list of modules. Other modules call
// it through its contract, package holon/modules/order.
package orderfx

import (
	"log/slog"

	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/order"
	"holon/modules/order/internal/api"
	"holon/modules/order/internal/core"
	"holon/modules/order/internal/store"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
)

// Module returns the definition of the order module, for a program's list of modules.
func Module() modules.Module {
	return modules.Module{
		Name:        "order",
		About:       "what people have ordered and what became of it",
		Contract:    order.Contract,
		Needs:       []string{"user"},
		Subscribers: []contract.Subscriber{api.CustomersSubscriber},
		Public:      []contract.AnyTopic{order.WasCreated, order.WasConfirmed, order.WasCancelled},
		Client:      api.NewClient,
		Offer: fx.Options(
			modules.Database(store.Migrations),
			modules.Methods(api.Methods[*core.Core]),
			modules.Subscriptions(api.Subscriptions),
			modules.ProvideState(api.StateProvider),
			fx.Decorate(func(db *storage.DB, log *slog.Logger) *idempotency.Store {
				return idempotency.NewOnTable(db, "answers", log)
			}),
			modules.Run(func(replies *idempotency.Store) modules.Runner { return replies }),
		),
	}.With(store.New, core.New, modules.Routes(api.AddRoutes))
}
