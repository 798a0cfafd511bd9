package events

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/events/internal/model"
)

// Arrival is a message from outside the program that an inlet publishes as an event. Modules do not need it.
type Arrival struct {
	// Inlet, Source and ID form the message's receipt. A message without an ID has no receipt, and always counts as new.
	Inlet, Source, ID string
	// Event needs its Topic, Key, Version, Trace, Cause and Data.
	Event Event
	// Reason is empty for a valid message. Otherwise the event's deliveries are parked with this reason.
	Reason string
	// [Outbox.Receive] sets Subscribers. The log sets New if it had no receipt for the message.
	Subscribers []string
	New         bool
}

// ArrivalLog is the part of a module's event log that stores arrivals.
type ArrivalLog interface {
	// Receive writes the receipts and the events of the new arrivals, in order and in one transaction. After the commit it calls committed
	// for each new arrival, with the deliveries that are not parked. In a shared log these have no ID.
	Receive(ctx context.Context, batch []*Arrival, committed func(*Arrival, []Delivery)) error
	// ForgetReceipts removes up to limit receipts that are older than before, and returns their number.
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
}

// Receive publishes the arrivals that are new to the log, in one transaction of its own. Like [Outbox.Publish], it fails while the backlog
// is full or the disk is low.
func (o *Outbox) Receive(ctx context.Context, log ArrivalLog, batch []*Arrival) error {
	if err := o.admit(); err != nil {
		return err
	}
	now := eventTime()
	for _, a := range batch {
		e, t := &a.Event, o.topics[a.Event.Topic]
		if t == nil {
			return fmt.Errorf("publish %q: module %s has no such topic", e.Topic, o.module)
		}
		e.Schema, e.Time, a.Subscribers, a.Reason = t.info.Schema, now, t.subscribers, model.FirstLine(a.Reason, model.MaxReasonLength)
		e.Trace = model.Traceparent(trace.SpanContextFromContext(model.WithTrace(context.Background(), e.Trace)))
	}
	return log.Receive(ctx, batch, func(a *Arrival, deliveries []Delivery) {
		if a.Reason != "" {
			o.logChanged.Send() // watchers do not receive a parked event
			return
		}
		o.backlog.arrived.Add(int64(len(deliveries)))
		e := a.Event
		o.topics[e.Topic].afterCommit(&e)(deliveries)
	})
}

// InletCapacity returns how many messages an inlet may store now, if inlets are to stop at a share of Settings.MaxBacklog, such as 0.5.
// It fails with Unavailable "event_backlog_full" instead of returning 0.
func (o *Outbox) InletCapacity(ctx context.Context, share float64) (int, error) {
	// A shared log is counted only every few seconds. Since then, each replica may have stored as much as this one.
	b, limit, replicas := o.backlog, int64(math.Ceil(share*float64(o.settings.MaxBacklog))), int64(o.relay.UncountedWriters())
	free := func() int64 { return limit - (b.arrived.Load()-b.arrivedAtCount.Load())*replicas - b.open.Load() }
	if free() <= 0 && b.open.Load() < limit/2 {
		_ = b.recount(ctx) // the subscribers may have kept up; the periodic count logs a failure
	}
	if n := free(); n > 0 { // a message has at most one delivery for each subscriber
		return int(max(n/max(replicas, 1)/int64(max(len(o.relay.Subscribers()), 1)), 1)), nil
	}
	return 0, backlogFullError("the inlets of module %s wait: %d or more of its deliveries are waiting (%.0f %% of delivery.max_backlog)", o.module, limit, 100*share)
}

// ReadsInlet reports whether this node reads an inlet on behalf of all nodes that have it. For some seconds after one of them has started, died
// or was frozen, there may be no such node, or two.
func (o *Outbox) ReadsInlet(inlet string) bool { return o.relay.ReadsInlet(inlet) }

// CleanUpArrivals removes old receipts of arrivals until ctx ends. They are kept as long as those of the inbox, and only the leader removes them.
func (o *Outbox) CleanUpArrivals(ctx context.Context, log ArrivalLog) {
	o.cleanUpAsLeader(ctx, "receipts of inlets", o.settings.Keep+model.ReceiptGrace, log.ForgetReceipts)
}

// badMessageError returns a permanent error if a payload is an invalid message that an inlet has stored as text. The first line of such a
// payload is the reason.
func badMessageError(data []byte) error {
	text, bad := bytes.CutPrefix(data, []byte("bad message: "))
	if !bad {
		return nil
	}
	return fmt.Errorf("%w: drop this event, and have its message sent again: %s", model.ErrPermanent, model.FirstLine(string(text), model.MaxReasonLength))
}
