package api

import (
	"holon/modules/order"
	"holon/modules/user/internal/core"
	"holon/transport/contract"
	"holon/transport/events"
)

// OrdersSubscriber receives the order module's events, from which the module counts each user's orders. A repeated event changes
// nothing.
var OrdersSubscriber = contract.Subscriber{Name: "user.orders", Replayable: true, Forgets: true,
	Topics: []contract.AnyTopic{order.WasCreated, order.WasConfirmed, order.WasCancelled}}

// Subscriptions returns the handlers for the order module's events, which OrdersSubscriber receives.
func Subscriptions(c *core.Core) []events.Subscription {
	return []events.Subscription{events.Subscribe(OrdersSubscriber,
		events.On(order.WasCreated, c.OrderTotals.OrderChanged),
		events.On(order.WasConfirmed, c.OrderTotals.OrderChanged),
		events.On(order.WasCancelled, c.OrderTotals.OrderChanged),
		events.Forget(c.OrderTotals.ForgetOrders),
	)}
}

// StateProvider lets subscribers read the current state of accounts. They need it to correct their data after a database was restored
// from a backup.
func StateProvider(c *core.Core) events.StateProvider { return c.CurrentState }
