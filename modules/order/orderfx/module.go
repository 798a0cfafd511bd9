// Package orderfx declares the order module and connects its parts. Put [Module] into a program's list of modules. Other modules call
// it through its contract, package holon/modules/order.
package orderfx

import (
	"time"

	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/order"
	"holon/modules/order/internal/api"
	"holon/modules/order/internal/core"
	"holon/modules/order/internal/store"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/events"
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
		Surface:     api.NewSurface,
		Offer: fx.Options(
			modules.Storage(store.Migrations),
			modules.Methods(api.Methods[*core.Core]),
			modules.Subscriptions(api.Subscriptions),
			modules.ProvideState(api.StateProvider),
			modules.Run(func(s *store.Store) modules.Runner { return s.Replies }),
			fx.Provide(fx.Private,
				store.New,
				func(s *store.Store, users user.Service, o *events.Outbox) *core.Core {
					return core.New(s, users, o, time.Now)
				}),
		),
	}
}
