package api

import (
	"holon/cmd/internal/develop/scaffold/templates/new-module/thing"
	"holon/cmd/internal/develop/scaffold/templates/new-module/thing/internal/core"
	"holon/transport/contract"
	"holon/transport/events"
)

// Notices is the module's interest in events: here its own, and just as well those of other modules, such as user.WasCreated.
var Notices = contract.Subscriber{Name: "thing.notices", Topics: []contract.AnyTopic{thing.WasAdded, thing.IsDue}, Replayable: true}

// Subscriptions ties the events to the rules.
func Subscriptions(c *core.Core) []events.Subscription {
	return []events.Subscription{events.Subscribe(Notices, events.On(thing.WasAdded, c.Added), events.On(thing.IsDue, c.Due))}
}
