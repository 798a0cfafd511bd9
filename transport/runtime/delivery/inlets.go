package delivery

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// Arrival is a message that was received from an external system, such as a broker, and is to be published as an event. The component
// that receives such messages is called an inlet. Modules do not need this type.
type Arrival struct {
	// Inlet, Source and ID together identify the message, so that a duplicate can be skipped. A message without an ID always counts as
	// new.
	Inlet, Source, ID string
	// Event is the event to publish. The caller sets its Topic, Version, Trace, Cause and Data, and its Key from tenancy.ForeignKey.
	Event model.Event
	// Attributes are the message's CloudEvents attributes, which a handler gets from [AttributesOf].
	Attributes map[string]string
	// Tenant is the tenant that the module has read from the message. It may be missing.
	Tenant tenancy.Tenant
	// Reason says why the message is invalid, and is empty for a valid message. The deliveries of an invalid message are parked as
	// dead letters with this reason.
	Reason string
	// Subscribers and New are outputs. [Outbox.Receive] sets Subscribers to the subscribers of the event's topic. The event log sets
	// New to true if the message is not a duplicate.
	Subscribers []string
	New         bool
	// IsDropped is set by the event log if the message's tenant is closed.
	IsDropped bool
}

func (a *Arrival) storedKey() string { return a.Tenant.Key(tenancy.AsListed(a.Event.Key)) }

// ArrivalLog is the part of a module's event log that stores messages from external systems.
type ArrivalLog interface {
	// Receive stores messages as events, in order and in one transaction, and skips duplicates. It records each message, so that it
	// can recognize later duplicates.
	//
	// After the commit it calls committed for each new message, with the message's deliveries except for dead letters. On PostgreSQL
	// these deliveries have no ID.
	Receive(ctx context.Context, batch []*Arrival, committed func(*Arrival, []model.Delivery)) error
	// ForgetReceipts deletes old receipts, the records by which duplicate messages are recognized. It deletes up to limit receipts
	// that are older than before, and returns their number.
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
	// ForgetReceiptsOf is like ForgetReceipts, for the receipts of some inlets.
	ForgetReceiptsOf(ctx context.Context, inlets []string, before time.Time, limit int) (int, error)
}

// Receive publishes messages from an external system as events, in one transaction of its own, and skips duplicates. Like
// [Outbox.Publish], it fails while too many deliveries are waiting or the disk is almost full.
func (o *Outbox) Receive(ctx context.Context, log ArrivalLog, batch []*Arrival) error {
	if err := o.checkCapacityAndCountRefusal(tenancy.Tenant{}); err != nil {
		return err
	}
	now := eventTime()
	for _, a := range batch {
		e, t := &a.Event, o.topics[a.Event.Topic]
		if t == nil {
			return fmt.Errorf("publish %q: module %s has no such topic", e.Topic, o.module)
		}
		e.Key = a.storedKey()
		e.Schema = t.info.Schema
		e.Time = now
		a.Subscribers = o.prepareDelivery(t, e)
		a.Reason = model.FirstLine(a.Reason, model.MaxReasonLength)
		envelope := model.EnvelopeOf(e)
		envelope.Attributes = model.EncodeAttributes(a.Attributes)
		envelope.Values = a.Tenant.AddTo("") // an external system must not set other context values, nor an actor
		envelope.Actor = callctx.Actor{}
		envelope.Trace = model.Traceparent(trace.SpanContextFromContext(model.WithTrace(context.Background(), envelope.Trace)))
		model.SetEnvelope(e, envelope)
	}
	return log.Receive(ctx, batch, func(a *Arrival, deliveries []model.Delivery) {
		if a.Reason != "" {
			o.logChanged.Send() // watchers do not receive a parked event
			return
		}
		o.backlog.arrived.Add(int64(len(deliveries)))
		e := a.Event
		o.topics[e.Topic].afterCommitCallback(&e)(deliveries)
	})
}

// InterceptDeliveries lets fn take the place of the subscriber for some events. It must be called before Start. Modules do not need
// it: it is how a parked message from an external system is converted again when an operator retries it.
//
// If fn returns false, the event goes to the subscriber. Otherwise fn's error is the result of the delivery. A [Permanent] error parks
// the delivery again, and any other error postpones it.
//
// convert returns what fn would publish for a parked message, or nil. Its key shows whether the message is overtaken.
func (o *Outbox) InterceptDeliveries(fn func(context.Context, *model.Event) (intercepted bool, err error), convert func(*model.Event) *Arrival) {
	o.relay.SetInterceptor(fn, func(parked *model.Event) string {
		if a := convert(parked); a != nil {
			return a.storedKey()
		}
		return ""
	})
}

// InletCapacity returns how many more messages from external systems the outbox can accept now. backlogFraction is the fraction of
// Settings.MaxBacklog that may be filled, such as 0.5. If there is no capacity left, InletCapacity fails with Unavailable
// "event_backlog_full".
func (o *Outbox) InletCapacity(ctx context.Context, backlogFraction float64) (int, error) {
	// On PostgreSQL the backlog is counted only every few seconds. Assume that every replica has added as many deliveries since then
	// as this node.
	b, limit, replicas := o.backlog, int64(math.Ceil(backlogFraction*float64(o.settings.MaxBacklog))), int64(o.relay.NodesMissingFromBacklogEstimate())
	free := func() int64 { return limit - (b.arrived.Load()-b.arrivedAtCount.Load())*replicas - b.open.Load() }
	if free() <= 0 && b.open.Load() < limit/2 {
		_ = b.recount(ctx) // the subscribers may have kept up; the periodic count logs a failure
	}
	if n := free(); n > 0 { // a message has at most one delivery for each subscriber
		return int(max(n/max(replicas, 1)/int64(max(len(o.relay.Subscribers()), 1)), 1)), nil
	}
	return 0, backlogFullError("the inlets of module %s wait: %d or more of its deliveries are waiting (%.0f %% of delivery.max_backlog)", o.module, limit, 100*backlogFraction)
}

// ReadsInlet reports whether this node is the one chosen to read an inlet, an external source of messages. The choice takes some
// seconds to settle when a node with that inlet starts, dies or freezes. In that time, no node or two nodes may be chosen.
func (o *Outbox) ReadsInlet(inlet string) bool { return o.relay.ReadsInlet(inlet) }

// webhookReceiptAge is how long a webhook's sender may repeat a message, plus a day. Stripe resends events for 30 days.
const webhookReceiptAge = 31 * 24 * time.Hour

// CleanUpArrivals periodically deletes the old records by which [Outbox.Receive] recognizes duplicates, until ctx ends. Only the module's
// leader node deletes them.
//
// The records of brokerInlets are kept as long as a subscriber's records of handled events. Any other inlet may be a webhook, even one that
// only another replica has, so its records are kept for at least webhookReceiptAge.
func (o *Outbox) CleanUpArrivals(ctx context.Context, log ArrivalLog, brokerInlets []string) {
	keep := o.settings.Keep + model.ReceiptGrace
	var cleanups sync.WaitGroup
	defer cleanups.Wait()
	if len(brokerInlets) > 0 {
		forget := func(ctx context.Context, before time.Time, limit int) (int, error) {
			return log.ForgetReceiptsOf(ctx, brokerInlets, before, limit)
		}
		cleanups.Go(func() { o.cleanUpAsLeader(ctx, "receipts of brokers", keep, forget) })
	}
	o.cleanUpAsLeader(ctx, "receipts of inlets", max(keep, webhookReceiptAge), log.ForgetReceipts)
}

// attributesKey is the context key of a handledEvent.
type attributesKey struct{}

// handledEvent is the event from an external system that a handler is called for. contextCause is the callctx.CauseOf of the handler's
// context. A call to another module resets that value.
type handledEvent struct {
	*model.Event
	contextCause string
}

// withAttributes returns a context from which [AttributesOf] reads the event's attributes.
func withAttributes(ctx context.Context, e *model.Event) context.Context {
	if model.EnvelopeOf(e).Attributes == "" {
		return ctx
	}
	return context.WithValue(ctx, attributesKey{}, handledEvent{e, callctx.CauseOf(ctx)})
}

// AttributesOf returns the attributes of the message that ctx handles, as events.AttributesOf describes.
func AttributesOf(ctx context.Context) map[string]string {
	e, ok := ctx.Value(attributesKey{}).(handledEvent)
	if !ok || e.contextCause != callctx.CauseOf(ctx) {
		return nil
	}
	return e.Attributes()
}

// badMessageError returns a permanent error if a payload stands for an invalid message that release 0.3 has stored. Such a payload is
// text instead of JSON. Its first line says why the message is invalid.
func badMessageError(data []byte) error {
	text, bad := bytes.CutPrefix(data, []byte("bad message: "))
	if !bad {
		return nil
	}
	return fmt.Errorf("%w: drop this event, and have its message sent again: %s", model.ErrPermanent, model.FirstLine(string(text), model.MaxReasonLength))
}
