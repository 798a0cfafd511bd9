package api

import (
	"holon/transport/contract"
	"holon/transport/events"
	"shop/modules/invoice"
	"shop/modules/invoice/internal/core"
)

// Notices is the module's interest in events: here its own, and just as well those of other modules, such as user.WasCreated.
var Notices = contract.Subscriber{Name: "invoice.notices", Topics: []contract.AnyTopic{invoice.WasAdded, invoice.IsDue}, Replayable: true}

// Subscriptions ties the events to the rules.
func Subscriptions(c *core.Core) []events.Subscription {
	return []events.Subscription{events.Subscribe(Notices, events.On(invoice.WasAdded, c.Added), events.On(invoice.IsDue, c.Due))}
}
