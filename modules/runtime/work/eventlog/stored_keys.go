package eventlog

import (
	"context"
	"strconv"
	"strings"

	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/delivery/model"
)

// keyedEvents implements storedwork.Keyed for the events that wait for a subscriber. Each delivery is an item, and gives it its ID.
type keyedEvents struct{ onPostgres bool }

func (keyedEvents) ForEachItem(ctx context.Context, d storedwork.Data, fn func(storedwork.Item)) error {
	return forEachEventItem(ctx, d, `(SELECT d.id, topic, e.key, cause, data FROM {deliveries} d JOIN {events} e ON e.id = d.event) AS waiting`, fn)
}

func (k keyedEvents) ChangeItem(ctx context.Context, d storedwork.Data, item storedwork.Item, key, values string) error {
	id, err := strconv.ParseInt(item.ID[0], 10, 64)
	if err != nil {
		return err
	}
	const changeEvent = `UPDATE {events} SET key = $2, cause = $3 WHERE id = (SELECT d.event FROM {deliveries} d WHERE d.id = $1)`
	if err := d.Exec(ctx, changeEvent, id, key, causeWithValues(item, values)); err != nil {
		return err
	}
	if k.onPostgres {
		return d.Exec(ctx, `UPDATE {deliveries} SET key = $2, shard = $3 WHERE id = $1`, id, key, model.ShardOf(key))
	}
	return d.Exec(ctx, `UPDATE {deliveries} SET key = $2 WHERE id = $1`, id, key)
}

// keyedStagedEvents is like keyedEvents, for the staging table.
type keyedStagedEvents struct{}

func (keyedStagedEvents) ForEachItem(ctx context.Context, d storedwork.Data, fn func(storedwork.Item)) error {
	if found, err := d.HasTable(ctx, "holon_staged"); !found {
		return err
	}
	return forEachEventItem(ctx, d, `{holon_staged}`, fn)
}

func (keyedStagedEvents) ChangeItem(ctx context.Context, d storedwork.Data, item storedwork.Item, key, values string) error {
	return d.Exec(ctx, `UPDATE {holon_staged} SET key = $2, cause = $3 WHERE id = $1`, item.ID[0], key, causeWithValues(item, values))
}

// forEachEventItem calls fn for each row of a FROM clause with events. The second part of an item's ID is its column cause.
func forEachEventItem(ctx context.Context, d storedwork.Data, from string, fn func(storedwork.Item)) error {
	var e model.Event
	query := `SELECT id, topic, key, cause, CASE WHEN substr(cause, 1, 6) = 'inlet ' THEN data END FROM ` + from
	return d.ForEach(ctx, query, nil, []any{&e.ID, &e.Topic, &e.Key, &e.Cause, &e.Data}, func() {
		payload := storedwork.Payload{Key: e.Key, Data: e.Data, Values: model.EnvelopeOf(&e).Values, IsForeign: e.IsFromInlet()}
		fn(storedwork.Item{Payload: payload, Name: withoutModule(e.Topic), ID: [2]string{e.ID, e.Cause}})
	})
}

// causeWithValues returns the column cause for an item with other context values.
func causeWithValues(item storedwork.Item, values string) string {
	e := model.Event{Cause: item.ID[1]}
	model.SetEncodedValuesOfEvent(&e, values)
	return e.Cause
}

// keyedTimers implements storedwork.Keyed. The ID of an item is its topic.
type keyedTimers struct{}

func (keyedTimers) ForEachItem(ctx context.Context, d storedwork.Data, fn func(storedwork.Item)) error {
	var t model.Timer
	return d.ForEach(ctx, `SELECT topic, key, trace FROM {timers}`, nil, []any{&t.Topic, &t.Key, &t.Trace}, func() {
		payload := storedwork.Payload{Key: t.Key, Values: model.EnvelopeOfTimer(&t).Values}
		fn(storedwork.Item{Payload: payload, Name: withoutModule(t.Topic), ID: [2]string{t.Topic}})
	})
}

func (keyedTimers) ChangeItem(ctx context.Context, d storedwork.Data, item storedwork.Item, key, values string) error {
	t := model.Timer{Topic: item.ID[0]}
	if values == item.Values {
		return d.Exec(ctx, `UPDATE {timers} SET key = $3 WHERE topic = $1 AND key = $2`, t.Topic, item.Key, key)
	}
	if err := d.Scan(ctx, `SELECT trace FROM {timers} WHERE topic = $1 AND key = $2`, []any{t.Topic, item.Key}, &t.Trace); err != nil {
		return err
	}
	model.SetEncodedValuesOfTimer(&t, values)
	return d.Exec(ctx, `UPDATE {timers} SET key = $3, trace = $4 WHERE topic = $1 AND key = $2`, t.Topic, item.Key, key, t.Trace)
}

func withoutModule(topic string) string {
	_, name, _ := strings.Cut(topic, ".")
	return name
}
