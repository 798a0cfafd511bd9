package eventlog

import (
	"bytes"
	"context"
	"database/sql/driver"
	"fmt"
	"strings"

	"holon/modules/storage"
	"holon/transport/events"
)

// The parameters of what is done for every event have no numbers: the driver looks numbered ones up by name each time.
const (
	insertEvent = `INSERT INTO events (id, topic, key, version, schema, time, trace, cause, subscribers, data, timer)
		VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, coalesce(?, x''), ?)`
	insertDelivery = `INSERT INTO deliveries (id, event, subscriber, key, replay, attempts, due, parked, reason)
		VALUES (?, ?, ?, ?, ?, 0, 0, 0, '')`
)

// Append adds an event and a delivery for each subscriber to the transaction that ctx belongs to, and sets e.ID; an
// error outside one, or inside that of another database. The deliveries that committed gets share one copy of the
// event, and there are none of an event without subscribers: whoever follows the log wants to know of it all the same.
// The names of subscribers hold no comma.
func (l *Log) Append(ctx context.Context, e *events.Event, subscribers []string, committed func([]events.Delivery)) error {
	q, err := l.queries.Within(ctx)
	if err != nil {
		return err
	}
	e.ID = l.nextEvent()
	kept := copyOf(e)
	if l.shared {
		return l.appendShared(ctx, kept, e.ID, subscribers, committed)
	}
	_, err = q.insertEvent.ExecContext(ctx, e.ID, e.Topic, e.Key, e.Version, e.Schema, e.Time.UnixMicro(), e.Trace, e.Cause,
		strings.Join(subscribers, ","), kept.Data, e.Timer)
	if err != nil {
		return fmt.Errorf("append event: %w", err)
	}
	deliveries := make([]events.Delivery, len(subscribers))
	for i, s := range subscribers {
		deliveries[i] = events.Delivery{EventID: e.ID, Key: e.Key, Subscriber: s, Event: kept}
		if err := l.addDelivery(ctx, q, &deliveries[i]); err != nil {
			return err
		}
	}
	return storage.AfterCommit(ctx, func() { committed(deliveries) })
}

// AppendLast is Append for a caller that needs no e.ID. On a server the event gets its id with the commit. Statements that were held back
// have taken their locks by then, so the ids of a key's events ascend as their commits do.
func (l *Log) AppendLast(ctx context.Context, e *events.Event, subscribers []string, committed func([]events.Delivery)) error {
	if !l.shared {
		return l.Append(ctx, e, subscribers, committed)
	}
	if _, err := l.queries.Within(ctx); err != nil {
		return err
	}
	kept := copyOf(e)
	kept.ID = ""
	return l.appendShared(ctx, kept, lateID{l, kept}, subscribers, committed)
}

// lateID is the id of an event as the argument of a statement. It is made when the statement is sent.
type lateID struct {
	log   *Log
	event *events.Event
}

// Value returns the same id each time.
func (id lateID) Value() (driver.Value, error) {
	if id.event.ID == "" {
		id.event.ID = id.log.nextEvent()
	}
	return id.event.ID, nil
}

// copyOf returns an event as the log keeps it. The caller may go on to change his.
func copyOf(e *events.Event) *events.Event {
	kept := *e
	kept.Time, kept.Data = fromMicros(e.Time.UnixMicro()), bytes.Clone(e.Data)
	return &kept
}

// addDelivery writes a new delivery and gives it its id. The caller is inside a write function.
func (l *Log) addDelivery(ctx context.Context, q *statements, d *events.Delivery) (err error) {
	if d.ID, err = l.nextDelivery(ctx, q); err != nil {
		return err
	}
	args := []any{d.ID, d.EventID, d.Subscriber, d.Key, d.Replay}
	if l.shared {
		args = append(args, events.ShardOf(d.Key))
	}
	if _, err := q.insertDelivery.ExecContext(ctx, args...); err != nil {
		return fmt.Errorf("append delivery: %w", err)
	}
	return nil
}

// nextEvent returns the id of a new event.
func (l *Log) nextEvent() string {
	if l.shared {
		l.counting.Lock()
		defer l.counting.Unlock()
	}
	return l.ids.next(l.now())
}

// nextDelivery returns the id of a new delivery. The caller is inside a write function.
func (l *Log) nextDelivery(ctx context.Context, q *statements) (int64, error) {
	if !l.shared {
		l.last++
		return l.last, nil
	}
	var id int64 // declared here, as it is allocated: a log in a file needs none
	err := q.selectNextDelivery.QueryRowContext(ctx).Scan(&id)
	return id, err
}
