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
func (l *admin) List(ctx context.Context, f events.Filter) (entries []events.Entry, err error) {
	if f.Limit <= 0 {
		f.Limit = math.MaxInt
	}
	entries, err = read(ctx, l.db, func(ctx context.Context, q statements) ([]events.Entry, error) {
		if f.State == "" || f.State == events.Delivered {
			return walk(ctx, q, f)
		}
		return all(ctx, q[selectEntries], scanEntry, filterArgs(f, f.Limit-1)...)
	})
	return entries, wrap(err, "list events")
}

// selectEntries starts from the deliveries, which are few even where events are millions. It is used for the states
// that need one. The inner query finds the event that the entry number $9 + 1 belongs to.
var selectEntries = logSQL.perEngine(
	`SELECT d.event, coalesce(e.topic, ''), d.key, coalesce(e.version, 0), coalesce(e.schema, 0),
		coalesce(e.time, 0), coalesce(e.trace, ''), coalesce(e.cause, ''),
		d.subscriber, d.replay, `+stateOf+`, d.attempts, d.due, d.reason
	FROM deliveries d LEFT JOIN events e ON e.id = d.event
	WHERE `+takesDeliverySQLite+` AND d.event >= coalesce(
		(SELECT d.event FROM deliveries d WHERE `+takesDeliverySQLite+` ORDER BY d.event DESC LIMIT 1 OFFSET $9), '')
	ORDER BY d.event DESC, d.id`,
	`SELECT d.event, coalesce(e.topic, ''), d.key, coalesce(e.version, 0), coalesce(e.schema, 0),
		coalesce(e.time, 0), coalesce(e.trace, ''), coalesce(e.cause, ''),
		d.subscriber, d.replay, `+stateOf+`, d.attempts, d.due, d.reason
	FROM deliveries d LEFT JOIN events e ON e.id = d.event
	WHERE `+takesDeliveryPostgres+` AND d.event >= coalesce(
		(SELECT d.event FROM deliveries d WHERE `+takesDeliveryPostgres+` ORDER BY d.event DESC LIMIT 1 OFFSET $9), '')
	ORDER BY d.event DESC, d.id`)

func scanEntry(r row, e *events.Entry) error {
	var at, due int64
	v := &e.Event
	err := r.Scan(&v.ID, &v.Topic, &v.Key, &v.Version, &v.Schema, &at, &v.Trace, &v.Cause,
		&e.Subscriber, &e.Replay, &e.State, &e.Attempts, &due, &e.Reason)
	v.Time, e.Due = fromMicros(at), orZero(due)
	return err
}

// A walk reads events in pages, newest first. Each page asks once for the deliveries of its events, which reads the
// table of deliveries from end to end, so pages grow when the filter lets little of them through.
const (
	firstPage = 128
	lastPage  = 4096
)

var (
	// A subscriber is asked for among those that were there when the event was announced and among the replays. Of
	// those who have got it are left out the events that still have a delivery for each one who is asked for: a long
	// backlog would have the walk go through pages that come to nothing.
	// On PostgreSQL the walk leaves those out by itself.
	selectPage = logSQL.perEngine(
		`SELECT id, topic, key, version, schema, time, trace, cause, subscribers FROM events
			WHERE `+takesEventSQLite+` AND ($7 = '' OR instr(',' || subscribers || ',', ',' || $7 || ',')
				OR id IN (SELECT event FROM deliveries WHERE subscriber = $7 AND replay <> ''))
			AND ($8 = '' OR `+hasDone+`) ORDER BY id DESC LIMIT $9`,
		`SELECT id, topic, key, version, schema, time, trace, cause, subscribers FROM events
			WHERE `+takesEventPostgres+` AND ($7 = '' OR 0 < strpos(',' || subscribers || ',', ',' || $7 || ',')
				OR id IN (SELECT event FROM deliveries WHERE subscriber = $7 AND replay <> ''))
			AND ($8 = '' OR true) ORDER BY id DESC LIMIT $9`)
	selectOfPage = logSQL.perEngine(
		`SELECT d.event, d.subscriber, d.replay, `+stateOf+`, d.attempts, d.due, d.reason
			FROM deliveries d WHERE d.event IN (SELECT value FROM json_each($1)) ORDER BY d.id`,
		`SELECT d.event, d.subscriber, d.replay, `+stateOf+`, d.attempts, d.due, d.reason
			FROM deliveries d WHERE d.event IN (SELECT value FROM json_array_elements_text($1::json) AS value) ORDER BY d.id`)
	selectDropped = logSQL.perEngine(
		`SELECT event, subscriber FROM dropped WHERE event IN (SELECT value FROM json_each($1)) AND `+ofOutlet,
		`SELECT event, subscriber FROM dropped WHERE event IN (SELECT value FROM json_array_elements_text($1::json) AS value) AND `+ofOutlet)
)

const (
	hasDone = `(id, CASE $7 WHEN '' THEN 1 + length(subscribers) - length(replace(subscribers, ',', '')) ELSE 1 END)
			NOT IN (SELECT event, count(*) FROM deliveries WHERE replay = '' AND $7 IN ('', subscriber) GROUP BY event)`
	// ofOutlet takes the rows of outlets. What was dropped for another subscriber is listed as delivered, as in earlier releases.
	ofOutlet = `subscriber LIKE 'outlet.%'`
)

// announced is an event of the log and the names of its subscribers.
type announced struct {
	events.Event
	subscribers string
}

// walk lists entries of whatever state.
func walk(ctx context.Context, q statements, f events.Filter) (entries []events.Entry, err error) {
	for size := firstPage; ; size = min(2*size, lastPage) {
		page, err := all(ctx, q[selectPage], scanPage, filterArgs(f, size)...)
		if err != nil || len(page) == 0 {
			return entries, err
		}
		ids := list(column(page, func(e announced) string { return e.ID }))
		open, err := all(ctx, q[selectOfPage], scanOpenEntry, ids)
		if err != nil {
			return nil, err
		}
		dropped, err := all(ctx, q[selectDropped], scanDropped, ids)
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
			for _, e := range entriesOf(&page[i], byEvent[page[i].ID]) {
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

// entriesOf puts together what is known of an event. open are its deliveries that are not done, replays last.
func entriesOf(p *announced, open []events.Entry) []events.Entry {
	var entries []events.Entry
	for name := range strings.SplitSeq(p.subscribers, ",") {
		// Mostly the first: only what was caught up with stands elsewhere.
		at := slices.IndexFunc(open, func(e events.Entry) bool { return e.Subscriber == name && e.Replay == "" })
		if at >= 0 {
			entries = append(entries, open[at])
			open = slices.Delete(open, at, at+1)
		} else {
			entries = append(entries, events.Entry{Subscriber: name, State: events.Delivered})
		}
	}
	entries = append(entries, open...)
	for i := range entries {
		entries[i].Event = p.Event
	}
	return entries
}

func scanPage(r row, p *announced) error {
	var at int64
	err := r.Scan(&p.ID, &p.Topic, &p.Key, &p.Version, &p.Schema, &at, &p.Trace, &p.Cause, &p.subscribers)
	p.Time = fromMicros(at)
	return err
}

// scanDropped reads an event's id and a subscriber.
func scanDropped(r row, d *[2]string) error { return r.Scan(&d[0], &d[1]) }

// scanOpenEntry reads an entry of an event of which only the id is known.
func scanOpenEntry(r row, e *events.Entry) error {
	var due int64
	err := r.Scan(&e.Event.ID, &e.Subscriber, &e.Replay, &e.State, &e.Attempts, &due, &e.Reason)
	e.Due = orZero(due)
	return err
}

var (
	selectTail = logSQL.both(`SELECT id, topic, key, version, schema, time, trace, cause, data, timer
		FROM events WHERE id > $1 ORDER BY id LIMIT $2`)
	selectNewest = logSQL.both(`SELECT id, topic, key, version, schema, time, trace, cause, data, timer FROM events ORDER BY id DESC LIMIT 1`)
)

// Tail returns events with ids above after, with their payload, oldest first, at most limit. With after "" it returns
// none but the last.
func (l *admin) Tail(ctx context.Context, after string, limit int) (tail []events.Event, err error) {
	if after == "" {
		tail, err = readAll(ctx, l.db, selectNewest, scanEvent)
	} else {
		tail, err = readAll(ctx, l.db, selectTail, scanEvent, after, limit)
	}
	return tail, wrap(err, "read the end of the event log")
}

// Event returns an event with its payload; nil when the log has none with this id.
func (l *admin) Event(ctx context.Context, id string) (*events.Event, error) {
	found, err := readAll(ctx, l.db, selectEvents, scanEvent, list([]string{id}))
	if len(found) == 0 {
		return nil, wrap(err, "read event")
	}
	return &found[0], nil
}

// chunk is how many deliveries or events are changed in one transaction: a write function holds up every other writer
// of the module, so what an operator asks for goes in pieces, a few milliseconds each.
const chunk = 500

// changeWait is how long a piece waits for its turn: longer than a handler may hold its transaction by default.
const changeWait = 45 * time.Second

var errBlocked = status.New(status.Unavailable, "storage_busy", "the module's database has taken no write for %s", changeWait).
	With(status.DetailHint, "if the node's log names an event handler that holds its transaction, restart the node with HOLON_DELIVERY_PARK=EVENT_ID and try again")

var (
	selectLastDelivery = logSQL.both(`SELECT coalesce(max(id), 0) FROM deliveries`)
	// $9 and $10 bound the ids, $11 is a state that is left out.
	selectTaken = logSQL.perEngine(
		`SELECT d.id FROM deliveries d WHERE d.id > $9 AND d.id <= $10 AND `+takesDeliverySQLite+`
			AND `+stateOf+` <> $11 ORDER BY d.id LIMIT $12`,
		`SELECT d.id FROM deliveries d WHERE d.id > $9 AND d.id <= $10 AND `+takesDeliveryPostgres+`
			AND `+stateOf+` <> $11 ORDER BY d.id LIMIT $12`)
	// Both look at the state again: it may have changed since the ids were chosen.
	updateRevived = logSQL.perEngine(
		`UPDATE deliveries AS d SET attempts = 0, due = 0, parked = 0, reason = ''
			WHERE `+isListedSQLite+` AND ($2 = '' OR `+stateOf+` = $2) AND `+stateOf+` <> 'waiting'
			RETURNING id, event, subscriber, key, replay, attempts, due`,
		`UPDATE deliveries AS d SET attempts = 0, due = 0, parked = 0, reason = ''
			WHERE `+isListedPostgres+` AND ($2 = '' OR `+stateOf+` = $2) AND `+stateOf+` <> 'waiting'
			RETURNING id, event, subscriber, key, replay, attempts, due`)
	insertDropped = logSQL.perEngine(
		`INSERT INTO dropped (event, subscriber) SELECT event, subscriber FROM deliveries AS d
			WHERE `+isListedSQLite+` AND ($2 = '' OR `+stateOf+` = $2) ON CONFLICT DO NOTHING`,
		`INSERT INTO dropped (event, subscriber) SELECT event, subscriber FROM deliveries AS d
			WHERE `+isListedPostgres+` AND ($2 = '' OR `+stateOf+` = $2) ON CONFLICT DO NOTHING`)
	// selectOldest has its conditions in the form that poll.go explains.
	selectOldest = logSQL.both(`SELECT d.id, d.event, coalesce((SELECT time FROM events WHERE id = d.event), 0) FROM deliveries d
		WHERE d.id > (SELECT CAST($2 AS bigint)) AND CASE WHEN d.subscriber = $1 THEN d.replay = '' OR d.parked <> 0 ELSE false END
		ORDER BY d.id LIMIT (SELECT CAST($3 AS bigint))`)
	deleteDropped = logSQL.perEngine(
		`DELETE FROM deliveries AS d
			WHERE `+isListedSQLite+` AND ($2 = '' OR `+stateOf+` = $2) RETURNING id`,
		`DELETE FROM deliveries AS d
			WHERE `+isListedPostgres+` AND ($2 = '' OR `+stateOf+` = $2) RETURNING id`)
)

const (
	isListedSQLite   = `id IN (SELECT CAST(value AS bigint) FROM json_each($1))`
	isListedPostgres = `id IN (SELECT value::bigint FROM json_array_elements_text($1::json) AS value)`
)

// Retry makes retrying and parked deliveries that the filter takes due at once, as if they had never been refused, and
// returns them without their events. On an error it returns those for which it was done before.
func (l *admin) Retry(ctx context.Context, f events.Filter) (revived []events.Delivery, err error) {
	err = l.change(ctx, f, events.Waiting, func(ctx context.Context, ids string) error {
		var some []events.Delivery
		err := l.db.Write(ctx, func(ctx context.Context, q statements) (err error) {
			some, err = all(ctx, q[updateRevived], scanDelivery, ids, string(f.State))
			return errors.Join(err, l.deliveries.tellChange(ctx, q))
		})
		if err == nil {
			slices.SortFunc(some, func(a, b events.Delivery) int { return cmp.Compare(a.ID, b.ID) })
			revived = append(revived, some...)
		}
		return err
	})
	if err == nil && len(revived) == 0 && l.db.shared { // the node that delivers must end its pause all the same
		err = l.db.Write(ctx, l.deliveries.tellChange)
	}
	return revived, wrap(err, "retry deliveries")
}

// Drop removes waiting, retrying and parked deliveries that the filter takes, for good, and returns their ids. On an
// error it returns those that were removed before.
func (l *admin) Drop(ctx context.Context, f events.Filter) (dropped []int64, err error) {
	err = l.change(ctx, f, "", func(ctx context.Context, ids string) error {
		var some []int64
		err := l.db.Write(storage.Freeing(ctx), func(ctx context.Context, q statements) (err error) {
			if some, err = drop(ctx, q, ids, f.State); err != nil {
				return err
			}
			return l.deliveries.tellChange(ctx, q)
		})
		if err == nil {
			dropped = append(dropped, some...)
		}
		return err
	})
	return dropped, wrap(err, "drop deliveries")
}

// drop removes the listed deliveries that are in a state, or in any for "". It notes that they were not delivered, and returns their ids, sorted.
func drop(ctx context.Context, q statements, ids string, state events.State) ([]int64, error) {
	if err := q.exec(ctx, insertDropped, ids, string(state)); err != nil {
		return nil, err
	}
	dropped, err := all(ctx, q[deleteDropped], scanOne[int64], ids, string(state))
	slices.Sort(dropped)
	return dropped, err
}

// DropOldest drops and returns a subscriber's first deliveries with ids above after, also parked ones, but no open replays. Of their events they
// have only the id, and the time if the log still has it. Unlike Drop, it makes no other node read the log again.
func (l *admin) DropOldest(ctx context.Context, subscriber string, after int64, limit int) (oldest []events.Delivery, err error) {
	scan := func(r row, d *events.Delivery) error {
		var at int64
		err := r.Scan(&d.ID, &d.EventID, &at)
		d.Subscriber, d.Event = subscriber, &events.Event{ID: d.EventID, Time: orZero(at)}
		return err
	}
	oldest, err = readAll(ctx, l.db, selectOldest, scan, subscriber, after, limit)
	ids := column(oldest, func(d events.Delivery) int64 { return d.ID })
	var dropped []int64
	if err == nil && len(ids) > 0 {
		// ctx does not end the write: the caller must learn what was dropped.
		err = l.db.Write(storage.Freeing(context.WithoutCancel(ctx)), func(ctx context.Context, q statements) (err error) {
			dropped, err = drop(ctx, q, list(ids), "")
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("drop the oldest deliveries of %s: %w", subscriber, err)
	}
	return slices.DeleteFunc(oldest, func(d events.Delivery) bool { return !slices.Contains(dropped, d.ID) }), nil
}

// change calls fn with lists of deliveries that f takes, but for those in the state except. It goes no further than
// the last delivery there is when it begins, so that it comes to an end however fast new ones arrive.
func (l *admin) change(ctx context.Context, f events.Filter, except events.State, fn func(ctx context.Context, ids string) error) error {
	f.Before = ""
	last, err := readValue[int64](ctx, l.db, selectLastDelivery)
	if err != nil {
		return err
	}
	var after int64
	for {
		ids, err := readAll(ctx, l.db, selectTaken, scanOne[int64], filterArgs(f, after, last, string(except), chunk)...)
		if err != nil || len(ids) == 0 {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, changeWait)
		err = fn(limited, list(ids))
		cancel()
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return errBlocked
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
	selectReplayed = logSQL.perEngine(
		`SELECT id, key FROM events WHERE `+takesEventSQLite+` AND instr($9, ',' || topic || ',') ORDER BY id LIMIT $10`,
		`SELECT id, key FROM events WHERE `+takesEventPostgres+` AND 0 < strpos($9, ',' || topic || ',')
			AND $7::text || $8::text IS NOT NULL ORDER BY id LIMIT $10`)
)

// Replay makes a new delivery to one subscriber out of every event of the topics that the filter takes, oldest first,
// under the given replay id, and returns how many. The filter's Subscriber and State are ignored. Deliveries are
// committed some hundreds at a time, and committed is called as often; they come without their events, which may be
// more than should be in memory at once. On an error those that were counted stay.
//
// It goes no further than the last event there is when it begins.
func (l *admin) Replay(
	ctx context.Context, subscriber, replay string, topics []string, f events.Filter, committed func([]events.Delivery),
) (n int, err error) {
	last, err := readValue[string](ctx, l.db, selectLastEvent)
	if err != nil {
		return 0, fmt.Errorf("replay events: %w", err)
	}
	if end := last + justAbove; f.Before == "" || f.Before > end {
		f.Before = end
	}
	args := filterArgs(f, between(topics...), chunk)
	for {
		made, err := l.replayChunk(ctx, subscriber, replay, args, committed)
		n += len(made)
		if len(made) < chunk {
			return n, wrap(err, "replay events")
		}
		args[0] = made[len(made)-1].EventID + justAbove
	}
}

// replayChunk makes deliveries of the events that selectReplayed gives for args, and returns them when they are on
// disk.
func (l *admin) replayChunk(
	ctx context.Context, subscriber, replay string, args []any, committed func([]events.Delivery),
) (made []events.Delivery, err error) {
	l.deliveries.keeping.Lock()
	defer l.deliveries.keeping.Unlock()
	made, err = readAll(ctx, l.db, selectReplayed, scanReplayed, args...)
	if err != nil || len(made) == 0 {
		return nil, err
	}
	if err := l.deliveries.deliverAgain(ctx, subscriber, replay, made, committed); err != nil {
		return nil, err
	}
	return made, nil
}

func scanReplayed(r row, d *events.Delivery) error { return r.Scan(&d.EventID, &d.Key) }
