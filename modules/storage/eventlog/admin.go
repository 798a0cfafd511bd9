package eventlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
	"holon/transport/status"
)

// admin serves an operator's commands: it lists events, and retries, drops and replays deliveries.
type admin struct {
	db         *database
	deliveries *deliveryWriter
}

// List returns entries that the filter takes, newest event first. Those of one event stay together: first its
// subscribers as they were when it was announced, then its replays that are not done. The last event's entries are
// always complete, so there may be more than Limit, by less than the event has; the next page is what is Before it.
//
// A subscriber has got an event, or an operator has dropped its delivery, when no delivery is left: both are Delivered.
// Only for an outlet is the latter Dropped, until the event is replayed.
// Replays that are done leave no trace. A filter by time finds events whose id is within an hour of their time, which
// is all of them unless the clock was set back by more.
func (a *admin) List(ctx context.Context, f events.Filter) (entries []events.Entry, err error) {
	if f.Limit <= 0 {
		f.Limit = math.MaxInt
	}
	entries, err = read(ctx, a.db, func(ctx context.Context, q statements) ([]events.Entry, error) {
		if f.State == "" || f.State == events.Delivered {
			return listByEvent(ctx, q, f)
		}
		return queryAll(ctx, q[selectEntries], scanEntry, filterArgs(f, f.Limit-1)...)
	})
	return entries, wrapError(err, "list events")
}

// selectEntries starts from the deliveries, which are few even where events are millions. It is used for the states
// that need one. The inner query finds the event that the entry number $9 + 1 belongs to.
var selectEntries = logSQL.perEngine(
	`SELECT d.event, coalesce(e.topic, ''), d.key, coalesce(e.version, 0), coalesce(e.schema, 0),
		coalesce(e.time, 0), coalesce(e.trace, ''), coalesce(e.cause, ''),
		d.subscriber, d.replay, `+deliveryState+`, d.attempts, d.due, d.reason
	FROM deliveries d LEFT JOIN events e ON e.id = d.event
	WHERE `+deliveryFilterSQLite+` AND d.event >= coalesce(
		(SELECT d.event FROM deliveries d WHERE `+deliveryFilterSQLite+` ORDER BY d.event DESC LIMIT 1 OFFSET $9), '')
	ORDER BY d.event DESC, d.id`,
	`SELECT d.event, coalesce(e.topic, ''), d.key, coalesce(e.version, 0), coalesce(e.schema, 0),
		coalesce(e.time, 0), coalesce(e.trace, ''), coalesce(e.cause, ''),
		d.subscriber, d.replay, `+deliveryState+`, d.attempts, d.due, d.reason
	FROM deliveries d LEFT JOIN events e ON e.id = d.event
	WHERE `+deliveryFilterPostgres+` AND d.event >= coalesce(
		(SELECT d.event FROM deliveries d WHERE `+deliveryFilterPostgres+` ORDER BY d.event DESC LIMIT 1 OFFSET $9), '')
	ORDER BY d.event DESC, d.id`)

func scanEntry(r row, e *events.Entry) error {
	var at, due int64
	v := &e.Event
	err := r.Scan(&v.ID, &v.Topic, &v.Key, &v.Version, &v.Schema, &at, &v.Trace, &v.Cause,
		&e.Subscriber, &e.Replay, &e.State, &e.Attempts, &due, &e.Reason)
	v.Time, e.Due = fromMicros(at), fromMicrosOrZero(due)
	return err
}

// A walk reads events in pages, newest first. Each page asks once for the deliveries of its events, which reads the
// table of deliveries from end to end, so pages grow when the filter lets little of them through.
const (
	minPageSize = 128
	maxPageSize = 4096
)

var (
	// A subscriber is asked for among those that were there when the event was announced and among the replays. Of
	// those who have got it are left out the events that still have a delivery for each one who is asked for: a long
	// backlog would have the walk go through pages that come to nothing.
	// On PostgreSQL the walk leaves those out by itself.
	selectEventPage = logSQL.perEngine(
		`SELECT id, topic, key, version, schema, time, trace, cause, subscribers FROM events
			WHERE `+eventFilterSQLite+` AND ($7 = '' OR instr(',' || subscribers || ',', ',' || $7 || ',')
				OR id IN (SELECT event FROM deliveries WHERE subscriber = $7 AND replay <> ''))
			AND ($8 = '' OR `+hasFinishedDelivery+`) ORDER BY id DESC LIMIT $9`,
		`SELECT id, topic, key, version, schema, time, trace, cause, subscribers FROM events
			WHERE `+eventFilterPostgres+` AND ($7 = '' OR 0 < strpos(',' || subscribers || ',', ',' || $7 || ',')
				OR id IN (SELECT event FROM deliveries WHERE subscriber = $7 AND replay <> ''))
			AND ($8 = '' OR true) ORDER BY id DESC LIMIT $9`)
	selectPageDeliveries = logSQL.perEngine(
		`SELECT d.event, d.subscriber, d.replay, `+deliveryState+`, d.attempts, d.due, d.reason
			FROM deliveries d WHERE d.event IN (SELECT value FROM json_each($1)) ORDER BY d.id`,
		`SELECT d.event, d.subscriber, d.replay, `+deliveryState+`, d.attempts, d.due, d.reason
			FROM deliveries d WHERE d.event IN (SELECT value FROM json_array_elements_text($1::json) AS value) ORDER BY d.id`)
	selectPageDrops = logSQL.perEngine(
		`SELECT event, subscriber FROM dropped WHERE event IN (SELECT value FROM json_each($1)) AND `+isOutlet,
		`SELECT event, subscriber FROM dropped WHERE event IN (SELECT value FROM json_array_elements_text($1::json) AS value) AND `+isOutlet)
)

const (
	hasFinishedDelivery = `(id, CASE $7 WHEN '' THEN 1 + length(subscribers) - length(replace(subscribers, ',', '')) ELSE 1 END)
			NOT IN (SELECT event, count(*) FROM deliveries WHERE replay = '' AND $7 IN ('', subscriber) GROUP BY event)`
	// isOutlet takes the rows of outlets. What was dropped for another subscriber is listed as delivered, as in earlier releases.
	isOutlet = `subscriber LIKE 'outlet.%'`
)

// eventWithSubscribers is an event of the log and the names of its subscribers.
type eventWithSubscribers struct {
	events.Event
	subscribers string
}

// listByEvent lists entries of whatever state.
func listByEvent(ctx context.Context, q statements, f events.Filter) (entries []events.Entry, err error) {
	for size := minPageSize; ; size = min(2*size, maxPageSize) {
		page, err := queryAll(ctx, q[selectEventPage], scanEventWithSubscribers, filterArgs(f, size)...)
		if err != nil || len(page) == 0 {
			return entries, err
		}
		ids := jsonArray(column(page, func(e eventWithSubscribers) string { return e.ID }))
		open, err := queryAll(ctx, q[selectPageDeliveries], scanDeliveryEntry, ids)
		if err != nil {
			return nil, err
		}
		dropped, err := queryAll(ctx, q[selectPageDrops], scanDropped, ids)
		if err != nil {
			return nil, err
		}
		wasDropped := make(map[[2]string]bool, len(dropped))
		for _, d := range dropped {
			wasDropped[d] = true
		}
		byEvent := make(map[string][]events.Entry, len(page))
		for _, e := range open {
			byEvent[e.Event.ID] = append(byEvent[e.Event.ID], e)
		}
		for i := range page {
			for _, e := range entriesForEvent(&page[i], byEvent[page[i].ID]) {
				if e.State == events.Delivered && wasDropped[[2]string{e.Event.ID, e.Subscriber}] {
					e.State = events.Dropped
				}
				if (f.Subscriber == "" || f.Subscriber == e.Subscriber) && (f.State == "" || f.State == e.State) {
					entries = append(entries, e)
				}
			}
			if len(entries) >= f.Limit {
				return entries, nil
			}
		}
		if len(page) < size {
			return entries, nil
		}
		f.Before = page[len(page)-1].ID
	}
}

// entriesForEvent puts together what is known of an event. open are its deliveries that are not done, replays last.
func entriesForEvent(event *eventWithSubscribers, open []events.Entry) []events.Entry {
	var entries []events.Entry
	for name := range strings.SplitSeq(event.subscribers, ",") {
		// Mostly the first: only what was caught up with stands elsewhere.
		i := slices.IndexFunc(open, func(e events.Entry) bool { return e.Subscriber == name && e.Replay == "" })
		if i >= 0 {
			entries = append(entries, open[i])
			open = slices.Delete(open, i, i+1)
		} else {
			entries = append(entries, events.Entry{Subscriber: name, State: events.Delivered})
		}
	}
	entries = append(entries, open...)
	for i := range entries {
		entries[i].Event = event.Event
	}
	return entries
}

func scanEventWithSubscribers(r row, p *eventWithSubscribers) error {
	var at int64
	err := r.Scan(&p.ID, &p.Topic, &p.Key, &p.Version, &p.Schema, &at, &p.Trace, &p.Cause, &p.subscribers)
	p.Time = fromMicros(at)
	return err
}

// scanDropped reads an event's id and a subscriber.
func scanDropped(r row, d *[2]string) error { return r.Scan(&d[0], &d[1]) }

// scanDeliveryEntry reads an entry of an event of which only the id is known.
func scanDeliveryEntry(r row, e *events.Entry) error {
	var due int64
	err := r.Scan(&e.Event.ID, &e.Subscriber, &e.Replay, &e.State, &e.Attempts, &due, &e.Reason)
	e.Due = fromMicrosOrZero(due)
	return err
}

var (
	selectTail = logSQL.both(`SELECT id, topic, key, version, schema, time, trace, cause, data, timer
		FROM events WHERE id > $1 ORDER BY id LIMIT $2`)
	selectNewestEvent = logSQL.both(`SELECT id, topic, key, version, schema, time, trace, cause, data, timer FROM events ORDER BY id DESC LIMIT 1`)
)

// Tail returns events with ids above after, with their payload, oldest first, at most limit. With after "" it returns
// none but the last.
func (a *admin) Tail(ctx context.Context, after string, limit int) (tail []events.Event, err error) {
	if after == "" {
		tail, err = readAll(ctx, a.db, selectNewestEvent, scanEvent)
	} else {
		tail, err = readAll(ctx, a.db, selectTail, scanEvent, after, limit)
	}
	return tail, wrapError(err, "read the end of the event log")
}

// Event returns an event with its payload; nil when the log has none with this id.
func (a *admin) Event(ctx context.Context, id string) (*events.Event, error) {
	found, err := readAll(ctx, a.db, selectEvents, scanEvent, jsonArray([]string{id}))
	if len(found) == 0 {
		return nil, wrapError(err, "read event")
	}
	return &found[0], nil
}

// changeBatchSize is how many deliveries or events are changed in one transaction: a write function holds up every other writer
// of the module, so what an operator asks for goes in pieces, a few milliseconds each.
const changeBatchSize = 500

// changeTimeout is how long a piece waits for its turn: longer than a handler may hold its transaction by default.
const changeTimeout = 45 * time.Second

var errWritesBlocked = status.New(status.Unavailable, "storage_busy", "the module's database has taken no write for %s", changeTimeout).
	With(status.DetailHint, "if the node's log names an event handler that holds its transaction, restart the node with HOLON_DELIVERY_PARK=EVENT_ID and try again")

var (
	selectLastDelivery = logSQL.both(`SELECT coalesce(max(id), 0) FROM deliveries`)
	// $9 and $10 bound the ids, $11 is a state that is left out.
	selectMatchingIDs = logSQL.perEngine(
		`SELECT d.id FROM deliveries d WHERE d.id > $9 AND d.id <= $10 AND `+deliveryFilterSQLite+`
			AND `+deliveryState+` <> $11 ORDER BY d.id LIMIT $12`,
		`SELECT d.id FROM deliveries d WHERE d.id > $9 AND d.id <= $10 AND `+deliveryFilterPostgres+`
			AND `+deliveryState+` <> $11 ORDER BY d.id LIMIT $12`)
	// Both look at the state again: it may have changed since the ids were chosen.
	resetAttempts = logSQL.perEngine(
		`UPDATE deliveries AS d SET attempts = 0, due = 0, parked = 0, reason = ''
			WHERE `+idInListSQLite+` AND ($2 = '' OR `+deliveryState+` = $2) AND `+deliveryState+` <> 'waiting'
			RETURNING id, event, subscriber, key, replay, attempts, due`,
		`UPDATE deliveries AS d SET attempts = 0, due = 0, parked = 0, reason = ''
			WHERE `+idInListPostgres+` AND ($2 = '' OR `+deliveryState+` = $2) AND `+deliveryState+` <> 'waiting'
			RETURNING id, event, subscriber, key, replay, attempts, due`)
	insertDropped = logSQL.perEngine(
		`INSERT INTO dropped (event, subscriber) SELECT event, subscriber FROM deliveries AS d
			WHERE `+idInListSQLite+` AND ($2 = '' OR `+deliveryState+` = $2) ON CONFLICT DO NOTHING`,
		`INSERT INTO dropped (event, subscriber) SELECT event, subscriber FROM deliveries AS d
			WHERE `+idInListPostgres+` AND ($2 = '' OR `+deliveryState+` = $2) ON CONFLICT DO NOTHING`)
	// selectOldestDeliveries has its conditions in the form that poll.go explains.
	selectOldestDeliveries = logSQL.both(`SELECT d.id, d.event, coalesce((SELECT time FROM events WHERE id = d.event), 0) FROM deliveries d
		WHERE d.id > (SELECT CAST($2 AS bigint)) AND CASE WHEN d.subscriber = $1 THEN d.replay = '' OR d.parked <> 0 ELSE false END
		ORDER BY d.id LIMIT (SELECT CAST($3 AS bigint))`)
	deleteDropped = logSQL.perEngine(
		`DELETE FROM deliveries AS d
			WHERE `+idInListSQLite+` AND ($2 = '' OR `+deliveryState+` = $2) RETURNING id`,
		`DELETE FROM deliveries AS d
			WHERE `+idInListPostgres+` AND ($2 = '' OR `+deliveryState+` = $2) RETURNING id`)
)

const (
	idInListSQLite   = `id IN (SELECT CAST(value AS bigint) FROM json_each($1))`
	idInListPostgres = `id IN (SELECT value::bigint FROM json_array_elements_text($1::json) AS value)`
)

// Retry makes retrying and parked deliveries that the filter takes due at once, as if they had never been refused, and
// returns them without their events. On an error it returns those for which it was done before.
func (a *admin) Retry(ctx context.Context, f events.Filter) (retried []events.Delivery, err error) {
	err = a.forEachBatch(ctx, f, events.Waiting, func(ctx context.Context, ids string) error {
		var batch []events.Delivery
		err := a.db.Write(ctx, func(ctx context.Context, q statements) (err error) {
			batch, err = queryAll(ctx, q[resetAttempts], scanDelivery, ids, string(f.State))
			return errors.Join(err, a.deliveries.incrementRevision(ctx, q))
		})
		if err == nil {
			slices.SortFunc(batch, func(a, b events.Delivery) int { return cmp.Compare(a.ID, b.ID) })
			retried = append(retried, batch...)
		}
		return err
	})
	if err == nil && len(retried) == 0 && a.db.shared { // the node that delivers must end its pause all the same
		err = a.db.Write(ctx, a.deliveries.incrementRevision)
	}
	return retried, wrapError(err, "retry deliveries")
}

// Drop removes waiting, retrying and parked deliveries that the filter takes, for good, and returns their ids. On an
// error it returns those that were removed before.
func (a *admin) Drop(ctx context.Context, f events.Filter) (dropped []int64, err error) {
	err = a.forEachBatch(ctx, f, "", func(ctx context.Context, ids string) error {
		var batch []int64
		err := a.db.Write(storage.Freeing(ctx), func(ctx context.Context, q statements) (err error) {
			if batch, err = dropDeliveries(ctx, q, ids, f.State); err != nil {
				return err
			}
			return a.deliveries.incrementRevision(ctx, q)
		})
		if err == nil {
			dropped = append(dropped, batch...)
		}
		return err
	})
	return dropped, wrapError(err, "drop deliveries")
}

// dropDeliveries removes the listed deliveries that are in a state, or in any for "". It notes that they were not delivered, and returns their ids, sorted.
func dropDeliveries(ctx context.Context, q statements, ids string, state events.State) ([]int64, error) {
	if err := q.exec(ctx, insertDropped, ids, string(state)); err != nil {
		return nil, err
	}
	dropped, err := queryAll(ctx, q[deleteDropped], scanValue[int64], ids, string(state))
	slices.Sort(dropped)
	return dropped, err
}

// DropOldest drops and returns a subscriber's first deliveries with ids above after, also parked ones, but no open replays. Of their events they
// have only the id, and the time if the log still has it. Unlike Drop, it makes no other node read the log again.
func (a *admin) DropOldest(ctx context.Context, subscriber string, after int64, limit int) (oldest []events.Delivery, err error) {
	scan := func(r row, d *events.Delivery) error {
		var at int64
		err := r.Scan(&d.ID, &d.EventID, &at)
		d.Subscriber, d.Event = subscriber, &events.Event{ID: d.EventID, Time: fromMicrosOrZero(at)}
		return err
	}
	oldest, err = readAll(ctx, a.db, selectOldestDeliveries, scan, subscriber, after, limit)
	ids := column(oldest, func(d events.Delivery) int64 { return d.ID })
	var dropped []int64
	if err == nil && len(ids) > 0 {
		// ctx does not end the write: the caller must learn what was dropped.
		err = a.db.Write(storage.Freeing(context.WithoutCancel(ctx)), func(ctx context.Context, q statements) (err error) {
			dropped, err = dropDeliveries(ctx, q, jsonArray(ids), "")
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("drop the oldest deliveries of %s: %w", subscriber, err)
	}
	return slices.DeleteFunc(oldest, func(d events.Delivery) bool { return !slices.Contains(dropped, d.ID) }), nil
}

// forEachBatch calls fn with lists of deliveries that f takes, but for those in the state except. It goes no further than
// the last delivery there is when it begins, so that it comes to an end however fast new ones arrive.
func (a *admin) forEachBatch(ctx context.Context, f events.Filter, except events.State, fn func(ctx context.Context, ids string) error) error {
	f.Before = ""
	last, err := readValue[int64](ctx, a.db, selectLastDelivery)
	if err != nil {
		return err
	}
	var after int64
	for {
		ids, err := readAll(ctx, a.db, selectMatchingIDs, scanValue[int64], filterArgs(f, after, last, string(except), changeBatchSize)...)
		if err != nil || len(ids) == 0 {
			return err
		}
		batchCtx, cancel := context.WithTimeout(ctx, changeTimeout)
		err = fn(batchCtx, jsonArray(ids))
		cancel()
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return errWritesBlocked
		}
		if err != nil {
			return err
		}
		after = ids[len(ids)-1]
	}
}

var (
	selectLastEvent = logSQL.both(`SELECT coalesce(max(id), '') FROM events`)
	// $9 are the topics between commas.
	// PostgreSQL needs a type for $7 and $8, which the statement does not use otherwise.
	selectEventsToReplay = logSQL.perEngine(
		`SELECT id, key FROM events WHERE `+eventFilterSQLite+` AND instr($9, ',' || topic || ',') ORDER BY id LIMIT $10`,
		`SELECT id, key FROM events WHERE `+eventFilterPostgres+` AND 0 < strpos($9, ',' || topic || ',')
			AND $7::text || $8::text IS NOT NULL ORDER BY id LIMIT $10`)
)

// Replay makes a new delivery to one subscriber out of every event of the topics that the filter takes, oldest first,
// under the given replay id, and returns how many. The filter's Subscriber and State are ignored. Deliveries are
// committed some hundreds at a time, and committed is called as often; they come without their events, which may be
// more than should be in memory at once. On an error those that were counted stay.
//
// It goes no further than the last event there is when it begins.
func (a *admin) Replay(
	ctx context.Context, subscriber, replay string, topics []string, f events.Filter, committed func([]events.Delivery),
) (n int, err error) {
	last, err := readValue[string](ctx, a.db, selectLastEvent)
	if err != nil {
		return 0, fmt.Errorf("replay events: %w", err)
	}
	if end := last + successorSuffix; f.Before == "" || f.Before > end {
		f.Before = end
	}
	args := filterArgs(f, commaDelimited(topics...), changeBatchSize)
	for {
		batch, err := a.replayBatch(ctx, subscriber, replay, args, committed)
		n += len(batch)
		if len(batch) < changeBatchSize {
			return n, wrapError(err, "replay events")
		}
		args[0] = batch[len(batch)-1].EventID + successorSuffix
	}
}

// replayBatch makes deliveries of the events that selectEventsToReplay gives for args, and returns them when they are on
// disk.
func (a *admin) replayBatch(
	ctx context.Context, subscriber, replay string, args []any, committed func([]events.Delivery),
) (batch []events.Delivery, err error) {
	a.deliveries.retentionMu.Lock()
	defer a.deliveries.retentionMu.Unlock()
	batch, err = readAll(ctx, a.db, selectEventsToReplay, scanEventIDAndKey, args...)
	if err != nil || len(batch) == 0 {
		return nil, err
	}
	if err := a.deliveries.addReplays(ctx, subscriber, replay, batch, committed); err != nil {
		return nil, err
	}
	return batch, nil
}

func scanEventIDAndKey(r row, d *events.Delivery) error { return r.Scan(&d.EventID, &d.Key) }
