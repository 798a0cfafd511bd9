package eventlog

import (
	"context"
	"fmt"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/delivery/model"
)

// StoredWork returns the work in an event log, for a deploy. It serves the data of any module on the same engine as db. Module
// authors do not need it.
func StoredWork(db *moduledb.DB) storedwork.EventLog {
	return storedwork.EventLog{
		Deliveries:  storedDeliveries{onPostgres: db.Shared()},
		Staged:      storedStagedEvents{},
		Timers:      storedTimers{},
		Brokers:     storedBrokers{},
		Inbox:       storedReceipts{onPostgres: db.Shared()},
		KeyedEvents: keyedEvents{onPostgres: db.Shared()},
		KeyedStaged: keyedStagedEvents{},
		KeyedTimers: keyedTimers{},
	}
}

// storedDeliveries implements storedwork.Deliveries.
type storedDeliveries struct{ onPostgres bool }

const (
	// needsHandler selects the deliveries of the topic $1 for the subscriber $2, or for any if that is empty. An outlet forwards the stored
	// bytes, so it needs neither the topic nor a handler.
	needsHandler = `topic = $1 AND $2 IN ('', subscriber) AND NOT ` + isOutlet
	// selectedDeliveries is a FROM clause with the deliveries of needsHandler.
	selectedDeliveries = `{deliveries} d JOIN {events} e ON e.id = d.event WHERE ` + needsHandler
	// isOfTopic is true for a delivery of the topic $1.
	isOfTopic = `(SELECT topic FROM {events} WHERE id = event) = $1`
)

func (storedDeliveries) Count(ctx context.Context, d storedwork.Data, s storedwork.Selection) (int, error) {
	if s.Topic == "" {
		return d.Count(ctx, `{deliveries}`)
	}
	return d.Count(ctx, selectedDeliveries, s.Topic, s.Subscriber)
}

// Describe yields an event once, even if it waits for several subscribers.
func (storedDeliveries) Describe(ctx context.Context, d storedwork.Data, s storedwork.Selection, fn func(storedwork.Payload)) error {
	if s.Topic == "" {
		return describeEvents(ctx, d, fn, `{events} WHERE id IN (SELECT event FROM {deliveries})`)
	}
	return describeEvents(ctx, d, fn, `{events} WHERE id IN (SELECT d.event FROM `+selectedDeliveries+`)`, s.Topic, s.Subscriber)
}

// Rekey also renames the topics of delivered events, so that they can be replayed.
func (storedDeliveries) Rekey(ctx context.Context, d storedwork.Data, from, to string) error {
	return renameTopics(ctx, d, `{events}`, from, to)
}

func (w storedDeliveries) BeginChange(ctx context.Context, d storedwork.Data) error {
	if !w.onPostgres {
		return nil
	}
	return d.Exec(ctx, incrementChanges.postgres)
}

func (storedDeliveries) Move(ctx context.Context, d storedwork.Data, s storedwork.Selection, subscriber string) error {
	return d.Exec(ctx, `UPDATE {deliveries} SET subscriber = $2 WHERE subscriber = $3 AND `+isOfTopic, s.Topic, subscriber, s.Subscriber)
}

func (storedDeliveries) Park(ctx context.Context, d storedwork.Data, s storedwork.Selection, reason string) error {
	const park = `UPDATE {deliveries} SET parked = 1, reason = $3 WHERE parked = 0 AND $2 IN ('', subscriber) AND NOT ` + isOutlet + ` AND ` + isOfTopic
	return d.Exec(ctx, park, s.Topic, s.Subscriber, reason)
}

func (w storedDeliveries) LastEventID(ctx context.Context, d storedwork.Data) (id string, err error) {
	query := `SELECT coalesce(max(id), '') FROM {events}`
	if w.onPostgres { // a restore may have brought back staged rows that were handled
		query = `SELECT greatest((` + query + `), (SELECT max(id) FROM {holon_staged}))`
	}
	err = d.Scan(ctx, query, nil, &id)
	return id, err
}

// storedStagedEvents implements storedwork.Kind. A staged event has no deliveries yet, so it waits for every subscriber of its topic.
// SQLite and the schemas of earlier releases lack the table.
type storedStagedEvents struct{}

const selectedStagedEvents = `{holon_staged} WHERE $1 IN ('', topic)`

func (storedStagedEvents) Count(ctx context.Context, d storedwork.Data, s storedwork.Selection) (int, error) {
	if found, err := d.HasTable(ctx, "holon_staged"); !found {
		return 0, err
	}
	return d.Count(ctx, selectedStagedEvents, s.Topic)
}

func (storedStagedEvents) Describe(ctx context.Context, d storedwork.Data, s storedwork.Selection, fn func(storedwork.Payload)) error {
	if found, err := d.HasTable(ctx, "holon_staged"); !found {
		return err
	}
	return describeEvents(ctx, d, fn, selectedStagedEvents, s.Topic)
}

func (storedStagedEvents) Rekey(ctx context.Context, d storedwork.Data, from, to string) error {
	if found, err := d.HasTable(ctx, "holon_staged"); !found {
		return err
	}
	return renameTopics(ctx, d, `{holon_staged}`, from, to)
}

// storedTimers implements storedwork.Timers. A timer gets its subscribers when it fires, so it waits for none of them.
type storedTimers struct{}

// selectTimers returns a FROM clause and its arguments. The primary key begins with the topic.
func (storedTimers) selectTimers(s storedwork.Selection) (from string, args []any) {
	switch {
	case s.Subscriber != "":
		return `{timers} WHERE false`, nil
	case s.Topic != "":
		return `{timers} WHERE topic = $1`, []any{s.Topic}
	default:
		return `{timers}`, nil
	}
}

func (w storedTimers) Count(ctx context.Context, d storedwork.Data, s storedwork.Selection) (int, error) {
	from, args := w.selectTimers(s)
	return d.Count(ctx, from, args...)
}

func (w storedTimers) Describe(ctx context.Context, d storedwork.Data, s storedwork.Selection, fn func(storedwork.Payload)) error {
	from, args := w.selectTimers(s)
	var t model.Timer
	return d.ForEach(ctx, `SELECT key, data, trace FROM `+from, args, []any{&t.Key, &t.Data, &t.Trace}, func() {
		fn(storedwork.Payload{Key: t.Key, Data: t.Data, Values: model.EnvelopeOfTimer(&t).Values})
	})
}

func (storedTimers) Rekey(ctx context.Context, d storedwork.Data, from, to string) error {
	return renameTopics(ctx, d, `{timers}`, from, to)
}

// ChangeKeys first gives each timer a temporary key, so that no two timers ever have the same one.
func (storedTimers) ChangeKeys(ctx context.Context, d storedwork.Data, topic string, changes []storedwork.KeyChange) error {
	const changeKey = `UPDATE {timers} SET key = $3 WHERE topic = $1 AND key = $2`
	temporaryKey := func(i int) string { return fmt.Sprint("\x01", i) }
	for i, change := range changes {
		if err := d.Exec(ctx, changeKey, topic, change.From, temporaryKey(i)); err != nil {
			return err
		}
	}
	for i, change := range changes {
		if err := d.Exec(ctx, changeKey, topic, temporaryKey(i), change.To); err != nil {
			return err
		}
	}
	return nil
}

// storedReceipts implements storedwork.Inbox.
type storedReceipts struct{ onPostgres bool }

func (w storedReceipts) Find(ctx context.Context, d storedwork.Data, r model.Receipt) (storedwork.Handling, error) {
	if found, err := d.HasTable(ctx, "holon_claims"); !found {
		return storedwork.Unknown, err
	}
	now := sqliteNow
	if w.onPostgres {
		now = `now()`
	}
	query := `SELECT EXISTS (SELECT 1 FROM {inbox} WHERE event = $1 AND subscriber = $2 AND replay = $3)
			OR EXISTS (SELECT 1 FROM {inbox} WHERE event = $4 AND subscriber = $2 AND replay = '` + timerReplayPrefix + `' || $3),
		EXISTS (SELECT 1 FROM {holon_claims} WHERE event = $1 AND subscriber = $2 AND replay = $3 AND attempt > 0 AND until > ` + now + `)`
	var hasReceipt, hasClaim bool
	err := d.Scan(ctx, query, []any{r.Event, r.Subscriber, r.Replay, r.Timer}, &hasReceipt, &hasClaim)
	switch {
	case err != nil:
		return storedwork.Unknown, err
	case hasReceipt:
		return storedwork.Handled, nil
	case hasClaim:
		return storedwork.Running, nil
	default:
		return storedwork.NotBegun, nil
	}
}

// storedBrokers implements storedwork.Brokers.
type storedBrokers struct{}

func (storedBrokers) CountInlet(ctx context.Context, d storedwork.Data, inlet string) (c storedwork.InletCounts, err error) {
	if found, err := d.HasTable(ctx, "holon_inlet_receipts"); !found {
		return c, err
	}
	const query = `SELECT (SELECT count(*) FROM {holon_inlet_receipts} WHERE inlet = $1),
		(SELECT count(*) FROM {caught_up} WHERE substr(subscriber, 1, length(CAST($2 AS text))) = $2),
		(SELECT count(*) FROM {events} WHERE id IN (SELECT event FROM {deliveries})
			AND substr(cause, 1, length(CAST($3 AS text))) = $3 AND substr(data, 1, $4) = $5)`
	parked := []byte(storedwork.ParkedMessagePrefix)
	args := []any{inlet, positionPrefix + inlet + "/", "inlet " + inlet + ":", len(parked), parked}
	err = d.Scan(ctx, query, args, &c.Receipts, &c.Positions, &c.Parked)
	return c, err
}

func (storedBrokers) CountUnsent(ctx context.Context, d storedwork.Data, outlet string) (int, error) {
	return d.Count(ctx, `{deliveries} WHERE subscriber = $1`, "outlet."+outlet)
}

// describeEvents calls fn for each row of a FROM clause with logged or staged events.
func describeEvents(ctx context.Context, d storedwork.Data, fn func(storedwork.Payload), from string, args ...any) error {
	var e model.Event
	return d.ForEach(ctx, `SELECT key, data, cause FROM `+from, args, []any{&e.Key, &e.Data, &e.Cause}, func() {
		fn(storedwork.Payload{Key: e.Key, Data: e.Data, Values: model.EnvelopeOf(&e).Values, IsForeign: e.IsFromInlet()})
	})
}

// renameTopics gives the topics of a module, in the column topic of a table, the module's new name.
func renameTopics(ctx context.Context, d storedwork.Data, table, from, to string) error {
	return d.Exec(ctx, `UPDATE `+table+` SET topic = `+storedwork.WithNewModule("topic")+` WHERE `+storedwork.BeginsWithModule("topic"), from, to)
}
