package api

import (
	"holon/cmd/internal/develop/scaffold/templates/new-module/thing"
	"holon/cmd/internal/develop/scaffold/templates/new-module/thing/internal/core"
	"holon/transport/contract"
	"holon/transport/events"
)

// Notices subscribes the module to its own events. It may list the topics of other modules too, such as user.WasCreated.
var Notices = contract.Subscriber{Name: "thing.notices", Topics: []contract.AnyTopic{thing.WasAdded, thing.IsDue}, Replayable: true}

// Subscriptions connects each topic to its handler in package core.
func Subscriptions(c *core.Core) []events.Subscription {
	return []events.Subscription{events.Subscribe(Notices, events.On(thing.WasAdded, c.Added), events.On(thing.IsDue, c.Due))}
}
