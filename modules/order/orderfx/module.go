// Package orderfx declares the order module and connects its parts. Put [Module] into a program's list of modules. Other modules call
// it through its contract, package holon/modules/order.
package orderfx

import (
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
	return modules.New(order.Contract, store.New, core.New,
		modules.About("what people have ordered and what became of it"),
		modules.Serve(api.NewClient, api.Methods[*core.Core]),
		modules.Routes(api.AddRoutes),
		modules.Database(store.Migrations),
		modules.SharedCommits(),
		modules.SharedByTenants(),
		modules.ReplyTable("answers"), // the table of this module's first migration; a new module gets one from holon
		modules.Public(order.WasCreated, order.WasConfirmed, order.WasCancelled),
		modules.ProvideState(func(c *core.Core) events.StateProvider { return c.CurrentState }),
		// The module keeps its own list of users, so that it can accept orders without calling the user module.
		modules.Subscribe(contract.Subscriber{Name: "order.customers", Replayable: true},
			modules.On(user.WasCreated, (*core.Core).UserChanged),
			modules.On(user.WasUpdated, (*core.Core).UserChanged),
			modules.Job(user.WasDeleted, (*core.Core).CancelOrders), // a job, because it may need many transactions
			modules.Forget((*core.Core).ForgetCustomers)))
}
