// Package thingfx declares the thing module. It holds no logic.
package thingfx

import (
	"go.uber.org/fx"

	"holon/cmd/internal/develop/scaffold/templates/new-module/thing"
	"holon/cmd/internal/develop/scaffold/templates/new-module/thing/internal/api"
	"holon/cmd/internal/develop/scaffold/templates/new-module/thing/internal/core"
	"holon/cmd/internal/develop/scaffold/templates/new-module/thing/internal/store"
	"holon/modules"
	"holon/transport/contract"
	"holon/transport/events"
)

// Module is the thing module, for the list of a program.
func Module() modules.Module {
	return modules.Module{
		Name:        "thing",
		About:       "things with a name",
		Contract:    thing.Contract,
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
