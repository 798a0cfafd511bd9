package storedwork

import "context"

// Keyed is a kind of work whose keys have their tenants. A release that declares tenants, or no longer does, changes those keys.
type Keyed interface {
	// ForEachItem calls fn for each piece of the work. fn must not use d.
	ForEachItem(ctx context.Context, d Data, fn func(Item)) error
	// ChangeItem gives an item another key, which is not taken, and other context values. It must run in a transaction.
	ChangeItem(ctx context.Context, d Data, item Item, key, values string) error
}

// Item is one piece of [Keyed] work.
type Item struct {
	// Payload has Data only if it is foreign.
	Payload
	// Name is the item's topic or flow, without the module. It is empty for a stored reply.
	Name string
	// ID identifies the item together with its Key, so no two items have both in common. Only the item's kind knows its parts.
	ID [2]string
	// IsFinished is true for a run that has ended, and IsEarly for signals whose run has not started.
	IsFinished, IsEarly bool
}
