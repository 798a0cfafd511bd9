package api

import (
	"holon/modules/order"
	"holon/modules/review/internal/core"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/events"
)

// Buyers is the module's interest in who buys what, and who leaves.
var Buyers = contract.Subscriber{Name: "review.buyers", Replayable: true,
	Topics: []contract.AnyTopic{order.WasCreated, user.WasDeleted}}

// Subscriptions ties the module's interest to the core.
func Subscriptions(c *core.Core) []events.Subscription {
	return []events.Subscription{events.Subscribe(Buyers,
		events.On(order.WasCreated, c.Ordered), events.OnPrepared(user.WasDeleted, c.Farewell, c.Left))}
}
