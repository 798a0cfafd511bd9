package eventlog

import (
	"context"
	"slices"
	"time"

	"holon/modules/runtime/db/write"
)

// eventRetention deletes the events that have expired.
//
// Selecting them reads every delivery, every old event that a delivery holds back, and on PostgreSQL the deleted events that an older
// transaction can still see. So one selection serves many batches. deliveryWriter.retentionMu guards the fields.
type eventRetention struct {
	db         *database
	deliveries *deliveryWriter
	counter    *backlogCounter
	// selected are the ids of events that were older than cutoff and had no delivery, in order. The selection has seen every delivery up to
	// the id seenUpTo.
	selected []string
	cutoff   time.Time
	seenUpTo int64
}

// These bound the ids that eventRetention keeps. With fewer, it selects again, and so deletes the oldest events first.
const minSelected, maxSelected = 1000, 50_000

// These statements delete expired events. The events are selected on a read-only connection, so that the writer is busy only with
// deleting them.
var (
	// selectOldEvents selects the events below the id $1 that have no delivery left. The PostgreSQL text avoids NOT IN, which scans
	// all deliveries again for each event once they exceed work_mem.
	selectOldEvents = logSQL.addPerEngine(
		`SELECT id FROM {events} WHERE id < $1 AND id NOT IN (SELECT event FROM {deliveries} WHERE event < $1)
			ORDER BY id LIMIT $2`,
		`WITH held AS MATERIALIZED (SELECT event FROM {deliveries} WHERE event < $1)
			SELECT id FROM {events} WHERE id < $1 AND NOT EXISTS (SELECT FROM held WHERE event = id) ORDER BY id LIMIT $2`)
	// selectHasNewDelivery tests whether a delivery with an id above $2 belongs to an event in the JSON array $1. The PostgreSQL text guides
	// the planner in the same way as selectPoll.
	selectHasNewDelivery = logSQL.addPerEngine(
		`SELECT EXISTS (SELECT 1 FROM {deliveries} WHERE id > $2 AND event IN (SELECT value FROM json_each($1)))`,
		`SELECT (SELECT id FROM {deliveries} WHERE id > (SELECT $2::bigint)
			AND CASE WHEN event IN (SELECT json_array_elements_text($1::json)) THEN true END ORDER BY id LIMIT 1) IS NOT NULL`)
	deleteEvents = logSQL.addPerEngine(
		`DELETE FROM {events} WHERE id IN (SELECT value FROM json_each($1))`,
		`DELETE FROM {events} WHERE id IN (SELECT value FROM json_array_elements_text($1::json) AS value)`)
	deleteEventDrops = logSQL.addPerEngine(
		`DELETE FROM {dropped} WHERE event IN (SELECT value FROM json_each($1))`,
		`DELETE FROM {dropped} WHERE event IN (SELECT value FROM json_array_elements_text($1::json) AS value)`)
	updateForgotten = logSQL.addForBothEngines(`INSERT INTO {forgotten} (one, last) VALUES (1, $1)
		ON CONFLICT (one) DO UPDATE SET last = excluded.last WHERE forgotten.last < excluded.last`)
)

// selectFutureEvents selects past events whose ids contain a future timestamp. Such ids appear after the clock was once far ahead: ids
// never decrease, so they stay ahead until the real time catches up. Only the column "time" shows the real age of these events.
var (
	selectFutureEvents = logSQL.addForBothEngines(`SELECT id, time FROM {events} WHERE id >= $1 AND time <= $2 AND
		id NOT IN (SELECT event FROM {deliveries} WHERE event >= $1) ORDER BY id LIMIT $3`)
)

// deleteExpired deletes up to limit events that are older than cutoff and have no delivery left, and returns their number.
func (r *eventRetention) deleteExpired(ctx context.Context, cutoff time.Time, limit int) (int, error) {
	r.deliveries.retentionMu.Lock() // otherwise a replay could add a delivery for an event that is about to be removed
	defer r.deliveries.retentionMu.Unlock()
	ids, err := r.takeSelected(ctx, cutoff, limit)
	if err == nil && len(ids) == 0 {
		ids, err = r.selectExpired(ctx, cutoff, limit)
	}
	if err == nil && len(ids) > 0 {
		err = r.delete(ctx, ids)
	}
	if err != nil {
		r.selected = nil
		return 0, err
	}
	return len(ids), nil
}

// selectExpired returns the first limit expired events, and keeps further ones for the next calls.
func (r *eventRetention) selectExpired(ctx context.Context, cutoff time.Time, limit int) ([]string, error) {
	r.selected, r.cutoff, r.seenUpTo = nil, cutoff, r.counter.currentFloor().id
	upTo, err := r.upperBoundOfExpiredIDs(ctx, cutoff, limit)
	if err != nil {
		return nil, err
	}
	ids, err := queryRowsReadOnly(ctx, r.db, selectOldEvents, scanValue[string], upTo, max(limit, maxSelected))
	if len(ids) > 0 {
		err = laterEventFinder{r.db}.noteOvertaken(ctx, ids[len(ids)-1])
	}
	n := min(limit, len(ids))
	if len(ids)-n >= minSelected {
		r.selected = ids[n:]
	}
	return ids[:n], err
}

// takeSelected returns the next limit events of the last selection, or none if the events must be selected again.
func (r *eventRetention) takeSelected(ctx context.Context, cutoff time.Time, limit int) ([]string, error) {
	if len(r.selected) < limit || cutoff.Before(r.cutoff) {
		return nil, nil
	}
	ids := r.selected[:limit]
	r.selected = r.selected[limit:]
	isNeeded, err := queryValueReadOnly[bool](ctx, r.db, selectHasNewDelivery, jsonArray(ids), r.seenUpTo)
	if err != nil || isNeeded {
		return nil, err
	}
	return ids, nil
}

// delete removes events, whose ids are in order, with all that refers to them.
func (r *eventRetention) delete(ctx context.Context, ids []string) error {
	statements := []*perEngineSQL{deleteEvents, deleteEventDrops}
	if !r.db.onPostgres {
		statements = slices.Insert(statements, 0, deleteEventKeys) // it reads the events
	}
	list := jsonArray(ids)
	return r.db.Write(write.MarkFreeing(ctx), func(ctx context.Context, q preparedStatements) error {
		for _, s := range statements {
			if err := q.exec(ctx, s, list); err != nil {
				return err
			}
		}
		last := ids[len(ids)-1]
		if err := q.exec(ctx, deleteExpiredMarks, last); err != nil {
			return err
		}
		return q.exec(ctx, updateForgotten, last)
	})
}

// upperBoundOfExpiredIDs returns an id that is above the ids of all events older than cutoff. Ids begin with a timestamp, so this is normally
// the lowest id for the time cutoff.
//
// If the clock was once far ahead, an old event can have an id with a future timestamp. The result is then just above that id. All
// events with lower ids were published earlier, so they count as expired too, whatever their stored time is.
func (r *eventRetention) upperBoundOfExpiredIDs(ctx context.Context, cutoff time.Time, limit int) (string, error) {
	future, limitID := r.db.latestPlausibleIDTime(cutoff), minEventIDAt(cutoff)
	ahead, err := queryRowsReadOnly(ctx, r.db, selectFutureEvents, scanEventIDAndTime, minEventIDAt(future), future.UnixMicro(), limit)
	for _, e := range ahead {
		if e.micros >= cutoff.UnixMicro() {
			break
		}
		limitID = e.id + "+" // sorts between this id and the next
	}
	return limitID, err
}

// eventIDAndTime is an event's id and its stored time.
type eventIDAndTime struct {
	id     string
	micros int64
}

func scanEventIDAndTime(r rowScanner, d *eventIDAndTime) error { return r.Scan(&d.id, &d.micros) }
