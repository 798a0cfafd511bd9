package eventlog

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"holon/transport/events"
)

// The server's statistics of a queue are wrong most of the time: it is empty when they are taken, and long in a burst. So the statements
// on deliveries leave the planner one good way. Each asks for an order that only the right index has, with a LIMIT that makes a sort the
// worse plan. Parameters stand in subqueries and filters in a CASE, where the planner can neither estimate them nor use another index.

const (
	// hasID takes the delivery with the id value. With = the planner may read all of the index of keys, which has the id too.
	hasID = `id BETWEEN value::bigint AND value::bigint ORDER BY id LIMIT 1`

	// selectPoll returns the revision in each row, and in a row of its own when there is no delivery. $3 has a bit for each shard. An
	// event comes along if its payload has at most $7 bytes.
	selectPoll = `SELECT ` + revisionNow + `, coalesce(d.id, 0), coalesce(d.event, ''), coalesce(d.key, ''), coalesce(d.replay, ''),
			coalesce(d.attempts, 0), coalesce(d.due, 0), coalesce(e.topic, ''), coalesce(e.version, 0), coalesce(e.schema, 0),
			coalesce(e.time, 0), coalesce(e.trace, ''), coalesce(e.cause, ''), e.data, coalesce(e.timer, '')
		FROM (SELECT) AS one LEFT JOIN (
			SELECT id, event, key, replay, attempts, due FROM deliveries WHERE id > (SELECT $2::bigint) AND CASE
				WHEN subscriber <> $1 OR parked <> 0 OR ($3::bigint >> shard::int) & 1 = 0 THEN false
				ELSE id NOT IN (SELECT value::bigint FROM json_array_elements_text($4::json) AS value)
					AND key NOT IN (SELECT value FROM json_array_elements_text($5::json) AS value) END
			ORDER BY id LIMIT (SELECT $6::bigint)
		) AS d ON true LEFT JOIN LATERAL (
			SELECT topic, version, schema, time, trace, cause, data, timer FROM events
			WHERE id = d.event AND $7::int >= 0 AND octet_length(data) <= $7 LIMIT 1
		) AS e ON true`

	// polledData is the largest payload that comes with its delivery, in bytes. A relay keeps thousands of them in memory.
	polledData = 4096
)

// Poll returns the first open deliveries that p takes, by id, and the log's revision, both from one snapshot. It is for a shared log only.
func (l *Log) Poll(ctx context.Context, p events.Poll) (open []events.Delivery, revision events.Revision, err error) {
	var shards int64
	for _, shard := range p.Shards {
		shards |= 1 << shard
	}
	largest := -1
	if p.Events {
		largest = polledData
	}
	scan := func(r row) (d events.Delivery, err error) {
		var e events.Event
		var due, at int64
		err = r.Scan(&revision.Epoch, &revision.Changes, &d.ID, &d.EventID, &d.Key, &d.Replay, &d.Attempts, &due,
			&e.Topic, &e.Version, &e.Schema, &at, &e.Trace, &e.Cause, &e.Data, &e.Timer)
		d.Subscriber, d.Due = p.Subscriber, orZero(due)
		if e.Topic != "" {
			e.ID, e.Key, e.Time, d.Event = d.EventID, d.Key, fromMicros(at), &e
		}
		return d, err
	}
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) (err error) {
		open, err = all(ctx, q.selectPoll, scan, p.Subscriber, p.After, shards, list(p.SkipIDs), list(p.SkipKeys), p.Limit, largest)
		return err
	})
	if err != nil {
		return nil, events.Revision{}, fmt.Errorf("read open deliveries: %w", err)
	}
	open = slices.DeleteFunc(open, func(d events.Delivery) bool { return d.ID == 0 })
	slices.SortFunc(open, func(a, b events.Delivery) int { return cmp.Compare(a.ID, b.ID) })
	return open, revision, nil
}
