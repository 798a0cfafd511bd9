package eventlog

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/delivery/model"
)

const (
	countLog = `SELECT
		(SELECT count(*) FROM {events}),
		(SELECT count(*) FROM {deliveries} WHERE parked = 0),
		(SELECT count(*) FROM {deliveries} WHERE parked <> 0),
		(SELECT count(*) FROM {inbox}),
		(SELECT min(time) FROM {events} WHERE id IN (SELECT event FROM {deliveries}))`
	resetRetries  = `UPDATE {deliveries} SET attempts = 0, due = 0, reason = '' WHERE parked = 0 AND (attempts > 0 OR due > 0)`
	renewReceipts = `UPDATE {inbox} SET handled_at = ? WHERE handled_at < ?`
)

// forFile adapts a statement to an SQLite file.
func forFile(statement string) string { return owntables.Qualify("", statement) }

// oldestOpenKey is the key in the result of Summary for the time of the oldest undelivered event. All other keys hold counts.
const oldestOpenKey = "oldest_open_us"

// Summary returns statistics about the event log in a module's SQLite file, or nil if the file has no log. The keys are:
//   - "events": the number of events
//   - "open": the number of pending deliveries
//   - "parked": the number of dead letters
//   - "receipts": the number of inbox rows, which record handled events
//   - "oldest_open_us": the time of the oldest event with an unfinished delivery, in microseconds since 1970. It is absent if there is
//     no such event.
func Summary(ctx context.Context, db sqlconn.DBTX) (map[string]int64, error) {
	if exists, err := hasEventLogTables(ctx, db); err != nil || !exists {
		return nil, err
	}
	var events, open, parked, receipts int64
	var oldest sql.NullInt64
	if err := db.QueryRowContext(ctx, forFile(countLog)).Scan(&events, &open, &parked, &receipts, &oldest); err != nil {
		return nil, fmt.Errorf("count the event log: %w", err)
	}
	counts := map[string]int64{"events": events, "open": open, "parked": parked, "receipts": receipts}
	if oldest.Valid {
		counts[oldestOpenKey] = oldest.Int64
	}
	return counts, nil
}

// PrepareRestoredLog prepares the event log in an SQLite file that was restored from a backup. now is the time of the restore.
//
// Deliveries that were being retried become due at once, because the causes of their failures are as old as the backup. Parked
// deliveries (dead letters) are left for an operator.
//
// The inbox's receipts, its records of handled events, get the time now so that they do not expire early. The subscribers need them,
// because a restored publisher repeats deliveries that were already handled. If only the publisher is restored, its subscribers'
// receipts expire as usual. So the caller must refuse such a restore if the backup is older than the receipts' retention time.
//
// The result has the counts "open" (pending deliveries), "retrying" (the pending deliveries that were being retried), "parked" and
// "receipts". It is nil for a file without an event log.
func PrepareRestoredLog(ctx context.Context, db sqlconn.DBTX, now time.Time) (map[string]int64, error) {
	counts, err := Summary(ctx, db)
	if err != nil || counts == nil {
		return nil, err
	}
	delete(counts, "events")
	delete(counts, oldestOpenKey)
	rearmed, err := db.ExecContext(ctx, forFile(resetRetries))
	if err == nil {
		counts["retrying"], err = rearmed.RowsAffected()
	}
	if err != nil {
		return nil, fmt.Errorf("reset the retries of deliveries: %w", err)
	}
	if _, err := db.ExecContext(ctx, forFile(renewReceipts), now.UnixMicro(), now.UnixMicro()); err != nil {
		return nil, fmt.Errorf("renew the times of receipts: %w", err)
	}
	return counts, nil
}

// hasEventLogTables reports whether an SQLite file has the tables of the event log.
func hasEventLogTables(ctx context.Context, db sqlconn.DBTX) (bool, error) {
	var tables int
	err := db.QueryRowContext(ctx,
		`SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name IN ('events', 'deliveries', 'inbox')`).Scan(&tables)
	return tables == 3, wrapError(err, "check whether the file has an event log")
}

const (
	selectLastEventEver = `SELECT coalesce((SELECT max(id) FROM {events}), (SELECT last FROM {forgotten}), '')`
	// countHandledAfter counts the events above the id $1 that the subscriber $2 has handled. It counts only events from other
	// modules, although a subscriber may listen to its own module too.
	countHandledAfter = `SELECT count(DISTINCT event) FROM {inbox} WHERE event > $1 AND subscriber = $2 AND replay NOT LIKE '` + timerReplayPrefix + `%'
		AND event NOT IN (SELECT id FROM {events})`
	// isNotErased continues countHandledAfter. It leaves out the module's own events that were erased.
	isNotErased = ` AND event NOT IN (SELECT event FROM {dropped})`
)

// LastEventID returns the id of the newest event that was ever published in a module's SQLite file, even if that event is gone. It returns
// "" if there was none.
func LastEventID(ctx context.Context, db sqlconn.DBTX) (event string, err error) {
	if exists, err := hasEventLogTables(ctx, db); err != nil || !exists {
		return "", err
	}
	err = db.QueryRowContext(ctx, forFile(selectLastEventEver)).Scan(&event)
	if err != nil {
		return "", fmt.Errorf("read the last event: %w", err)
	}
	erased, err := lastErasedEventID(ctx, db)
	return max(event, erased), wrapError(err, "read the last erased event")
}

// hasDroppedTable is false for the file of an early release.
func hasDroppedTable(ctx context.Context, db sqlconn.DBTX) (exists bool, err error) {
	err = db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'dropped')`).Scan(&exists)
	return exists, err
}

// lastErasedEventID returns the value of lastErasedEvent.
func lastErasedEventID(ctx context.Context, db sqlconn.DBTX) (event string, err error) {
	hasTable, err := hasDroppedTable(ctx, db)
	if hasTable {
		err = db.QueryRowContext(ctx, forFile(`SELECT `+lastErasedEvent)).Scan(&event)
	}
	return event, err
}

// HandledAfter counts the events of other modules that a subscriber has handled, and that are newer than the given event. db is the
// SQLite file of the subscriber's module.
func HandledAfter(ctx context.Context, db sqlconn.DBTX, subscriber, afterEventID string) (count int, err error) {
	if exists, err := hasEventLogTables(ctx, db); err != nil || !exists {
		return 0, err
	}
	query := countHandledAfter
	hasTable, err := hasDroppedTable(ctx, db)
	if hasTable {
		query += isNotErased
	}
	if err == nil {
		err = db.QueryRowContext(ctx, forFile(query), afterEventID, subscriber).Scan(&count)
	}
	return count, wrapError(err, "count the events that %s has handled", subscriber)
}

// selectSince selects the events from the id $1 on. It returns an empty string in place of the column "timer", which the files of
// earlier releases lack.
const selectSince = `SELECT id, topic, key, version, schema, time, trace, cause, data, '' FROM {events} WHERE id >= $1 ORDER BY id`

// ForEachEventSince calls fn for each event in a module's SQLite file from a time on, oldest first. No module may have the file open.
func ForEachEventSince(ctx context.Context, db sqlconn.DBTX, from time.Time, fn func(model.Event) error) error {
	if exists, err := hasEventLogTables(ctx, db); err != nil || !exists {
		return err
	}
	rows, err := db.QueryContext(ctx, forFile(selectSince), minEventIDAt(from))
	if err != nil {
		return fmt.Errorf("read events: %w", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err reports the error
	for rows.Next() {
		var e model.Event
		err := scanEvent(rows, &e)
		if err == nil {
			err = fn(e)
		}
		if err != nil {
			return fmt.Errorf("read events: %w", err)
		}
	}
	return rows.Err()
}
