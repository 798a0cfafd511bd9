package events

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/status"
)

// Publish adds an event to the transaction that ctx belongs to. The event is delivered if, and only if, the transaction commits. Announce
// fails outside a transaction, and for a topic of another module.
//
// It fails with Unavailable "event_backlog_full" or with StorageFull if the event would fill the disk. Event handlers are exempt from that,
// because a backlog shrinks only if they can finish.
func (o *Outbox) Publish(ctx context.Context, f contract.Fact) error {
	data, err := o.encode(ctx, f)
	if err != nil {
		return err
	}
	t := o.topics[f.Topic]
	e := &Event{
		Topic: f.Topic, Key: f.Key, Version: f.Version, Schema: f.Schema, Time: time.Now().UTC().Truncate(time.Microsecond),
		Trace: traceparent(trace.SpanContextFromContext(ctx)), Cause: contract.CauseOf(ctx), Data: data,
	}
	if o.store.last != nil {
		return o.store.last.AppendLast(ctx, e, t.subscribers, t.afterCommit(e))
	}
	return o.store.Append(ctx, e, t.subscribers, t.afterCommit(e))
}

// encode returns a fact's event as the log keeps it, or why the fact is not taken.
func (o *Outbox) encode(ctx context.Context, f contract.Fact) ([]byte, error) {
	switch {
	case !contract.InTransaction(ctx):
		return nil, fmt.Errorf("announce %s: not inside a transaction: use the context that the write function was given", f.Topic)
	case o.topics[f.Topic] == nil:
		return nil, fmt.Errorf("announce %q: module %s has no such topic", f.Topic, o.module)
	case f.Key == "":
		return nil, fmt.Errorf("announce %s: the event has no key", f.Topic)
	}
	if contract.CauseOf(ctx) == "" {
		if err := o.admit(); err != nil {
			return nil, err
		}
	}
	data, err := json.Marshal(f.Event)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", f.Topic, err)
	}
	if len(data) > maxPayload {
		return nil, fmt.Errorf("announce %s: %w: %d bytes", f.Topic, errTooLarge, len(data))
	}
	return data, nil
}

var errTooLarge = errors.New("the event is larger than 256 KiB")

// Retry-After of what is refused, in seconds.
const (
	backlogRetryAfter = 5
	diskRetryAfter    = 30
)

// admit refuses what would make a backlog or a disk overflow.
func (o *Outbox) admit() error {
	err := o.inadmissible()
	if err != nil {
		o.refused.Inc()
	}
	return err
}

// admitReplay is admit for a replay. One to an outlet adds nothing to the module's backlog.
func (o *Outbox) admitReplay(subscriber string) error {
	if o.isOutlet(subscriber) {
		return o.noRoom()
	}
	return o.admit()
}

func (o *Outbox) inadmissible() error {
	if open := o.open.Load(); open >= int64(o.settings.MaxBacklog) {
		return backlogFull("module %s refuses writes: %d of its deliveries are waiting (delivery.max_backlog)", o.module, open)
	}
	return o.noRoom()
}

func backlogFull(format string, args ...any) error {
	return status.New(status.Unavailable, "event_backlog_full", format, args...).
		With(status.DetailRetryAfter, strconv.Itoa(backlogRetryAfter)).
		With(status.DetailHint, "see which subscriber they wait for: holon events ls --state retrying, or --state waiting")
}

func (o *Outbox) noRoom() error {
	if o.diskLow() {
		return status.New(status.StorageFull, "", "the disk below module %s has less than %d MiB free (data.min_free)", o.module,
			o.settings.MinFree>>20).
			With(status.DetailRetryAfter, strconv.Itoa(diskRetryAfter)).
			With(status.DetailHint, "free space on the disk that holds the data dir, or set data.min_free lower; all confirmed data is safe")
	}
	return nil
}
