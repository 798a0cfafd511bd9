package events

import (
	"context"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
)

// MaxPayload is the size of the largest payload that an event may have, in bytes: 256 KiB. Beyond it, Publish and PublishAt fail with
// TooLarge "event_too_large".
const MaxPayload = model.MaxPayload

// Outbox publishes a module's events. A module that has modules.Database can take an *Outbox as a constructor parameter.
type Outbox delivery.Outbox

// Publish adds an event to the transaction that ctx belongs to. The event is delivered if, and only if, the transaction commits. Publish
// fails outside a transaction, and for a topic of another module.
//
// It fails with Unavailable "event_backlog_full" if too many deliveries are waiting, and with StorageFull if the disk is low. Event handlers
// are exempt from both, because a backlog shrinks only if they can finish.
func (o *Outbox) Publish(ctx context.Context, f contract.Fact) error {
	return (*delivery.Outbox)(o).Publish(ctx, f)
}

// PublishAt sets a timer that publishes an event at the given time. The timer is set if, and only if, the transaction of ctx commits. There
// is one timer for each topic, key and tenant, so a second call moves it. A time in the past means at once. The event carries the time at which it
// is published, which is later than the given time if the module did not run then.
func (o *Outbox) PublishAt(ctx context.Context, at time.Time, f contract.Fact) error {
	return (*delivery.Outbox)(o).PublishAt(ctx, at, f)
}

// Cancel removes the timer that PublishAt has set for a topic and key, in the transaction that ctx belongs to. It reports whether the timer
// was still waiting.
func (o *Outbox) Cancel(ctx context.Context, topic contract.AnyTopic, key string) (bool, error) {
	return (*delivery.Outbox)(o).Cancel(ctx, topic, key)
}
