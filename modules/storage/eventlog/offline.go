package eventlog

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
)

const (
	countLog = `SELECT
		(SELECT count(*) FROM events),
		(SELECT count(*) FROM deliveries WHERE parked = 0),
		(SELECT count(*) FROM deliveries WHERE parked <> 0),
		(SELECT count(*) FROM inbox),
		(SELECT min(time) FROM events WHERE id IN (SELECT event FROM deliveries))`
	resetRetries  = `UPDATE deliveries SET attempts = 0, due = 0, reason = '' WHERE parked = 0 AND (attempts > 0 OR due > 0)`
	renewReceipts = `UPDATE inbox SET handled_at = ? WHERE handled_at < ?`
)

// oldestOpenKey is the key of what Summary tells of a time.
const oldestOpenKey = "oldest_open_us"

// Summary returns how many "events", "open" and "parked" deliveries and "receipts" the module's file holds, nil for a
// file from before there was an event log. "oldest_open_us" is the time of the oldest event with a delivery that is open
// or parked, in microseconds since 1970; it is not there when there is no such event.
func Summary(ctx context.Context, db storage.DBTX) (map[string]int64, error) {
	if exists, err := hasLog(ctx, db); err != nil || !exists {
		return nil, err
	}
	var events, open, parked, receipts int64
	var oldest sql.NullInt64
	if err := db.QueryRowContext(ctx, countLog).Scan(&events, &open, &parked, &receipts, &oldest); err != nil {
		return nil, fmt.Errorf("count the event log: %w", err)
	}
	counts := map[string]int64{"events": events, "open": open, "parked": parked, "receipts": receipts}
	if oldest.Valid {
		counts[oldestOpenKey] = oldest.Int64
	}
	return counts, nil
}

// Rearm makes the log of a file that comes from a backup fit to go on from there. now is the time of the restore. It
// returns how many deliveries are "open", how many of those were "retrying", how many "parked" ones stay so, and how
// many "receipts" were kept; nil for a file from before there was an event log.
//
// What was to be tried again later is tried at once: what it failed on is long gone, and its subscriber is as much older
// as the delivery is. What an operator has to look at stays parked. Receipts count as of now: deliveries come again that
// had been handled, by the age of the backup later than any receipt is kept, and without one they would be handled
// twice. That holds for modules that are restored together. A publisher that is restored alone hands over again to
// subscribers that were not restored, whose receipts went with their time; when the backup is older than receipts are
// kept they handle those events twice, so whoever calls Restore must not allow it.
func Rearm(ctx context.Context, db storage.DBTX, now time.Time) (map[string]int64, error) {
	counts, err := Summary(ctx, db)
	if err != nil || counts == nil {
		return nil, err
	}
	delete(counts, "events")
	delete(counts, oldestOpenKey)
	rearmed, err := db.ExecContext(ctx, resetRetries)
	if err == nil {
		counts["retrying"], err = rearmed.RowsAffected()
	}
	if err != nil {
		return nil, fmt.Errorf("reset the retries of deliveries: %w", err)
	}
	if _, err := db.ExecContext(ctx, renewReceipts, now.UnixMicro(), now.UnixMicro()); err != nil {
		return nil, fmt.Errorf("renew the times of receipts: %w", err)
	}
	return counts, nil
}

func hasLog(ctx context.Context, db storage.DBTX) (bool, error) {
	var tables int
	err := db.QueryRowContext(ctx,
		`SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name IN ('events', 'deliveries', 'inbox')`).Scan(&tables)
	return tables == 3, wrapError(err, "check whether the file has an event log")
}

const (
	selectLastEventEver = `SELECT coalesce((SELECT max(id) FROM events), (SELECT last FROM forgotten), '')`
	// A subscriber may listen to its own module too.
	countHandledAfter = `SELECT count(DISTINCT event) FROM inbox WHERE event > $1 AND subscriber = $2 AND replay NOT LIKE '` + timerReplayPrefix + `%'
		AND event NOT IN (SELECT id FROM events)`
)

// End returns the id of the last event that a module's file has had, "" for none.
func End(ctx context.Context, db storage.DBTX) (event string, err error) {
	if exists, err := hasLog(ctx, db); err != nil || !exists {
		return "", err
	}
	err = db.QueryRowContext(ctx, selectLastEventEver).Scan(&event)
	return event, wrapError(err, "read the last event")
}

// HandledAfter counts the events of other modules that a subscriber has handled and that are newer than the given one. db is the file
// of the subscriber's module.
func HandledAfter(ctx context.Context, db storage.DBTX, subscriber, event string) (n int, err error) {
	if exists, err := hasLog(ctx, db); err != nil || !exists {
		return 0, err
	}
	err = db.QueryRowContext(ctx, countHandledAfter, event, subscriber).Scan(&n)
	return n, wrapError(err, "count the events that %s has handled", subscriber)
}

// selectSince also reads files from before events named their timers.
const selectSince = `SELECT id, topic, key, version, schema, time, trace, cause, data, '' FROM events WHERE id >= $1 ORDER BY id`

// Since calls fn for each event that a module's file has from a time on, oldest first. It is for a file that nobody has open.
func Since(ctx context.Context, db storage.DBTX, from time.Time, fn func(events.Event) error) error {
	if exists, err := hasLog(ctx, db); err != nil || !exists {
		return err
	}
	rows, err := db.QueryContext(ctx, selectSince, minIDAt(from))
	if err != nil {
		return fmt.Errorf("read events: %w", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	for rows.Next() {
		var e events.Event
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
