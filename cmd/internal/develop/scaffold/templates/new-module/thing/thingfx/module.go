// Package thingfx wires the packages of the thing module together. It contains no business logic.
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

// Module declares the thing module. Add the result to the program's list of modules.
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
