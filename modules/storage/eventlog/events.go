package eventlog

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/modules/storage"
	"holon/modules/storage/internal/writeflag"
	"holon/modules/storage/postgres"
	"holon/transport/events"
)

// eventStore appends events with their deliveries, reads the open deliveries, saves their results, and removes expired events.
type eventStore struct {
	db         *database
	ids        *eventIDs
	deliveries *deliveryWriter
	counter    *backlogCounter
}

// The parameters of what is done for every event have no numbers: the driver looks numbered ones up by name each time.
const (
	insertEvent = `INSERT INTO events (id, topic, key, version, schema, time, trace, cause, subscribers, data, timer)
		VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, coalesce(?, x''), ?)`
	insertDelivery = `INSERT INTO deliveries (id, event, subscriber, key, replay, attempts, due, parked, reason)
		VALUES (?, ?, ?, ?, ?, 0, 0, 0, '')`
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

// Append adds an event and a delivery for each subscriber to the transaction that ctx belongs to, and sets e.ID; an
// error outside one, or inside that of another database. The deliveries that committed gets share one copy of the
// event, and there are none of an event without subscribers: whoever follows the log wants to know of it all the same.
// The names of subscribers hold no comma.
func (l *eventStore) Append(ctx context.Context, e *events.Event, subscribers []string, committed func([]events.Delivery)) error {
	q, err := l.db.Within(ctx)
	if err != nil {
		return err
	}
	e.ID = l.ids.nextEvent()
	kept := copyOf(e)
	if l.db.shared {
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
		if err := l.deliveries.addDelivery(ctx, q, &deliveries[i]); err != nil {
			return err
		}
	}
	return storage.AfterCommit(ctx, func() { committed(deliveries) })
}

// AppendLast is Append for a caller that needs no e.ID. On a server the event gets its id with the commit. Statements that were held back
// have taken their locks by then, so the ids of a key's events ascend as their commits do.
func (l *eventStore) AppendLast(ctx context.Context, e *events.Event, subscribers []string, committed func([]events.Delivery)) error {
	if !l.db.shared {
		return l.Append(ctx, e, subscribers, committed)
	}
	if _, err := l.db.Within(ctx); err != nil {
		return err
	}
	kept := copyOf(e)
	kept.ID = ""
	return l.appendShared(ctx, kept, lateID{l.ids, kept}, subscribers, committed)
}

// appendShared writes an event with its deliveries, in one message with the commit. So its ids are given a moment before that, however long
// the transaction was, and few are committed after others with higher ones. Who delivers finds them in the table.
func (l *eventStore) appendShared(ctx context.Context, e *events.Event, id any, subscribers []string, committed func([]events.Delivery)) error {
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

// copyOf returns an event as the log keeps it. The caller may go on to change his.
func copyOf(e *events.Event) *events.Event {
	kept := *e
	kept.Time, kept.Data = fromMicros(e.Time.UnixMicro()), bytes.Clone(e.Data)
	return &kept
}

const (
	selectOpen = `SELECT id, event, subscriber, key, replay, attempts, due
		FROM deliveries WHERE id > $1 AND parked = 0 ORDER BY id LIMIT $2`
	selectSkipped = `SELECT coalesce((SELECT id - 1 FROM deliveries WHERE id > $2 AND subscriber = $1 AND parked = 0 ORDER BY id LIMIT 1),
		(SELECT max(id) FROM deliveries), 0)`
	selectEvents = `SELECT id, topic, key, version, schema, time, trace, cause, data, timer
		FROM events WHERE id IN (SELECT value FROM json_each($1))`
	backlogColumns = `SELECT subscriber, count(*) FILTER (WHERE parked = 0) AS open,
		count(*) FILTER (WHERE parked = 0 AND replay <> '') AS replays, count(*) FILTER (WHERE parked <> 0) AS parked,
		min(CASE WHEN parked = 0 AND replay = '' THEN event END) AS oldest`
	selectBacklog = `SELECT b.subscriber, b.open, b.replays, b.parked, e.time
		FROM (` + backlogColumns + ` FROM deliveries GROUP BY subscriber) b LEFT JOIN events e ON e.id = b.oldest ORDER BY b.subscriber`
)

// Open returns deliveries that are neither done nor parked, with ids above after, ascending, at most limit, without
// their events.
func (l *eventStore) Open(ctx context.Context, after int64, limit int) (open []events.Delivery, err error) {
	err = l.db.Read(ctx, func(ctx context.Context, q *statements) error {
		open, err = all(ctx, q.selectOpen, scanDelivery, after, limit)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read open deliveries: %w", err)
	}
	return open, nil
}

// Skip returns the id up to which none of the deliveries above after is open for a subscriber. It is for a log in a file.
func (l *eventStore) Skip(ctx context.Context, subscriber string, after int64) (upTo int64, err error) {
	err = l.db.Read(ctx, func(ctx context.Context, q *statements) error {
		return q.selectSkipped.QueryRowContext(ctx, subscriber, after).Scan(&upTo)
	})
	if err != nil {
		return 0, fmt.Errorf("find the next delivery of %s: %w", subscriber, err)
	}
	return max(upTo, after), nil
}

// loadChunk is how many events one statement of Load reads at most.
const loadChunk = 512

// Load fills in the events of deliveries that have none yet. One whose event is not there keeps a nil Event; those of
// one event share it.
func (l *eventStore) Load(ctx context.Context, deliveries []*events.Delivery) error {
	found := make(map[string]*events.Event, len(deliveries))
	ids := make([]string, 0, len(deliveries))
	for _, d := range deliveries {
		if _, known := found[d.EventID]; !known && d.Event == nil {
			found[d.EventID] = nil
			ids = append(ids, d.EventID)
		}
	}
	err := l.db.Read(ctx, func(ctx context.Context, q *statements) error {
		for some := range slices.Chunk(ids, loadChunk) {
			loaded, err := all(ctx, q.selectEvents, scanEvent, list(some))
			if err != nil {
				return err
			}
			for i := range loaded {
				found[loaded[i].ID] = &loaded[i]
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("load events: %w", err)
	}
	for _, d := range deliveries {
		if d.Event == nil {
			d.Event = found[d.EventID]
		}
	}
	return nil
}

// Backlog counts what is not done, by subscriber, in the order of their names. It reads every delivery, or on a server those above a floor.
func (l *eventStore) Backlog(ctx context.Context) (backlog []events.Backlog, err error) {
	err = l.db.Read(ctx, func(ctx context.Context, q *statements) error {
		if l.db.shared {
			backlog, err = l.counter.countShared(ctx, q)
		} else {
			backlog, err = all(ctx, q.selectBacklog, scanBacklog)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("count deliveries: %w", err)
	}
	return backlog, nil
}

func scanBacklog(r row) (b events.Backlog, err error) {
	var oldest sql.NullInt64
	err = r.Scan(&b.Subscriber, &b.Open, &b.Replays, &b.Parked, &oldest)
	if oldest.Valid {
		b.Oldest = fromMicros(oldest.Int64)
	}
	return b, err
}

const (
	deleteDone    = `DELETE FROM deliveries WHERE id BETWEEN ? AND ?`
	updateRefused = `UPDATE deliveries SET attempts = ?, due = ?, parked = ?, reason = ? WHERE id = ?`

	// isMarked takes the deliveries with the ids $1, if the epoch $2 is not over.
	isMarked = `$2 IN ('', (` + selectEpoch + `))
		AND ctid = ANY (ARRAY(SELECT (SELECT ctid FROM deliveries WHERE ` + hasID + `) FROM json_array_elements_text($1::json) AS value))`
	deleteMarked = `DELETE FROM deliveries WHERE ` + isMarked
	updateMarked = `UPDATE deliveries SET attempts = $3, due = $4, parked = $5, reason = $6 WHERE ` + isMarked
)

// Settle writes down, in one transaction, what became of deliveries. Those that are no longer there are passed over, and so are those of an
// epoch that is over: the server may have given their ids out again, or have lost their effects.
func (l *eventStore) Settle(ctx context.Context, outcomes []events.Outcome) error {
	if len(outcomes) == 0 {
		return nil
	}
	return l.db.Write(storage.Freeing(ctx), func(ctx context.Context, q *statements) error {
		done := make(map[string][]int64, 1) // by epoch
		for i := range outcomes {
			switch o := &outcomes[i]; o.State {
			case events.Delivered:
				done[o.Epoch] = append(done[o.Epoch], o.ID)
			case events.Retrying, events.Parked:
				if err := l.markRefused(ctx, q, o); err != nil {
					return fmt.Errorf("settle refused delivery: %w", err)
				}
			default:
				return fmt.Errorf("settle delivery %d: nothing is done about state %q", o.ID, o.State)
			}
		}
		for epoch, ids := range done {
			if err := l.markDone(ctx, q, ids, epoch); err != nil {
				return fmt.Errorf("settle delivered deliveries: %w", err)
			}
		}
		return nil
	})
}

// markRefused writes down an attempt that failed.
func (l *eventStore) markRefused(ctx context.Context, q *statements, o *events.Outcome) error {
	attempts, due, parked := o.Attempts, micros(o.Due), bit(o.State == events.Parked)
	if l.db.shared {
		return storage.WithCommit(ctx, postgres.Last{SQL: updateMarked, Args: []any{list([]int64{o.ID}), o.Epoch, attempts, due, parked, o.Reason}})
	}
	_, err := q.updateRefused.ExecContext(ctx, attempts, due, parked, o.Reason, o.ID)
	return err
}

// markDone deletes deliveries that were read in an epoch.
func (l *eventStore) markDone(ctx context.Context, q *statements, ids []int64, epoch string) error {
	slices.Sort(ids)
	if l.db.shared {
		return storage.WithCommit(ctx, postgres.Last{SQL: deleteMarked, Args: []any{list(ids), epoch}})
	}
	return deleteRuns(ctx, q, ids)
}

// bit is how a table keeps whether something is so.
func bit(is bool) int64 {
	if is {
		return 1
	}
	return 0
}

// deleteRuns deletes the deliveries with the given ascending ids, those that follow each other without a gap in one
// statement. Such a range holds no other's delivery, because every integer in it was given.
func deleteRuns(ctx context.Context, q *statements, ids []int64) error {
	for len(ids) > 0 {
		n := 1
		for n < len(ids) && ids[n]-ids[n-1] <= 1 {
			n++
		}
		if _, err := q.deleteDone.ExecContext(ctx, ids[0], ids[n-1]); err != nil {
			return err
		}
		ids = ids[n:]
	}
	return nil
}

// What is to go is chosen on a reader, so that the writer has only to remove it.
const (
	selectOldEvents = `SELECT id FROM events WHERE id < $1 AND id NOT IN (SELECT event FROM deliveries WHERE event < $1)
		ORDER BY id LIMIT $2`
	deleteEvents    = `DELETE FROM events WHERE id IN (SELECT value FROM json_each($1))`
	deleteDroppedOf = `DELETE FROM dropped WHERE event IN (SELECT value FROM json_each($1))`
	updateForgotten = `INSERT INTO forgotten (one, last) VALUES (1, $1)
		ON CONFLICT (one) DO UPDATE SET last = excluded.last WHERE forgotten.last < excluded.last`

	// A receipt is younger than its event, so the old ones are among the old events'.
	selectOldReceipts = `SELECT event, subscriber, replay FROM inbox WHERE event < $1 AND handled_at < $2
		ORDER BY event, subscriber, replay LIMIT $3`
	deleteReceipts = `DELETE FROM inbox WHERE (event, subscriber, replay) IN
		(SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_each($1))`
)

// A clock that was ahead for a minute leaves more behind than that minute's events: ids only grow, so those of all later events
// are ahead as well, until the time has come that the clock once showed. What is old among those is told by the times that were
// written beside the ids, and what was announced before something old is old too, whatever its own time says.
const (
	selectAheadEvents = `SELECT id, time FROM events WHERE id >= $1 AND time <= $2 AND
		id NOT IN (SELECT event FROM deliveries WHERE event >= $1) ORDER BY id LIMIT $3`
	selectAheadReceipts = `SELECT event, subscriber, replay FROM (
			SELECT event, subscriber, replay, handled_at FROM inbox WHERE event >= $1 AND handled_at <= $2
			ORDER BY event, subscriber, replay LIMIT $3
		) AS ahead WHERE handled_at < $4`
)

// Forget removes up to limit events that were announced before before and have no delivery left; it returns how many.
func (l *eventStore) Forget(ctx context.Context, before time.Time, limit int) (int, error) {
	l.deliveries.keeping.Lock() // or a replay might make a delivery of an event that is chosen already
	defer l.deliveries.keeping.Unlock()
	var ids []string
	err := l.db.Read(ctx, func(ctx context.Context, q *statements) error {
		upTo, err := l.oldUpTo(ctx, q, before, limit)
		if err != nil {
			return err
		}
		ids, err = all(ctx, q.selectOldEvents, scanOne[string], upTo, limit)
		return err
	})
	if err == nil && len(ids) > 0 {
		err = l.db.Write(storage.Freeing(ctx), func(ctx context.Context, q *statements) error {
			if _, err := q.deleteEvents.ExecContext(ctx, list(ids)); err != nil {
				return err
			}
			if _, err := q.deleteDroppedOf.ExecContext(ctx, list(ids)); err != nil {
				return err
			}
			_, err := q.updateForgotten.ExecContext(ctx, ids[len(ids)-1])
			return err
		})
	}
	if err != nil {
		return 0, fmt.Errorf("forget events: %w", err)
	}
	return len(ids), nil
}

// oldUpTo returns what the ids of events from before a time are less than.
func (l *eventStore) oldUpTo(ctx context.Context, q *statements, before time.Time, limit int) (string, error) {
	future, up := l.db.future(before), bound(before)
	ahead, err := all(ctx, q.selectAheadEvents, scanDated, bound(future), future.UnixMicro(), limit)
	for _, e := range ahead {
		if e.us >= before.UnixMicro() {
			break
		}
		up = e.id + "+" // which comes before the next id
	}
	return up, err
}

type dated struct {
	id string
	us int64
}

func scanDated(r row) (d dated, err error) {
	err = r.Scan(&d.id, &d.us)
	return d, err
}
