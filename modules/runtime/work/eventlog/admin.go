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

	"holon/modules/runtime/db/write"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// adminStore serves an operator's commands: it lists events, and retries, drops and replays deliveries.
type adminStore struct {
	laterEventFinder

	db         *database
	deliveries *deliveryWriter
}

// List returns the state of each delivery that matches the filter, with one entry per event and subscriber.
//
// The newest event comes first. Each event has an entry for each of its original subscribers, followed by its unfinished replays
// (deliveries that were requested again later). Finished replays are not listed.
//
// The entries of one event are never split across pages, so the result may exceed f.Limit. To get the next page, set f.Before to the
// id of the last event.
//
// A delivery that no longer exists is listed as Delivered, even if an operator has dropped it. The exception is a dropped delivery to
// a broker or webhook, which is listed as Dropped until the event is replayed.
//
// A filter by time finds only events whose time is within an hour of the timestamp in their id. All events are, unless the clock was
// set back by more than an hour.
func (a *adminStore) List(ctx context.Context, f model.Filter) (entries []model.Entry, err error) {
	if f.Limit <= 0 {
		f.Limit = math.MaxInt
	}
	entries, err = withReadStatements(ctx, a.db, func(ctx context.Context, q preparedStatements) ([]model.Entry, error) {
		if f.State == "" || f.State == model.Delivered {
			return a.listDeliveriesByEvent(ctx, q, f)
		}
		return queryAll(ctx, q[selectEntries], scanEventAndDeliveryState, filterArgs(a.db, f, f.Limit-1)...)
	})
	for i, e := range entries {
		entries[i].Reason = reasonForOperators(e.Reason)
		entries[i].WasOvertaken = strings.HasPrefix(e.Reason, overtakenNote)
	}
	return entries, wrapError(err, "list events")
}

// selectEntries lists the unfinished deliveries with their events. It starts from the table of deliveries, which is small even if
// there are millions of events. $9 is the page size minus one. The inner query skips $9 matches, and the result ends with the event of
// the next match. PostgreSQL gets a lateral join, because a plain join could scan all events.
var selectEntries = logSQL.addPerEngine(
	fmt.Sprintf(entriesWithFilter, deliveryFilterSQLite, `{events} e ON e.id = d.event`),
	fmt.Sprintf(entriesWithFilter, deliveryFilterPostgres, `LATERAL (SELECT * FROM {events} WHERE id = d.event LIMIT 1) AS e ON true`))

const entriesWithFilter = `SELECT d.event, coalesce(e.topic, ''), d.key, coalesce(e.version, 0), coalesce(e.schema, 0),
		coalesce(e.time, 0), coalesce(e.trace, ''), coalesce(e.cause, ''),
		d.subscriber, d.replay, ` + deliveryState + `, d.attempts, d.due, d.reason
	FROM {deliveries} d LEFT JOIN %[2]s
	WHERE %[1]s AND d.event >= coalesce(
		(SELECT d.event FROM {deliveries} d WHERE %[1]s ORDER BY d.event DESC LIMIT 1 OFFSET $9), '')
	ORDER BY d.event DESC, d.id`

// scanEventAndDeliveryState scans an event without its payload, followed by the state of one of its deliveries.
func scanEventAndDeliveryState(r rowScanner, e *model.Entry) error {
	var at, due int64
	v := &e.Event
	err := r.Scan(&v.ID, &v.Topic, &v.Key, &v.Version, &v.Schema, &at, &v.Trace, &v.Cause,
		&e.Subscriber, &e.Replay, &e.State, &e.Attempts, &due, &e.Reason)
	v.Time, e.Due = fromUnixMicros(at), fromUnixMicrosOrZero(due)
	return err
}

// These constants bound how many events listDeliveriesByEvent reads per query. Each query scans the whole table of deliveries once, so the
// number doubles as long as too few events match the filter.
const (
	minPageSize = 128
	maxPageSize = 4096
)

var (
	// selectEventPage reads the next batch of events that match a filter, newest first. A filter by subscriber matches the events that
	// were published to that subscriber, or are being delivered to it again.
	//
	// For the state Delivered, the SQLite statement skips events without a finished delivery. A long backlog would otherwise produce
	// many batches without a match. On PostgreSQL, the Go code discards such events instead.
	selectEventPage = logSQL.addPerEngine(
		`SELECT `+pageColumns+` FROM {events} WHERE `+idFilter+` AND `+pageFilterSQLite+` ORDER BY id DESC LIMIT $9`,
		`SELECT `+pageColumns+` FROM {events} WHERE `+idFilter+` AND `+pageFilterPostgres+` ORDER BY id DESC LIMIT $9`)
	// selectEventPageOfKey is selectEventPage for a filter with a key.
	selectEventPageOfKey = logSQL.addPerEngine(eventsOfKeySQL(pageColumns, pageFilterSQLite, pageFilterPostgres, "DESC", "$9"))
	pageFilterSQLite     = eventFilterSQLite + ` AND ($7 = '' OR instr(',' || subscribers || ',', ',' || $7 || ',') OR ` + isReplayed + `)
		AND ($8 = '' OR ` + hasFinishedDelivery + `)`
	pageFilterPostgres = eventFilterPostgres + ` AND ($7 = '' OR 0 < strpos(',' || subscribers || ',', ',' || $7 || ',') OR ` + isReplayed + `)
		AND ($8 = '' OR true)`

	selectPageDeliveries = logSQL.addPerEngine(
		`SELECT d.event, d.subscriber, d.replay, `+deliveryState+`, d.attempts, d.due, d.reason
			FROM {deliveries} d WHERE d.event IN (SELECT value FROM json_each($1)) ORDER BY d.id`,
		`SELECT d.event, d.subscriber, d.replay, `+deliveryState+`, d.attempts, d.due, d.reason
			FROM {deliveries} d WHERE d.event IN (SELECT value FROM json_array_elements_text($1::json) AS value) ORDER BY d.id`)
	selectPageDrops = logSQL.addPerEngine(
		`SELECT event, subscriber FROM {dropped} WHERE event IN (SELECT value FROM json_each($1)) AND `+isOutlet,
		`SELECT event, subscriber FROM {dropped} WHERE event IN (SELECT value FROM json_array_elements_text($1::json) AS value) AND `+isOutlet)
)

const (
	pageColumns = `id, topic, key, version, schema, time, trace, cause, subscribers`
	// isReplayed is an SQL condition for events that are being delivered to the subscriber $7 again.
	isReplayed = `id IN (SELECT event FROM {deliveries} WHERE subscriber = $7 AND replay <> '')`
	// hasFinishedDelivery is an SQL condition for events that were delivered to the subscriber $7, or to any subscriber if $7 is
	// empty. A finished delivery is deleted, so the condition looks for a missing row.
	hasFinishedDelivery = `(id, CASE $7 WHEN '' THEN 1 + length(subscribers) - length(replace(subscribers, ',', '')) ELSE 1 END)
			NOT IN (SELECT event, count(*) FROM {deliveries} WHERE replay = '' AND $7 IN ('', subscriber) GROUP BY event)`
	// isOutlet is an SQL condition for subscribers that forward events to a broker or webhook. When an operator drops a delivery to
	// such a subscriber, it is listed as dropped. A dropped delivery to any other subscriber is listed as delivered, as in earlier
	// releases.
	isOutlet = `subscriber LIKE 'outlet.%'`
)

// eventWithSubscribers is an event with the comma-separated names of its subscribers.
type eventWithSubscribers struct {
	model.Event
	subscribers string
}

// listDeliveriesByEvent lists the deliveries that match f, including finished deliveries. A finished delivery has no row any more, so the search
// starts from the events. It reads them in batches, newest first, and looks up which of their deliveries still exist.
func (a *adminStore) listDeliveriesByEvent(ctx context.Context, q preparedStatements, f model.Filter) (entries []model.Entry, err error) {
	byKey, err := usesKeyIndex(ctx, a.db, q, f)
	if err != nil {
		return nil, err
	}
	selectPage := selectEventPage
	if byKey {
		selectPage = selectEventPageOfKey
	}
	for size := minPageSize; ; size = min(2*size, maxPageSize) {
		page, err := queryAll(ctx, q[selectPage], scanEventWithSubscribers, filterArgs(a.db, f, size)...)
		if err != nil || len(page) == 0 {
			return entries, err
		}
		ids := jsonArray(mapSlice(page, func(e eventWithSubscribers) string { return e.ID }))
		open, err := queryAll(ctx, q[selectPageDeliveries], scanDeliveryState, ids)
		if err != nil {
			return nil, err
		}
		dropped, err := queryAll(ctx, q[selectPageDrops], scanDroppedDelivery, ids)
		if err != nil {
			return nil, err
		}
		wasDropped := make(map[[2]string]bool, len(dropped))
		for _, d := range dropped {
			wasDropped[d] = true
		}
		byEvent := make(map[string][]model.Entry, len(page))
		for _, e := range open {
			byEvent[e.Event.ID] = append(byEvent[e.Event.ID], e)
		}
		for i := range page {
			for _, e := range deliveryStatesForEvent(&page[i], byEvent[page[i].ID]) {
				if e.State == model.Delivered && wasDropped[[2]string{e.Event.ID, e.Subscriber}] {
					e.State = model.Dropped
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

// deliveryStatesForEvent returns the state of each delivery of an event. The deliveries to the original subscribers come first, and then any
// unfinished redeliveries. unfinished holds the event's deliveries that still have a row. The function modifies that slice.
func deliveryStatesForEvent(event *eventWithSubscribers, unfinished []model.Entry) []model.Entry {
	var entries []model.Entry
	for name := range strings.SplitSeq(event.subscribers, ",") {
		// The subscriber's delivery is usually first in the list. It comes later only if it was created or renumbered after the event
		// was published, when a new subscriber caught up on missed events.
		i := slices.IndexFunc(unfinished, func(e model.Entry) bool { return e.Subscriber == name && e.Replay == "" })
		if i >= 0 {
			entries = append(entries, unfinished[i])
			unfinished = slices.Delete(unfinished, i, i+1)
		} else {
			entries = append(entries, model.Entry{Subscriber: name, State: model.Delivered})
		}
	}
	entries = append(entries, unfinished...)
	for i := range entries {
		entries[i].Event = event.Event
	}
	return entries
}

// scanEventWithSubscribers scans an event without its payload, followed by the names of its subscribers.
func scanEventWithSubscribers(r rowScanner, p *eventWithSubscribers) error {
	var at int64
	err := r.Scan(&p.ID, &p.Topic, &p.Key, &p.Version, &p.Schema, &at, &p.Trace, &p.Cause, &p.subscribers)
	p.Time = fromUnixMicros(at)
	return err
}

// scanDroppedDelivery scans an event id and a subscriber.
func scanDroppedDelivery(r rowScanner, d *[2]string) error { return r.Scan(&d[0], &d[1]) }

// scanDeliveryState scans the state of an unfinished delivery. Of the delivery's event, it sets only the id.
func scanDeliveryState(r rowScanner, e *model.Entry) error {
	var due int64
	err := r.Scan(&e.Event.ID, &e.Subscriber, &e.Replay, &e.State, &e.Attempts, &due, &e.Reason)
	e.Due = fromUnixMicrosOrZero(due)
	return err
}

var (
	selectTail = logSQL.addForBothEngines(`SELECT id, topic, key, version, schema, time, trace, cause, data, timer
		FROM {events} WHERE id > $1 ORDER BY id LIMIT $2`)
	selectNewestEvent = logSQL.addForBothEngines(`SELECT id, topic, key, version, schema, time, trace, cause, data, timer FROM {events} ORDER BY id DESC LIMIT 1`)
)

// Tail returns up to limit events with ids above afterID, oldest first and with their payloads. If afterID is empty, it returns only
// the newest event.
func (a *adminStore) Tail(ctx context.Context, afterID string, limit int) (tail []model.Event, err error) {
	if afterID == "" {
		tail, err = queryRowsReadOnly(ctx, a.db, selectNewestEvent, scanEvent)
	} else {
		tail, err = queryRowsReadOnly(ctx, a.db, selectTail, scanEvent, afterID, limit)
	}
	return tail, wrapError(err, "read the end of the event log")
}

// Event returns an event with its payload, or nil if the log has no event with this id.
func (a *adminStore) Event(ctx context.Context, id string) (*model.Event, error) {
	found, err := queryRowsReadOnly(ctx, a.db, selectEvents, scanEvent, jsonArray([]string{id}))
	if len(found) == 0 {
		return nil, wrapError(err, "read event")
	}
	return &found[0], nil
}

// changeBatchSize limits how many deliveries an operator's command changes in one transaction. A transaction blocks the module's other
// writers, so a command works in batches of a few milliseconds each.
const changeBatchSize = 500

// changeTimeout is how long an operator's command, such as a retry or drop, waits for the database to write one batch. It is longer
// than an event handler may hold its transaction by default.
const changeTimeout = 45 * time.Second

// errWritesBlocked is returned by an operator's command, such as a retry, if the database does not complete one of its writes within
// changeTimeout.
var errWritesBlocked = status.New(status.Unavailable, "storage_busy", "the module's database has taken no write for %s", changeTimeout).
	With(status.DetailHint, "if the node's log names an event handler that holds its transaction, restart the node with HOLON_DELIVERY_PARK=EVENT_ID and try again")

var (
	selectLastDelivery = logSQL.addForBothEngines(`SELECT coalesce(max(id), 0) FROM {deliveries}`)
	// selectMatchingIDs selects the matching deliveries with ids above $9 and up to $10, except those in the state $11.
	selectMatchingIDs = logSQL.addPerEngine(
		`SELECT d.id FROM {deliveries} d WHERE d.id > $9 AND d.id <= $10 AND `+deliveryFilterSQLite+`
			AND `+deliveryState+` <> $11 ORDER BY d.id LIMIT $12`,
		`SELECT d.id FROM {deliveries} d WHERE d.id > $9 AND d.id <= $10 AND `+deliveryFilterPostgres+`
			AND `+deliveryState+` <> $11 ORDER BY d.id LIMIT $12`)
	selectParkedInList = logSQL.addPerEngine(
		`SELECT id, event, subscriber, key, replay, attempts, due, reason, '' FROM {deliveries} WHERE `+idInListSQLite+` AND parked <> 0`,
		`SELECT id, event, subscriber, key, replay, attempts, due, reason, '' FROM {deliveries} WHERE `+idInListPostgres+` AND parked <> 0`)
	// resetAttempts schedules the listed deliveries for an immediate retry, and gives the parked ones the reason $3. It skips a delivery
	// that is no longer in the state $2, because the state may have changed since the ids were selected. insertDropped and deleteDropped
	// make the same check.
	resetAttempts = logSQL.addPerEngine(
		`UPDATE {deliveries} AS d SET attempts = 0, due = 0, parked = 0, reason = CASE WHEN parked <> 0 THEN $3 ELSE '' END
			WHERE `+idInListSQLite+` AND ($2 = '' OR `+deliveryState+` = $2) AND `+deliveryState+` <> 'waiting'
			RETURNING id, event, subscriber, key, replay, attempts, due, reason, coalesce((SELECT topic FROM {events} WHERE events.id = event), '')`,
		`UPDATE {deliveries} AS d SET attempts = 0, due = 0, parked = 0, reason = CASE WHEN parked <> 0 THEN $3 ELSE '' END
			WHERE `+idInListPostgres+` AND ($2 = '' OR `+deliveryState+` = $2) AND `+deliveryState+` <> 'waiting'
			RETURNING id, event, subscriber, key, replay, attempts, due, reason, `+topicOfDelivery)
	insertDropped = logSQL.addPerEngine(
		`INSERT INTO {dropped} (event, subscriber) SELECT event, subscriber FROM {deliveries} AS d
			WHERE `+idInListSQLite+` AND ($2 = '' OR `+deliveryState+` = $2) ON CONFLICT DO NOTHING`,
		`INSERT INTO {dropped} (event, subscriber) SELECT event, subscriber FROM {deliveries} AS d
			WHERE `+idInListPostgres+` AND ($2 = '' OR `+deliveryState+` = $2) ON CONFLICT DO NOTHING`)
	deleteDropped = logSQL.addPerEngine(
		`DELETE FROM {deliveries} AS d
			WHERE `+idInListSQLite+` AND ($2 = '' OR `+deliveryState+` = $2) RETURNING id`,
		`DELETE FROM {deliveries} AS d
			WHERE `+idInListPostgres+` AND ($2 = '' OR `+deliveryState+` = $2) RETURNING id`)
)

// These conditions match a row whose id is in the JSON array $1.
const (
	idInListSQLite   = `id IN (SELECT CAST(value AS bigint) FROM json_each($1))`
	idInListPostgres = `id IN (SELECT value::bigint FROM json_array_elements_text($1::json) AS value)`
)

// Retry schedules the matching failed deliveries for an immediate attempt, and resets their attempt counts. This includes parked
// deliveries (dead letters), unless the rules find them to be overtaken. It returns the deliveries without their events. Retry commits in
// batches, so after an error it returns the deliveries that were already changed.
func (a *adminStore) Retry(ctx context.Context, f model.Filter, rules model.RetryRules) (retried []model.Delivery, refused []model.Overtaken, err error) {
	err = a.forEachBatch(ctx, f, model.Waiting, func(ctx context.Context, ids []int64) error {
		accepted, overtaken, err := a.applyRules(ctx, ids, rules)
		if err != nil {
			return err
		}
		refused = append(refused, overtaken...)
		others := slices.DeleteFunc(slices.Clone(ids), func(id int64) bool {
			return slices.Contains(accepted, id) || slices.ContainsFunc(overtaken, func(d model.Overtaken) bool { return d.ID == id })
		})
		batch, err := a.resetAttempts(ctx, f.State, map[string][]int64{model.ReasonAccepted: accepted, model.ReasonRetried: others})
		retried = append(retried, batch...)
		return err
	})
	if err == nil && len(retried) == 0 && a.db.onPostgres { // the delivering node must still end a pause of its relay
		err = a.db.Write(ctx, a.deliveries.incrementChangeCounter)
	}
	return retried, refused, wrapError(err, "retry deliveries")
}

// applyRules returns the parked deliveries among ids that the rules accept in any order, and those that they refuse.
func (a *adminStore) applyRules(ctx context.Context, ids []int64, rules model.RetryRules) (accepted []int64, refused []model.Overtaken, err error) {
	parked, err := queryRowsReadOnly(ctx, a.db, selectParkedInList, scanDelivery, jsonArray(ids))
	for _, d := range parked {
		if rules.Accept.Allows(d) {
			accepted = append(accepted, d.ID)
		}
	}
	if err == nil && rules.FindOvertaken != nil {
		refused, err = rules.FindOvertaken(ctx, slices.DeleteFunc(parked, rules.Accept.Allows))
	}
	return accepted, refused, err
}

// resetAttempts makes deliveries due in one transaction, and returns them in order.
func (a *adminStore) resetAttempts(ctx context.Context, state model.State, idsByReason map[string][]int64) (reset []model.Delivery, err error) {
	err = a.db.Write(ctx, func(ctx context.Context, q preparedStatements) error {
		reset = nil
		for reason, ids := range idsByReason {
			some, err := queryAll(ctx, q[resetAttempts], scanDelivery, jsonArray(ids), string(state), reason)
			if err != nil {
				return err
			}
			reset = append(reset, some...)
		}
		return a.deliveries.incrementChangeCounter(ctx, q)
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(reset, func(a, b model.Delivery) int { return cmp.Compare(a.ID, b.ID) })
	return reset, nil
}

// Drop permanently removes the unfinished deliveries that match f, including dead letters, and returns their ids. It commits in
// batches, so after an error it returns the ids that were already removed.
func (a *adminStore) Drop(ctx context.Context, f model.Filter) (dropped []int64, err error) {
	err = a.forEachBatch(ctx, f, "", func(ctx context.Context, ids []int64) error {
		var batch []int64
		err := a.db.Write(write.MarkFreeing(ctx), func(ctx context.Context, q preparedStatements) (err error) {
			if batch, err = dropDeliveries(ctx, q, jsonArray(ids), f.State); err != nil {
				return err
			}
			return a.deliveries.incrementChangeCounter(ctx, q)
		})
		if err == nil {
			dropped = append(dropped, batch...)
		}
		return err
	})
	return dropped, wrapError(err, "drop deliveries")
}

// dropDeliveries removes the deliveries in the JSON array idsJSON, records them in the table dropped, and returns their sorted ids. If
// state is not empty, it removes only deliveries in that state.
func dropDeliveries(ctx context.Context, q preparedStatements, idsJSON string, state model.State) ([]int64, error) {
	if err := q.exec(ctx, insertDropped, idsJSON, string(state)); err != nil {
		return nil, err
	}
	dropped, err := queryAll(ctx, q[deleteDropped], scanValue[int64], idsJSON, string(state))
	slices.Sort(dropped)
	return dropped, err
}

// forEachBatch calls fn for each batch of deliveries that match f and are not in skipState. fn gets their ids.
// Deliveries that are added after the start are ignored, so the loop ends however fast they arrive.
func (a *adminStore) forEachBatch(ctx context.Context, f model.Filter, skipState model.State, fn func(ctx context.Context, ids []int64) error) error {
	f.Before = ""
	last, err := queryValueReadOnly[int64](ctx, a.db, selectLastDelivery)
	if err != nil {
		return err
	}
	var afterID int64
	for {
		ids, err := queryRowsReadOnly(ctx, a.db, selectMatchingIDs, scanValue[int64], filterArgs(a.db, f, afterID, last, string(skipState), changeBatchSize)...)
		if err != nil || len(ids) == 0 {
			return err
		}
		batchCtx, cancel := context.WithTimeout(ctx, changeTimeout)
		err = fn(batchCtx, ids)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return errWritesBlocked
		}
		if err != nil {
			return err
		}
		afterID = ids[len(ids)-1]
	}
}

var (
	selectLastEvent = logSQL.addForBothEngines(`SELECT coalesce(max(id), '') FROM {events}`)
	// selectEventsToReplay selects the matching events of the comma-delimited topics $9. The PostgreSQL text mentions $7 and $8 only
	// to give these unused parameters a type.
	selectEventsToReplay = logSQL.addPerEngine(
		`SELECT id, key, topic FROM {events} WHERE `+idFilter+` AND `+replayFilterSQLite+` ORDER BY id LIMIT $10`,
		`SELECT id, key, topic FROM {events} WHERE `+idFilter+` AND `+replayFilterPostgres+` ORDER BY id LIMIT $10`)
	selectEventsOfKeyToReplay = logSQL.addPerEngine(eventsOfKeySQL("id, key, topic", replayFilterSQLite, replayFilterPostgres, "ASC", "$10"))
	replayFilterSQLite        = eventFilterSQLite + ` AND instr($9, ',' || topic || ',')`
	replayFilterPostgres      = eventFilterPostgres + ` AND 0 < strpos($9, ',' || topic || ',') AND $7::text || $8::text IS NOT NULL`
)

// Replay delivers past events to one subscriber again, oldest first, and returns their number. It selects the events of the given
// topics that match f, but ignores f.Subscriber and f.State. Events that are published after the call has begun are not included.
// replayID labels the new deliveries, so that the subscriber does not discard them as duplicates.
//
// Replay commits the deliveries in batches, and passes each batch to the callback committed. Their field Event is nil, because the
// events could take too much memory. After an error, the batches that were already committed remain, and are counted in the result.
func (a *adminStore) Replay(
	ctx context.Context, subscriber, replayID string, topics []string, f model.Filter, committed func([]model.Delivery),
) (created int, err error) {
	query, args, err := a.replayQuery(ctx, topics, f)
	if err != nil {
		return 0, fmt.Errorf("replay events: %w", err)
	}
	for {
		batch, err := a.replayBatch(ctx, subscriber, replayID, query, args, committed)
		created += len(batch)
		if len(batch) < changeBatchSize {
			return created, wrapError(err, "replay events")
		}
		args[0] = batch[len(batch)-1].EventID + successorSuffix
	}
}

// replayQuery returns the query for the first batch of a replay's events. Its first parameter is the lowest id.
func (a *adminStore) replayQuery(ctx context.Context, topics []string, f model.Filter) (query *perEngineSQL, args []any, err error) {
	last, err := queryValueReadOnly[string](ctx, a.db, selectLastEvent)
	if err != nil {
		return nil, nil, err
	}
	if end := last + successorSuffix; f.Before == "" || f.Before > end {
		f.Before = end
	}
	byKey, err := withReadStatements(ctx, a.db, func(ctx context.Context, q preparedStatements) (bool, error) { return usesKeyIndex(ctx, a.db, q, f) })
	query = selectEventsToReplay
	if byKey {
		query = selectEventsOfKeyToReplay
	}
	return query, filterArgs(a.db, f, joinAndEncloseInCommas(topics...), changeBatchSize), err
}

func scanEventToReplay(r rowScanner, d *model.Delivery) error {
	return r.Scan(&d.EventID, &d.Key, &d.Topic)
}

// OvertakenInReplay returns the events that Replay would send for the first time, and after a later event of their key. It leaves out those
// that accept allows, and stops after the first batch that has any.
func (a *adminStore) OvertakenInReplay(
	ctx context.Context, subscriber string, topics []string, f model.Filter, accept model.Accept,
) (found []model.Overtaken, err error) {
	query, args, err := a.replayQuery(ctx, topics, f)
	for err == nil && len(found) == 0 {
		var batch []model.Delivery
		if batch, err = queryRowsReadOnly(ctx, a.db, query, scanEventToReplay, args...); len(batch) == 0 {
			break
		}
		args[0] = batch[len(batch)-1].EventID + successorSuffix
		found, err = a.overtakenAmong(ctx, subscriber, slices.DeleteFunc(batch, accept.Allows))
	}
	return found, wrapError(err, "check the order of a replay")
}

// replayBatch creates new deliveries for one batch of past events, and returns them after the commit. query selects the
// events, and args are its parameters.
func (a *adminStore) replayBatch(
	ctx context.Context, subscriber, replayID string, query *perEngineSQL, args []any, committed func([]model.Delivery),
) (batch []model.Delivery, err error) {
	a.deliveries.retentionMu.Lock()
	defer a.deliveries.retentionMu.Unlock()
	batch, err = queryRowsReadOnly(ctx, a.db, query, scanEventToReplay, args...)
	if err != nil || len(batch) == 0 {
		return nil, err
	}
	if err := a.deliveries.addRedeliveries(ctx, subscriber, replayID, batch, committed); err != nil {
		return nil, err
	}
	return batch, nil
}

func scanEventIDAndKey(r rowScanner, d *model.Delivery) error { return r.Scan(&d.EventID, &d.Key) }
