package events

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"holon/transport/contract"
)

// Handler is a subscriber's function for one topic. [On], [OnPrepared] and [Forget] make one.
type Handler struct {
	topic contract.TopicInfo
	// prepare may be nil.
	prepare, handle func(context.Context, *Event) error
	// forget makes it one of Forget, which is for no topic.
	forget func(context.Context, []string) error
}

// On calls handle for every event of a topic, so that its effect happens once. ctx belongs to the transaction that also records the event
// in the inbox, and that commits if handle returns nil. After an error the event is retried as delivery.retry says. An error with the code
// Unavailable or StorageFull postpones the event, and does not count as an attempt.
//
// handle must wait for nothing but its own statements, because the module's other writes wait for it. Its context ends after
// delivery.timeout.
func On[E any](t contract.Topic[E], handle func(ctx context.Context, e E) error) Handler {
	return Handler{topic: t.Info(), handle: decoding(handle)}
}

// OnPrepared is [On] with a step before the transaction, for calls of other modules and for long work. prepare may run again for the same
// event, even after handle has run, so it must be idempotent. Its context ends after the subscriber's Timeout, or when the node stops. If
// it returns nil later than that, the event still has its effect.
func OnPrepared[E any](t contract.Topic[E], prepare, handle func(ctx context.Context, e E) error) Handler {
	return Handler{topic: t.Info(), prepare: decoding(prepare), handle: decoding(handle)}
}

// decoding decodes an event's payload. Unknown fields are ignored: the other side may be a release newer.
func decoding[E any](fn func(context.Context, E) error) func(context.Context, *Event) error {
	return func(ctx context.Context, event *Event) error {
		if err := badMessageError(event.Data); err != nil {
			return err
		}
		var e E
		if err := json.Unmarshal(event.Data, &e); err != nil {
			return fmt.Errorf("%w: decode %s: %w", errPermanent, event.Topic, err)
		}
		return fn(ctx, e)
	}
}

// errPermanent is in the chain of a refusal that no repetition will change: the event is parked at once.
var errPermanent = errors.New("trying again is of no use")

// Subscription is a subscriber together with its handlers.
type Subscription struct {
	contract.Subscriber
	handlers []Handler
}

// Subscribe gives a subscriber the handlers of its topics.
func Subscribe(s contract.Subscriber, handlers ...Handler) Subscription {
	return Subscription{Subscriber: s, handlers: handlers}
}
