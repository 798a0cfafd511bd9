package eventlog

import (
	"context"
	"database/sql"
	"encoding/json"
	"strings"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
)

// database is the module's database, with the log's prepared statements. All parts of a Log share one.
type database struct {
	*storage.Queries[*statements]
	// shared is true on PostgreSQL, where other nodes write to the log too.
	shared bool
	// now is the wall clock. Only tests replace it.
	now func() time.Time
}

// statements are prepared once for the writer and once for the readers. Their texts stand where they are used.
type statements struct {
	selectLast, insertEvent, insertDelivery, deleteDone, updateRefused, insertReceipt *sql.Stmt

	selectOpen, selectSkipped, selectEvents, selectBacklog *sql.Stmt

	selectEntries, selectPage, selectOfPage, selectDropped, selectTail, selectNewest *sql.Stmt

	selectLastDelivery, selectTaken, updateRevived, deleteDropped, selectOldest *sql.Stmt

	selectLastEvent, selectReplayed, deleteReplayed *sql.Stmt

	insertListening, updateListening, selectCaughtUp, insertCaughtUp, upsertCaughtUp *sql.Stmt

	selectLacking, selectOpenAfter, updateDeliveryID, updateSubscribers *sql.Stmt

	insertDropped, forgetDropped, insertResumed, deleteResumed, selectGaps, selectDelivered, selectLatest, selectHeard, deleteHeard, selectMissed *sql.Stmt

	selectOldEvents, deleteEvents, deleteDroppedOf, updateForgotten, selectOldReceipts, deleteReceipts *sql.Stmt

	selectAheadEvents, selectAheadReceipts *sql.Stmt

	appendShared, selectNextDelivery, selectMine, selectNext, enlist, selectLastID, selectPoll, updateChanges *sql.Stmt

	selectFirstCounted, countShared, limitLockWait, lockDeliveries, updateOrder *sql.Stmt

	selectEpoch, selectCheckpoint, upsertCheckpoint, rewindCheckpoint, voidReceipts, selectHandled, selectUnknown *sql.Stmt

	selectReceipt, insertReceipts, upsertClaim, deleteClaim *sql.Stmt

	upsertTimer, deleteTimer, deleteDueTimer, selectTimers, selectNextDue, selectSetTimers, selectTimer, countTimers, updateTimer *sql.Stmt
}

// row is a *sql.Row or a *sql.Rows.
type row interface{ Scan(into ...any) error }

// all returns what stmt gives for args.
func all[T any](ctx context.Context, stmt *sql.Stmt, scan func(row) (T, error), args ...any) (out []T, err error) {
	rows, err := stmt.QueryContext(ctx, args...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	for rows.Next() {
		t, err := scan(rows)
		if err != nil {
			return nil, err
		}
		out = append(out, t)
	}
	return out, rows.Err()
}

// scanEvent takes id, topic, key, version, schema, time, trace, cause, data, timer.
func scanEvent(r row) (e events.Event, err error) {
	var at int64
	err = r.Scan(&e.ID, &e.Topic, &e.Key, &e.Version, &e.Schema, &at, &e.Trace, &e.Cause, &e.Data, &e.Timer)
	e.Time = fromMicros(at)
	return e, err
}

// scanDelivery takes id, event, subscriber, key, replay, attempts, due.
func scanDelivery(r row) (d events.Delivery, err error) {
	var due int64
	err = r.Scan(&d.ID, &d.EventID, &d.Subscriber, &d.Key, &d.Replay, &d.Attempts, &due)
	d.Due = orZero(due)
	return d, err
}

// scanOne takes a single column.
func scanOne[T any](r row) (t T, err error) {
	err = r.Scan(&t)
	return t, err
}

// list is ids as the JSON that a statement takes a list in.
func list[T string | int64 | [3]string](ids []T) string {
	if len(ids) == 0 {
		return "[]"
	}
	text, _ := json.Marshal(ids) // strings and integers always can be
	return string(text)
}

// micros is how a time that may be none is stored: microseconds since 1970, 0 for none.
func micros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

// orZero reverses micros.
func orZero(us int64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return fromMicros(us)
}

func fromMicros(us int64) time.Time { return time.UnixMicro(us).UTC() }

// aheadLeast is how far in the future something is that a clock which was ahead has left.
const aheadLeast = time.Hour

func (l *database) future(before time.Time) time.Time {
	now := l.now()
	if before.After(now) {
		now = before
	}
	return now.Add(aheadLeast)
}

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
