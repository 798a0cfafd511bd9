package eventlog

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"holon/modules/storage"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// timerStore stores the events that are to be published at a later time.
type timerStore struct {
	db  *database
	ids *eventIDGenerator
	// hasTenants is true if several timers of a topic may have the same author's key.
	hasTenants bool

	// batchEnd is the last timer of the last full batch from DueTimers. Once that batch has fired, it becomes resumeAt, from where the next
	// batch is read on PostgreSQL. Otherwise each batch would read the deleted timers before it, while an older transaction is open.
	batchEnd, resumeAt atomic.Pointer[timerPosition]
}

var (
	upsertTimer = logSQL.addForBothEngines(`INSERT INTO {timers} (` + timerColumns + `) VALUES (?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (topic, key)
		DO UPDATE SET id = excluded.id, due = excluded.due, version = excluded.version, schema = excluded.schema, data = excluded.data,
			trace = excluded.trace`)
	deleteTimer     = logSQL.addForBothEngines(`DELETE FROM {timers} WHERE topic = ? AND key = ?`)
	deleteDueTimer  = logSQL.addForBothEngines(`DELETE FROM {timers} WHERE topic = ? AND key = ? AND due = ? RETURNING ` + timerColumns)
	selectDueTimers = logSQL.addPerEngine(
		`SELECT `+timerColumns+` FROM {timers} WHERE due <= $1 AND instr($3, ',' || topic || ',') ORDER BY due, rowid LIMIT $2`,
		`SELECT `+timerColumns+` FROM {timers} WHERE (due, topic, key) >= ($4, $5, $6) AND due <= $1
			AND 0 < strpos($3, ',' || topic || ',') ORDER BY due, topic, key LIMIT $2`)
	selectDueTimersExcept = logSQL.addPerEngine(
		`SELECT `+timerColumns+` FROM {timers} WHERE due BETWEEN $4 AND $1 AND instr($3, ',' || topic || ',')
			AND `+tenantOfKeySQLite+` NOT IN (SELECT value FROM json_each($5)) ORDER BY due, rowid LIMIT $2`,
		`SELECT `+timerColumns+` FROM {timers} WHERE due BETWEEN $4 AND $1 AND 0 < strpos($3, ',' || topic || ',')
			AND `+tenantOfKeyPostgres+` NOT IN (SELECT json_array_elements_text($5::json)) ORDER BY due, topic, key LIMIT $2`)
	selectMatchingTimers = logSQL.addPerEngine(
		`SELECT `+timerColumns+` FROM {timers} WHERE ($1 = '' OR topic = $1) AND `+tenancy.MatchesSQL("$2", "key")+`
			ORDER BY due, rowid LIMIT $3`,
		`SELECT `+timerColumns+` FROM {timers} WHERE ($1 = '' OR topic = $1) AND `+tenancy.MatchesSQL("$2", "key")+`
			ORDER BY due, topic, key LIMIT $3`)
	selectTimer   = logSQL.addForBothEngines(`SELECT ` + timerColumns + ` FROM {timers} WHERE topic = ? AND key = ?`)
	updateTimer   = logSQL.addForBothEngines(`UPDATE {timers} SET due = ? WHERE topic = ? AND key = ?`)
	postponeTimer = logSQL.addForBothEngines(`UPDATE {timers} SET due = ?, trace = ? WHERE topic = ? AND key = ? AND due = ? AND id = ?`)
	countTimers   = logSQL.addForBothEngines(`SELECT count(*), coalesce(min(due), 0) FROM (SELECT due FROM {timers} WHERE due >= $2 ORDER BY due LIMIT $1) AS first`)
	selectNextDue = logSQL.addForBothEngines(`SELECT min(due) FROM {timers} WHERE due > $1`)
)

// timerPosition is a place in the order in which timers fire on PostgreSQL.
type timerPosition struct {
	due        int64
	topic, key string
}

func positionOf(t *model.Timer) *timerPosition {
	return &timerPosition{t.Due.UnixMicro(), t.Topic, t.Key}
}

const timerColumns = `id, topic, key, due, version, schema, data, trace`

// SetTimer writes a timer in the transaction that ctx belongs to, and replaces a timer with the same topic and key. It calls committed
// after the commit.
func (s *timerStore) SetTimer(ctx context.Context, t model.Timer, committed func()) error {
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
	if err := s.announceIfOverdue(ctx, q, t.Due); err != nil {
		return fmt.Errorf("set timer: %w", err)
	}
	due := t.Due.UnixMicro()
	return storage.AfterCommit(ctx, func() {
		s.db.timerFloor.lower(due)
		committed()
	})
}

// announceIfOverdue makes the other nodes read all timers again, if this node sets an overdue one while it drains or stops.
func (s *timerStore) announceIfOverdue(ctx context.Context, q preparedStatements, due time.Time) error {
	if !s.db.onPostgres || !s.db.timerFloor.isHiddenFromLeases(due, s.db.now()) {
		return nil
	}
	return q.exec(ctx, incrementChanges)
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
// or zero if there is none. It leaves out the timers of other topics, so that they stay due for another release.
func (s *timerStore) DueTimers(ctx context.Context, topics []string, dueBy time.Time, limit int) (due []model.Timer, next time.Time, err error) {
	var first sql.NullInt64
	if from := s.resumeAt.Swap(nil); from != nil {
		due, err = s.readDue(ctx, topics, *from, dueBy, limit)
	}
	if err == nil && len(due) == 0 {
		due, err = s.readDue(ctx, topics, timerPosition{due: s.db.timerFloor.current()}, dueBy, limit)
	}
	if err == nil {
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

// DueTimersExcept is like DueTimers, and leaves out the tenants with the given IDs.
func (s *timerStore) DueTimersExcept(ctx context.Context, tenants, topics []string, dueBy time.Time, limit int) ([]model.Timer, error) {
	due, err := queryRowsReadOnly(ctx, s.db, selectDueTimersExcept, scanTimer,
		dueBy.UnixMicro(), limit, joinAndEncloseInCommas(topics...), s.db.timerFloor.current(), jsonArray(tenants))
	return due, wrapError(err, "read timers")
}

// readDue returns a batch of due timers. On PostgreSQL it begins at the position from.
func (s *timerStore) readDue(ctx context.Context, topics []string, from timerPosition, dueBy time.Time, limit int) ([]model.Timer, error) {
	topicList := joinAndEncloseInCommas(topics...)
	if !s.db.onPostgres {
		return queryRowsReadOnly(ctx, s.db, selectDueTimers, scanTimer, dueBy.UnixMicro(), limit, topicList)
	}
	due, err := queryRowsReadOnly(ctx, s.db, selectDueTimers, scanTimer, dueBy.UnixMicro(), limit, topicList, from.due, from.topic, from.key)
	s.batchEnd.Store(nil)
	if len(due) > 0 && len(due) == limit {
		s.batchEnd.Store(positionOf(&due[limit-1]))
	}
	return due, err
}

// scanTimer scans timerColumns.
func scanTimer(r rowScanner, t *model.Timer) error {
	var due int64
	err := r.Scan(&t.ID, &t.Topic, &t.Key, &due, &t.Version, &t.Schema, &t.Data, &t.Trace)
	t.Due = fromUnixMicros(due)
	return err
}

// Timers returns up to limit timers, earliest first. An empty topic matches all. key is a tenancy.Pattern.
func (s *timerStore) Timers(ctx context.Context, topic, key string, limit int) (timers []model.Timer, err error) {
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
		return q[countTimers].QueryRowContext(ctx, limit, s.db.timerFloor.current()).Scan(&count, &due)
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
			if err == nil {
				err = s.announceIfOverdue(ctx, q, due)
			}
		}
		return wrapError(err, "change timer")
	})
	if !due.IsZero() {
		s.db.timerFloor.lower(due.UnixMicro())
	}
	return n > 0, err
}

// Fire deletes the due timers and calls fn for each, all in one transaction. It skips a timer that was rescheduled or deleted since
// the caller read it. If a timer was set again for the same time, fn gets the new payload.
func (s *timerStore) Fire(ctx context.Context, due []model.Timer, fn func(context.Context, model.Timer) error) error {
	err := s.db.Write(ctx, func(ctx context.Context, q preparedStatements) error {
		for _, t := range due {
			var removed model.Timer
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
	if end := s.batchEnd.Swap(nil); err == nil && end != nil && len(due) > 0 && *end == *positionOf(&due[len(due)-1]) {
		s.resumeAt.Store(end)
	}
	return err
}

// PostponeTimer gives a timer that could not fire a later due time, and saves its Trace. It skips a timer that was set again or moved.
func (s *timerStore) PostponeTimer(ctx context.Context, t model.Timer, until time.Time) error {
	err := s.db.Write(ctx, func(ctx context.Context, q preparedStatements) error {
		return q.exec(ctx, postponeTimer, until.UnixMicro(), t.Trace, t.Topic, t.Key, t.Due.UnixMicro(), t.ID)
	})
	return wrapError(err, "postpone timer")
}
