package delivery

import (
	"context"
	"errors"
	"fmt"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/tenancy"
)

// Handler is a subscriber's function for one topic. [On], [OnPrepared], [OnParked] and [Forget] create one, for modules.On,
// modules.Job, modules.OnParked and modules.Forget. Authors use those parts.
type Handler struct{ handler consumer.Handler }

// On calls handle for every event of a topic. ctx belongs to a transaction that commits if handle returns nil. The same transaction
// records the event as handled, so the handler's changes are committed exactly once.
//
// After an error the event is retried on the schedule of the setting delivery.retry. An error with the code Unavailable or StorageFull
// only postpones the event, and does not count as a failed attempt.
//
// handle must wait for nothing but its own SQL statements, because it blocks the module's other writes. Its context ends after
// delivery.timeout. A nil handle does nothing.
//
// handle runs again only after its own failure, a conflict with another transaction, or a crash. modules.SharedCommits changes that.
func On[E any](t contract.Topic[E], handle func(ctx context.Context, e E) error) Handler {
	return OnPrepared(t, nil, handle)
}

// OnPrepared is like [On], but first calls prepare outside the transaction. Use prepare for calls of other modules and for long work.
//
// prepare must be idempotent, because it may run again for the same event, even after handle has run. Its context ends after the
// subscriber's Timeout, or when the node stops. If prepare returns nil after its context has ended, handle still runs. Either function may
// be nil.
func OnPrepared[E any](t contract.Topic[E], prepare, handle func(ctx context.Context, e E) error) Handler {
	h := consumer.Handler{Topic: t.Info(), Handle: func(context.Context, *model.Event) error { return nil }}
	if prepare != nil {
		h.Prepare = withDecodedPayload(prepare)
	}
	if handle != nil {
		h.Handle = withDecodedPayload(handle)
		h.NeedsTransaction = true
	}
	return Handler{h}
}

// OnParked calls handle in a transaction when the subscriber's handler of the same topic has failed for the last time.
func OnParked[E any](t contract.Topic[E], handle func(ctx context.Context, e E) error) Handler {
	return Handler{consumer.Handler{Topic: t.Info(), Parked: withDecodedPayload(handle)}}
}

// withDecodedPayload returns a function that decodes an event's payload and calls fn with it. It ignores a field that another
// release has added, and makes the event wait if a field would be lost.
func withDecodedPayload[E any](fn func(context.Context, E) error) func(context.Context, *model.Event) error {
	return func(ctx context.Context, event *model.Event) error {
		if err := badMessageError(event.Data); err != nil {
			return err
		}
		var e E
		err := payload.Read(event.Data, &e, shape.Origin{Removed: event.RemovedFields, IsForeign: event.IsFromInlet()})
		if _, losesField := errors.AsType[*shape.MismatchError](err); losesField {
			return fmt.Errorf("%s waits, because %w: finish the deploy, or give the type a ConvertFrom method", event.Topic, err)
		} else if err != nil {
			return fmt.Errorf("%w: decode %s: %w", model.ErrPermanent, event.Topic, err)
		}
		return jobs.CountOwnCancellation(ctx, fn(withAttributes(ctx, event), e))
	}
}

// TenantReader returns a function for consumer.TenantRule.Read. It decodes an event as a handler would, and passes it to tenant. If that
// function returns an error, the event is parked.
func TenantReader[E any](tenant func(E) (tenancy.Tenant, error)) func(context.Context, *model.Event) (tenancy.Tenant, error) {
	return func(ctx context.Context, event *model.Event) (t tenancy.Tenant, err error) {
		defer model.RecoverPanic(&err)
		err = withDecodedPayload(func(_ context.Context, e E) (err error) {
			if t, err = tenant(e); err != nil {
				return fmt.Errorf("%w: the event names no tenant for modules.TenantOf: %w", model.ErrPermanent, err)
			}
			return nil
		})(ctx, event)
		return t, err
	}
}

// Subscription is a subscriber together with its handlers.
type Subscription struct {
	contract.Subscriber
	handlers []consumer.Handler
}

// Subscribe combines a subscriber with the handlers of its topics.
func Subscribe(s contract.Subscriber, handlers ...Handler) Subscription {
	sub := Subscription{Subscriber: s}
	for _, h := range handlers {
		sub.handlers = append(sub.handlers, h.handler)
	}
	return sub
}

// Forget returns a handler that lets holon repair a subscriber after a restore from a backup. The restored module may be the
// subscriber's or the publisher's.
//
// forget must delete all data that the subscriber keeps about the keys. The subscriber then gets the current state of each key that
// still exists. forget uses transactions of its own, and may be called again for the same keys. The subscriber must be declared
// Replayable, and all its topics must belong to one module.
func Forget(forget func(ctx context.Context, keys []string) error) Handler {
	if forget == nil {
		return Handler{}
	}
	return Handler{consumer.Handler{Forget: func(ctx context.Context, stored []string) error {
		for tenant, keys := range tenancy.ByTenant(stored) {
			if err := forget(tenant.With(ctx), keys); err != nil {
				return err
			}
		}
		return nil
	}}}
}
