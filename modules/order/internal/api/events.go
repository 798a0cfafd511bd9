package api

import (
	"holon/modules/order/internal/core"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/events"
)

// CustomersSubscriber receives the user module's events, from which the order module keeps its own list of users. The list lets it
// accept orders without calling the user module. The subscriber also cancels the orders of deleted users.
var CustomersSubscriber = contract.Subscriber{
	Name:       "order.customers",
	Topics:     []contract.AnyTopic{user.WasCreated, user.WasUpdated, user.WasDeleted},
	Replayable: true,
	Forgets:    true,
}

// Subscriptions returns the handlers for the user module's events, which CustomersSubscriber receives.
func Subscriptions(c *core.Core) []events.Subscription {
	return []events.Subscription{events.Subscribe(CustomersSubscriber,
		events.On(user.WasCreated, c.UserChanged),
		events.On(user.WasUpdated, c.UserChanged),
		events.OnPrepared(user.WasDeleted, c.CancelOrders, c.UserDeleted),
		events.Forget(c.ForgetCustomers),
	)}
}

// StateProvider lets subscribers read the current state of orders. They need it to correct their data after a database was restored
// from a backup.
func StateProvider(c *core.Core) events.StateProvider { return c.CurrentState }
