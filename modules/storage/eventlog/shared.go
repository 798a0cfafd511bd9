package eventlog

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"holon/modules/storage"
	"holon/modules/storage/internal/writeflag"
	"holon/modules/storage/postgres"
	"holon/transport/events"
)

// On a server several nodes announce and deliver at once. Ids of deliveries still ascend for each key, because who announces something of
// a key has changed a row that the one before had changed; but over all keys they are not committed in their order, and a cursor would pass
// by what is committed late. So nodes read from the table what is open, above a horizon below which nothing can come any more.

const (
	// appendShared writes an event and its deliveries in one message. $9 are the subscribers between commas, $11 is the shard.
	appendShared = `WITH event AS (
			INSERT INTO events (id, topic, key, version, schema, time, trace, cause, subscribers, data, timer)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, coalesce($10, ''::bytea), $12))
		INSERT INTO deliveries (id, event, subscriber, key, shard, replay, attempts, due, parked, reason)
		SELECT nextval('delivery_ids'), $1, name, $3, $11, '', 0, 0, 0, '' FROM unnest(string_to_array($9, ',')) AS name RETURNING id, subscriber`
	// proveEvent fails when there is such an event, and is undone otherwise.
	proveEvent = `INSERT INTO events (id, topic, key, version, schema, time, trace, cause, subscribers, data)
		VALUES ($1, '', '', 0, 0, 0, '', '', '', '')`
	insertSharedDelivery = `INSERT INTO deliveries (id, event, subscriber, key, replay, shard, attempts, due, parked, reason)
		VALUES ($1, $2, $3, $4, $5, $6, 0, 0, 0, '')`
	selectNextDelivery = `SELECT nextval('delivery_ids')`

	// openOfKey are the open deliveries of the key k.key. Only the index of keys has this order: see poll.go.
	openOfKey = `SELECT * FROM deliveries WHERE subscriber = $1 AND key BETWEEN k.key AND k.key AND parked = 0 ORDER BY key, id`

	// selectMine finds open deliveries of some shards, and in the same snapshot the first ones that are open of the same keys: whoever sees
	// a delivery sees those before it. $4 are the shards.
	selectMine = `WITH found AS (
			SELECT id, key FROM deliveries WHERE subscriber = $1 AND id > $2 AND parked = 0
				AND shard IN (SELECT value::bigint FROM json_array_elements_text($4::json) AS value) ORDER BY id LIMIT $3
		), page AS (SELECT max(id) AS last, count(*) AS n FROM found)
		SELECT d.id, d.event, d.subscriber, d.key, d.replay, d.attempts, d.due, page.last, page.n
		FROM page, (SELECT DISTINCT key FROM found) AS k CROSS JOIN LATERAL (
			` + openOfKey + ` LIMIT $5
		) AS d ORDER BY d.id`

	// selectNext finds the first open deliveries of keys.
	selectNext = `SELECT d.id, d.event, d.subscriber, d.key, d.replay, d.attempts, d.due, 0, 0
		FROM (SELECT value AS key FROM json_array_elements_text($2::json) AS value) AS k CROSS JOIN LATERAL (
			` + openOfKey + ` LIMIT $3
		) AS d ORDER BY d.id`
)

// sharedStatements are those that only a shared log has.
func sharedStatements(q *statements) map[string]**sql.Stmt {
	return map[string]**sql.Stmt{
		appendShared: &q.appendShared, selectNextDelivery: &q.selectNextDelivery, selectMine: &q.selectMine, selectNext: &q.selectNext,
		enlist: &q.enlist, selectLastID: &q.selectLastID, selectPoll: &q.selectPoll, updateChanges: &q.updateChanges,
		selectEpoch: &q.selectEpoch, upsertClaim: &q.upsertClaim, deleteClaim: &q.deleteClaim, insertReceipts: &q.insertReceipts,
		selectFirstCounted: &q.selectFirstCounted, countShared: &q.countShared,
		limitLockWait: &q.limitLockWait, lockDeliveries: &q.lockDeliveries, updateOrder: &q.updateOrder,
	}
}

// dialect is what a server calls what a file's engine calls otherwise.
var dialect = strings.NewReplacer(
	"id IN (SELECT value FROM json_each($1))", "id IN (SELECT value FROM json_array_elements_text($1::json) AS value)",
	"(SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_each($1))",
	"(SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_array_elements($1::json) AS value)",
	"CAST(value AS bigint) FROM json_each($1)", "value::bigint FROM json_array_elements_text($1::json) AS value",
	"json_each($1)", "json_array_elements_text($1::json) AS value",
	"json_each($4)", "json_array_elements_text($4::json) AS value",
	"NOT instr(", "0 = strpos(",
	"instr(", "0 < strpos(",
	"due, rowid", "due, topic, key",
	// It finds out the type of a parameter at its first place.
	"$3 IS NULL", "$3::bigint IS NULL",
	"$4 IS NULL", "$4::bigint IS NULL",
)

// serverTexts are statements that a server needs in other words altogether.
var serverTexts = map[string]string{
	selectLast: `SELECT greatest(coalesce((SELECT max(id) FROM events), ''), coalesce((SELECT last FROM forgotten), '')),
		coalesce((SELECT max(id) FROM deliveries), 0)`,
	insertEvent:    strings.Replace(insertEvent, "x''", "''::bytea", 1),
	insertDelivery: insertSharedDelivery,

	selectCheckpoint: selectSharedCheckpoint,
	upsertCheckpoint: upsertSharedCheckpoint,
	rewindCheckpoint: strings.NewReplacer("caught_up", "holon_checkpoints", "subscriber = $4", "name = $4").Replace(rewindCheckpoint),
	// A join could read all events for a few.
	selectEvents: `SELECT e.* FROM json_each($1), LATERAL (
		SELECT id, topic, key, version, schema, time, trace, cause, data, timer FROM events WHERE id = value LIMIT 1) AS e`,
	// NOT IN reads all deliveries again for each event once they outgrow work_mem.
	selectDelivered: `SELECT id, key FROM events AS e WHERE id > $1 AND instr(',' || subscribers || ',', $2)
		AND NOT EXISTS (SELECT FROM deliveries WHERE subscriber = $3 AND key = e.key AND event = e.id)
		AND NOT EXISTS (SELECT FROM dropped WHERE subscriber = $3 AND event = e.id) ORDER BY id LIMIT $4`,
	selectOldEvents: `WITH held AS MATERIALIZED (SELECT event FROM deliveries WHERE event < $1)
		SELECT id FROM events WHERE id < $1 AND NOT EXISTS (SELECT FROM held WHERE event = id) ORDER BY id LIMIT $2`,
	selectPage: strings.Replace(selectPage, hasDone, "true", 1), // the walk leaves those out by itself
	// Parameters that a statement does not use have no type.
	selectReplayed: strings.Replace(selectReplayed, "ORDER BY", "AND $7::text || $8::text IS NOT NULL ORDER BY", 1),
}

// onServer returns a statement as a server understands it.
func onServer(text string) string {
	if other, ok := serverTexts[text]; ok {
		text = other
	}
	return dialect.Replace(text)
}

// appendShared writes an event with its deliveries, in one message with the commit. So its ids are given a moment before that, however long
// the transaction was, and few are committed after others with higher ones. Who delivers finds them in the table.
func (l *Log) appendShared(ctx context.Context, e *events.Event, id any, subscribers []string, committed func([]events.Delivery)) error {
	var deliveries []events.Delivery
	err := storage.WithCommit(writeflag.AnyOrder.Set(ctx), postgres.Last{
		SQL: appendShared,
		Args: []any{id, e.Topic, e.Key, e.Version, e.Schema, e.Time.UnixMicro(), e.Trace, e.Cause, strings.Join(subscribers, ","), e.Data,
			events.ShardOf(e.Key), e.Timer},
		Row: func(scan func(into ...any) error) error {
			d := events.Delivery{EventID: e.ID, Key: e.Key, Event: e}
			err := scan(&d.ID, &d.Subscriber)
			deliveries = append(deliveries, d)
			return err
		},
		Proof: proveEvent, Proven: []any{id},
	})
	if err != nil {
		return err
	}
	return storage.AfterCommit(ctx, func() { committed(deliveries) })
}

// Shared reports whether other nodes write to the log too, and deliver from it.
func (l *Log) Shared() bool { return l.shared }

// ofKey is how many open deliveries of one key are read at once.
const ofKey = 256

// Mine returns open deliveries to a subscriber with keys of some shards: up to limit with ids above after, and of each of their keys the
// first ones that are open. last is the highest id that it has looked at, and more says that there are further ones. Deep are keys of
// which there may be more than was returned.
func (l *Log) Mine(ctx context.Context, subscriber string, parts []int64, after int64, limit int) (page events.Page, err error) {
	return l.page(ctx, after, limit, func(q *statements) (*sql.Rows, error) {
		return q.selectMine.QueryContext(ctx, subscriber, after, limit, list(parts), ofKey)
	})
}

// Next returns the first open deliveries to a subscriber of some keys.
func (l *Log) Next(ctx context.Context, subscriber string, keys []string) (events.Page, error) {
	return l.page(ctx, 0, 0, func(q *statements) (*sql.Rows, error) {
		return q.selectNext.QueryContext(ctx, subscriber, list(keys), ofKey)
	})
}

// page reads what one of the two gives.
func (l *Log) page(ctx context.Context, after int64, limit int, read func(*statements) (*sql.Rows, error)) (page events.Page, err error) {
	err = l.queries.Read(ctx, func(_ context.Context, q *statements) error {
		page = events.Page{Last: after}
		rows, err := read(q)
		if err != nil {
			return err
		}
		defer func() { _ = rows.Close() }() // rows.Err has told
		ofKeys := make(map[string]int)
		for rows.Next() {
			var d events.Delivery
			var due int64
			var n int
			if err := rows.Scan(&d.ID, &d.EventID, &d.Subscriber, &d.Key, &d.Replay, &d.Attempts, &due, &page.Last, &n); err != nil {
				return err
			}
			d.Due, page.More = orZero(due), n > 0 && n == limit
			if ofKeys[d.Key]++; ofKeys[d.Key] == ofKey {
				page.Deep = append(page.Deep, d.Key)
			}
			page.Open = append(page.Open, d)
		}
		return rows.Err()
	})
	if err != nil {
		return events.Page{}, fmt.Errorf("read open deliveries: %w", err)
	}
	return page, nil
}
