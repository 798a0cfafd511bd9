package eventlog

import (
	"cmp"
	"context"
	"slices"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/write"
	"holon/modules/storage"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

// stagingStore has the events that wait to enter the log on PostgreSQL. events.PublishIn inserts into its table from any pool.
//
// A row's id becomes the Event.Timer of its event. So if a restore brings the row back, the subscribers' receipts stop a second effect.
// The event gets a new id, because retention, replays and the repair after a restore need ids that are close to the commit in the log.
type stagingStore struct {
	db    *database
	ids   *eventIDGenerator
	floor *stagedFloor
	found chan struct{}
	stuck stuckEvents
}

const insertStaged = `INSERT INTO {holon_staged} (id, topic, key, version, schema, time, trace, cause, data) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`

// stagedRowsSQL returns a FROM clause with the staged events. seq and epoch are the parameters that hold a stagedPosition.
func stagedRowsSQL(seq, epoch string) string {
	return `{holon_staged} WHERE seq > (SELECT CASE WHEN ` + epoch + ` = ` + currentEpoch + ` THEN ` + seq + `::bigint ELSE 0 END)`
}

// firstStagedSQL returns an expression for the lowest seq, or NULL. It is part of statements that an idle node sends anyway.
func firstStagedSQL(seq, epoch string) string {
	return `(SELECT seq FROM ` + stagedRowsSQL(seq, epoch) + ` ORDER BY seq LIMIT 1)`
}

// stagedBacklogSQL returns a query with the columns of scanBacklog.
func stagedBacklogSQL(seq, epoch string) string {
	return `SELECT 'staged:' || topic, count(*), 0, 0, 0, min(time) FROM ` + stagedRowsSQL(seq, epoch) + ` GROUP BY topic`
}

var (
	// tryLockStaged takes a lock that is specific to the schema. Its first key is "holn" in ASCII.
	tryLockStaged = logSQL.addForPostgres(`SELECT pg_try_advisory_xact_lock(1752132718, tableoid::int) FROM ` + owntables.StoreRow)
	// deleteOldestStaged takes a stagedPosition as $3 and $4, and skips the authors' keys in $5.
	// It guides the planner in the same way as selectPoll.
	// It leaves a key that has an event of an unknown topic to the release which knows that topic. Finding those keys reads the whole
	// table, so that happens only if such an event is among the oldest.
	deleteOldestStaged = logSQL.addForPostgres(`WITH held AS MATERIALIZED (
			SELECT coalesce(jsonb_object_agg(key, true), '{}') AS keys FROM ` + stagedRowsSQL("$3", "$4") + ` AND topic <> ALL ($1::text[])
				AND (SELECT bool_or(topic <> ALL ($1)) FROM (SELECT topic FROM ` + stagedRowsSQL("$3", "$4") + ` ORDER BY seq LIMIT (SELECT $2::bigint)) AS oldest)
		), taken AS (
			DELETE FROM {holon_staged} WHERE ctid = ANY (ARRAY(SELECT ctid FROM ` + stagedRowsSQL("$3", "$4") + `
				AND CASE WHEN NOT jsonb_exists((SELECT keys FROM held), key) AND split_part(key, '` + tenancy.Separator + `', 1) <> ALL ($5::text[])
					THEN true END ORDER BY seq LIMIT (SELECT $2))) RETURNING *)
		SELECT '', topic, key, version, schema, time, trace, cause, data, id FROM taken ORDER BY seq`)
)

// Stage inserts an event together with the commit of the transaction that ctx belongs to.
func (s *stagingStore) Stage(ctx context.Context, e *model.Event) error {
	if _, err := s.db.Within(ctx); err != nil {
		return err
	}
	err := moduledb.WithCommit(ctx, pgdriver.CommitStatement{SQL: s.db.commitSQL.insertStaged,
		Args: []any{cmp.Or(e.Timer, s.ids.next()), e.Topic, e.Key, e.Version, e.Schema, e.Time.UnixMicro(), e.Trace, e.Cause, e.Data}})
	if err != nil {
		return err
	}
	return storage.AfterCommit(ctx, func() { wake.Notify(s.found) })
}

// MoveToLog deletes up to limit of the oldest staged events of the topics, and appends them to the log in the same transaction. If that
// fails, it moves the events one by one. An event that fails again holds back only its key, and MoveToLog returns its error meanwhile.
func (s *stagingStore) MoveToLog(ctx context.Context, topics []string, limit int, subscribers func(*model.Event) []string,
	committed func(*model.Event, []model.Delivery),
) (moved int, err error) {
	batch, err := s.moveBatch(ctx, topics, limit, subscribers, committed)
	if err == nil {
		return len(batch), s.stuck.firstError()
	}
	for range batch {
		single, singleErr := s.moveBatch(ctx, topics, 1, subscribers, committed)
		switch {
		case len(single) == 0:
			return moved, cmp.Or(singleErr, err)
		case singleErr != nil:
			s.stuck.add(single[0], singleErr)
		default:
			moved++
		}
	}
	return moved, cmp.Or(s.stuck.firstError(), err)
}

// Stuck returns the staged events that this node could not move.
func (s *stagingStore) Stuck() []model.Entry { return s.stuck.entries() }

// moveBatch moves events in one transaction. It returns the events that it has read, even if the transaction has failed.
func (s *stagingStore) moveBatch(ctx context.Context, topics []string, limit int, subscribers func(*model.Event) []string,
	committed func(*model.Event, []model.Delivery),
) ([]model.Event, error) {
	var staged []model.Event
	// write.MarkFreeing selects READ COMMITTED. So the rows are read after the lock is taken, and publishers get no serialization conflict.
	err := s.db.Write(write.MarkFreeing(ctx), func(ctx context.Context, q preparedStatements) (err error) {
		staged = nil // the function may run again
		var isLocked bool
		err = q[tryLockStaged].QueryRowContext(ctx).Scan(&isLocked)
		if !isLocked {
			return err
		}
		floor := s.floor.current()
		staged, err = queryAll(ctx, q[deleteOldestStaged], scanEvent, topics, limit, floor.seq, floor.epoch, s.stuck.keys())
		if err != nil || len(staged) == 0 {
			return err
		}
		batch := mapSlice(staged, func(e model.Event) *delivery.Arrival {
			a := &delivery.Arrival{Event: e}
			a.Subscribers = subscribers(&a.Event)
			return a
		})
		batch = slices.DeleteFunc(batch, func(a *delivery.Arrival) bool { return s.db.closed.OwnsKey(a.Event.Key) })
		if len(batch) == 0 {
			return nil
		}
		return appendBatchAtCommit(ctx, s.db, s.ids, batch, func(a *delivery.Arrival, d []model.Delivery) { committed(&a.Event, d) })
	})
	return staged, wrapError(err, "move staged events into the log")
}

// Found is signaled when the table probably has rows.
func (s *stagingStore) Found() <-chan struct{} { return s.found }
