package eventstest

import (
	"context"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/events"
)

// Features lists the optional guarantees of the message backend under test, which is a watermill publisher and subscriber.
type Features struct {
	// Refuses is true if a Publish to a topic without a subscriber fails. Otherwise the backend must keep the messages until a
	// subscriber appears.
	Refuses bool
	// Judges is true if the backend's Publish reports success or failure for each message separately. Otherwise the relay repeats the
	// whole batch after a failure.
	Judges bool
	// KeyOrder is true if a subscriber gets the events of a key in the order of their commits.
	KeyOrder bool
}

// Setup has the functions that create the message backend and the databases under test. Each function must clean up what it has
// created when the test ends.
type Setup struct {
	Features
	// Pubsub creates the watermill publisher and subscriber under test.
	Pubsub func(t *testing.T) (message.Publisher, message.Subscriber)
	// Store opens or creates the store of a module in a directory. It stays open until Close or the end of the test.
	Store func(t *testing.T, dir, module string) Store
}

// Store is the part of a module's database that events use, with some helpers for the tests.
type Store interface {
	events.Log
	events.Inbox
	// Update runs fn in a transaction.
	Update(ctx context.Context, fn func(context.Context) error) error
	// Image copies the store's files into another directory, as a crash at this moment would leave them. Nothing is written meanwhile.
	Image(t *testing.T, dir string)
	Close(t *testing.T)
}
