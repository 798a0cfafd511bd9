package api

import (
	"holon/modules/order"
	"holon/modules/user/internal/core"
	"holon/transport/contract"
	"holon/transport/events"
)

// OrdersSubscriber is the subscriber that counts what users have ordered. Hearing of an order again changes nothing.
var OrdersSubscriber = contract.Subscriber{Name: "user.orders", Replayable: true, Forgets: true,
	Topics: []contract.AnyTopic{order.WasCreated, order.WasConfirmed, order.WasCancelled}}

// Subscriptions ties the module's subscribers to the core.
func Subscriptions(c *core.Core) []events.Subscription {
	return []events.Subscription{events.Subscribe(OrdersSubscriber,
		events.On(order.WasCreated, c.OrderTotals.OrderChanged),
		events.On(order.WasConfirmed, c.OrderTotals.OrderChanged),
		events.On(order.WasCancelled, c.OrderTotals.OrderChanged),
		events.Forget(c.OrderTotals.ForgetOrders),
	)}
}

// StateProvider ties what others have heard of the module to the core.
func StateProvider(c *core.Core) events.StateProvider { return c.CurrentState }
