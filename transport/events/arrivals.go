package events

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/rendezvous"
)

// MaxPayload is the size of the largest payload that an event may have, in bytes.
const MaxPayload = maxPayload

// Arrival is a message from outside the program that an inlet announces. It is for the kernel; modules do not need it.
type Arrival struct {
	// Inlet, Source and ID make the message's receipt. One without an ID has none, and is always new.
	Inlet, Source, ID string
	// Event has its Topic, Key, Version, Trace, Cause and Data.
	Event Event
	// Reason is why the event's deliveries are parked; empty for a good message.
	Reason string
	// Subscribers are set by [Outbox.Receive], and New by the log if it had no receipt for the message.
	Subscribers []string
	New         bool
}

// ArrivalLog is the part of a module's event log that keeps arrivals.
type ArrivalLog interface {
	// Receive writes the receipts and, in their order, the events of the new arrivals, all in one transaction. After the commit it calls
	// committed for each new one, with the deliveries that are not parked. In a shared log these have no ID.
	Receive(ctx context.Context, batch []*Arrival, committed func(*Arrival, []Delivery)) error
	// ForgetReceipts removes up to limit receipts that are older than before, and returns how many.
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
}

// Receive announces the arrivals that the log has not seen yet, in one transaction of its own. Like [Outbox.Announce], it fails while the
// backlog is full or the disk is low.
func (o *Outbox) Receive(ctx context.Context, log ArrivalLog, batch []*Arrival) error {
	if err := o.admit(); err != nil {
		return err
	}
	now := time.Now().UTC().Truncate(time.Microsecond)
	for _, a := range batch {
		e, t := &a.Event, o.topics[a.Event.Topic]
		if t == nil {
			return fmt.Errorf("announce %q: module %s has no such topic", e.Topic, o.module)
		}
		e.Schema, e.Time, a.Subscribers, a.Reason = t.info.Schema, now, t.subscribers, firstLine(a.Reason, maxReasonLength)
		e.Trace = traceparent(trace.SpanContextFromContext(withTrace(context.Background(), e.Trace)))
	}
	return log.Receive(ctx, batch, func(a *Arrival, deliveries []Delivery) {
		if a.Reason != "" {
			o.tell.Send() // watchers do not hear it
			return
		}
		o.arrived.Add(int64(len(deliveries)))
		e := a.Event
		o.topics[e.Topic].afterCommit(&e)(deliveries)
	})
}

// InletCapacity returns how many messages an inlet may store now, if inlets are to stop at a share of Settings.MaxBacklog, such as 0.5.
// It fails with Unavailable "event_backlog_full" instead of returning 0.
func (o *Outbox) InletCapacity(ctx context.Context, share float64) (int, error) {
	limit, replicas := int64(math.Ceil(share*float64(o.settings.MaxBacklog))), int64(0)
	if o.share != nil { // a shared log is counted only every few seconds, and meanwhile each replica may have stored as much as this one
		replicas = int64(max(len(*cmp.Or(o.share.nodes.Load(), new([]string))), 1))
	}
	free := func() int64 { return limit - (o.arrived.Load()-o.arrivedCounted.Load())*replicas - o.open.Load() }
	if free() <= 0 && o.open.Load() < limit/2 {
		_ = o.count(ctx) // the subscribers may have kept up; keepCount reports a failure
	}
	if n := free(); n > 0 { // a message has at most one delivery for each line
		return int(max(n/max(replicas, 1)/int64(max(len(o.lines), 1)), 1)), nil
	}
	return 0, backlogFull("the inlets of module %s wait: %d or more of its deliveries are waiting (%.0f %% of delivery.max_backlog)", o.module, limit, 100*share)
}

// badMessageError returns an error if a payload is a message that an inlet has stored as text, with the reason in its first line.
func badMessageError(data []byte) error {
	text, bad := bytes.CutPrefix(data, []byte("bad message: "))
	if !bad {
		return nil
	}
	return fmt.Errorf("%w: drop this event, and have its message sent again: %s", errPermanent, firstLine(string(text), maxReasonLength))
}

// inletMark stands before an inlet in the name of a node. No subscriber begins with it.
const inletMark = "#"

// withInlets adds to a node's name the inlets that fit.
func withInlets(node string, inlets []string) string {
	for _, inlet := range inlets {
		if len(node)+len(inletMark)+len(inlet) < maxName {
			node += "," + inletMark + inlet
		}
	}
	return node
}

// Reads reports whether this node is the one that reads an inlet for all nodes that have it. For some seconds after one of them has
// started, died or was frozen there may be none, or two.
func (o *Outbox) Reads(inlet string) bool {
	if o.share == nil || !lists(o.share.node, inletMark+inlet) {
		return o.leads()
	}
	nodes := o.share.nodes.Load()
	if nodes == nil {
		return false
	}
	having := slices.DeleteFunc(slices.Clone(*nodes), func(node string) bool { return !lists(node, inletMark+inlet) })
	return rendezvous.Owner("inlet", inlet, having) == o.share.node
}

// TidyArrivals removes old receipts until ctx ends. They are kept as long as those of the inbox. One node does it for all.
func (o *Outbox) TidyArrivals(ctx context.Context, log ArrivalLog) {
	tidy(ctx, o.clock, o.log, "receipts of inlets", o.settings.Keep+receiptGrace, func(ctx context.Context, before time.Time, limit int) (int, error) {
		if !o.leads() {
			return 0, nil
		}
		return log.ForgetReceipts(ctx, before, limit)
	})
}
