package events

import (
	"context"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/delivery/jobs"
)

// AttributesOf returns the CloudEvents attributes of the message that a handler or watcher is called for, such as "id", "type",
// "source", "subject", "time" and extensions. The values are the sender's, so validate them like the payload.
//
// AttributesOf returns nil unless the event has come from a broker or webhook. The attributes do not follow a call to another module.
func AttributesOf(ctx context.Context) map[string]string {
	return delivery.AttributesOf(ctx)
}

// StateProvider returns a module's current state for some event keys, in the form of events. It returns no event for a key that does
// not exist. A module registers its provider with modules.ProvideState, so that subscribers can be repaired after a restore.
type StateProvider func(ctx context.Context, keys []string) ([]contract.Fact, error)

// Attempt describes one attempt to handle an event.
type Attempt struct {
	// Number is 1, plus the attempts that have failed since the event was published or an operator has retried it. A run does not count
	// if it was interrupted or postponed. So the event may have had effects even before attempt 1.
	Number int
	// Last is true if the event is parked when this attempt fails.
	Last bool
	// Failure is the error for which the event is parked. It is set only in the function of modules.OnParked.
	Failure string
}

// AttemptOf returns the current attempt of the job or handler that ctx belongs to. For any other context, such as that of a method which
// the job calls, it returns the zero Attempt.
func AttemptOf(ctx context.Context) Attempt {
	if callctx.CauseOf(ctx) == "" {
		return Attempt{}
	}
	return Attempt(jobs.AttemptOf(ctx))
}

// Repeat is a middleware that tests whether a subscriber tolerates redelivery. It runs an event's prepare and handle functions, rolls
// the transaction back, and runs both again, as after a crash just before the commit. A correct subscriber ends in the same state as
// without Repeat. Other middleware sees only one attempt. A flow runs each step and undo twice.
func Repeat(next message.HandlerFunc) message.HandlerFunc { return consumer.Repeat(next) }
