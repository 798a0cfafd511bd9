package eventlog

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
	"holon/transport/tenancy"
)

// timerStore stores the events that are to be published at a later time.
type timerStore struct {
	db  *database
	ids *eventIDGenerator
	// hasTenants is true if several timers of a topic may have the same author's key.
	hasTenants bool
}

var (
	upsertTimer = logSQL.addForBothEngines(`INSERT INTO {timers} (` + timerColumns + `) VALUES (?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (topic, key)
		DO UPDATE SET id = excluded.id, due = excluded.due, version = excluded.version, schema = excluded.schema, data = excluded.data,
			trace = excluded.trace`)
	deleteTimer     = logSQL.addForBothEngines(`DELETE FROM {timers} WHERE topic = ? AND key = ?`)
	deleteDueTimer  = logSQL.addForBothEngines(`DELETE FROM {timers} WHERE topic = ? AND key = ? AND due = ? RETURNING ` + timerColumns)
	selectDueTimers = logSQL.addPerEngine(
		`SELECT `+timerColumns+` FROM {timers} WHERE due <= $1 AND ($3 = '' OR instr($3, ',' || topic || ',')) ORDER BY due, rowid LIMIT $2`,
		`SELECT `+timerColumns+` FROM {timers} WHERE due <= $1 AND ($3 = '' OR 0 < strpos($3, ',' || topic || ',')) ORDER BY due, topic, key LIMIT $2`)
	selectMatchingTimers = logSQL.addPerEngine(
		`SELECT `+timerColumns+` FROM {timers} WHERE ($1 = '' OR topic = $1) AND `+tenancy.MatchesSQL("$2", "key")+`
			ORDER BY due, rowid LIMIT $3`,
		`SELECT `+timerColumns+` FROM {timers} WHERE ($1 = '' OR topic = $1) AND `+tenancy.MatchesSQL("$2", "key")+`
			ORDER BY due, topic, key LIMIT $3`)
	selectTimer   = logSQL.addForBothEngines(`SELECT ` + timerColumns + ` FROM {timers} WHERE topic = ? AND key = ?`)
	updateTimer   = logSQL.addForBothEngines(`UPDATE {timers} SET due = ? WHERE topic = ? AND key = ?`)
	countTimers   = logSQL.addForBothEngines(`SELECT count(*), coalesce(min(due), 0) FROM (SELECT due FROM {timers} ORDER BY due LIMIT $1) AS first`)
	selectNextDue = logSQL.addForBothEngines(`SELECT min(due) FROM {timers} WHERE due > $1`)
)

const timerColumns = `id, topic, key, due, version, schema, data, trace`

// SetTimer writes a timer in the transaction that ctx belongs to, and replaces a timer with the same topic and key. It calls committed
// after the commit.
func (s *timerStore) SetTimer(ctx context.Context, t events.Timer, committed func()) error {
	q, err := s.db.Within(ctx)
	if err != nil {
		return err
	}
	if t.ID == "" {
		t.ID = s.ids.next() // an inbox stores this id in the same column as event ids
	}
	if err := q.exec(ctx, upsertTimer, t.ID, t.Topic, t.Key, t.Due.UnixMicro(), t.Version, t.Schema, t.Data, t.Trace); err != nil {
		return fmt.Errorf("set timer: %w", err)
	}
	return storage.AfterCommit(ctx, committed)
}

// DropTimer removes a timer in the transaction that ctx belongs to, and reports whether it existed.
func (s *timerStore) DropTimer(ctx context.Context, topic, key string) (bool, error) {
	q, err := s.db.Within(ctx)
	if err != nil {
		return false, err
	}
	n, err := q.execRowsAffected(ctx, deleteTimer, topic, key)
	return n > 0, wrapError(err, "change timer")
}

// DueTimers returns up to limit timers that are due at or before dueBy, earliest first. next is the due time of the first later timer,
// or zero if there is none. It leaves out the topics that this release lacks, so that their timers stay due for another release.
func (s *timerStore) DueTimers(ctx context.Context, dueBy time.Time, limit int) (due []events.Timer, next time.Time, err error) {
	var first sql.NullInt64
	var topics string
	if s.db.history != nil {
		topics = joinAndEncloseInCommas(s.db.history.Topics()...)
	}
	if due, err = queryRowsReadOnly(ctx, s.db, selectDueTimers, scanTimer, dueBy.UnixMicro(), limit, topics); err == nil {
		first, err = queryValueReadOnly[sql.NullInt64](ctx, s.db, selectNextDue, dueBy.UnixMicro())
	}
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("read timers: %w", err)
	}
	if first.Valid {
		next = fromUnixMicros(first.Int64)
	}
	return due, next, nil
}

// scanTimer scans timerColumns.
func scanTimer(r rowScanner, t *events.Timer) error {
	var due int64
	err := r.Scan(&t.ID, &t.Topic, &t.Key, &due, &t.Version, &t.Schema, &t.Data, &t.Trace)
	t.Due = fromUnixMicros(due)
	return err
}

// Timers returns up to limit timers, earliest first. An empty topic matches all. key is a tenancy.Pattern.
func (s *timerStore) Timers(ctx context.Context, topic, key string, limit int) (timers []events.Timer, err error) {
	if topic != "" && key != "" && !s.hasTenants { // a lookup by primary key avoids a scan of all timers
		timers, err = queryRowsReadOnly(ctx, s.db, selectTimer, scanTimer, topic, key)
	} else {
		timers, err = queryRowsReadOnly(ctx, s.db, selectMatchingTimers, scanTimer, topic, key, limit)
	}
	return timers, wrapError(err, "read timers")
}

// CountTimers returns the number of timers, but stops counting at limit. next is when the earliest timer is due.
func (s *timerStore) CountTimers(ctx context.Context, limit int) (count int, next time.Time, err error) {
	var due int64
	err = s.db.Read(ctx, func(ctx context.Context, q preparedStatements) error {
		return q[countTimers].QueryRowContext(ctx, limit).Scan(&count, &due)
	})
	if err != nil || count == 0 {
		return 0, time.Time{}, wrapError(err, "count timers")
	}
	return count, fromUnixMicros(due), nil
}

// MoveTimer changes a timer's due time, or removes the timer if due is zero. It reports whether the timer existed.
func (s *timerStore) MoveTimer(ctx context.Context, topic, key string, due time.Time) (existed bool, err error) {
	var n int64
	err = s.db.Write(ctx, func(ctx context.Context, q preparedStatements) (err error) {
		if due.IsZero() {
			n, err = q.execRowsAffected(ctx, deleteTimer, topic, key)
		} else {
			n, err = q.execRowsAffected(ctx, updateTimer, due.UnixMicro(), topic, key)
		}
		return wrapError(err, "change timer")
	})
	return n > 0, err
}

// Fire deletes the due timers and calls fn for each, all in one transaction. It skips a timer that was rescheduled or deleted since
// the caller read it. If a timer was set again for the same time, fn gets the new payload.
func (s *timerStore) Fire(ctx context.Context, due []events.Timer, fn func(context.Context, events.Timer) error) error {
	return s.db.Write(ctx, func(ctx context.Context, q preparedStatements) error {
		for _, t := range due {
			var removed events.Timer
			err := scanTimer(q[deleteDueTimer].QueryRowContext(ctx, t.Topic, t.Key, t.Due.UnixMicro()), &removed)
			if errors.Is(err, sql.ErrNoRows) {
				continue
			}
			if err != nil {
				return fmt.Errorf("remove timer: %w", err)
			}
			if err := fn(ctx, removed); err != nil {
				return err
			}
		}
		return nil
	})
}
