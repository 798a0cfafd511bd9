package eventlog

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/write"
	"holon/modules/storage"
	"holon/transport/runtime/delivery/model"
)

// eventStore appends events with their deliveries, reads the pending deliveries, saves their results, and removes expired events.
type eventStore struct {
	db         *database
	ids        *eventIDGenerator
	deliveries *deliveryWriter
	counter    *backlogCounter
	retention  *eventRetention
}

// The SQLite statements that run for every event use ? for their parameters, because the driver looks up numbered parameters by name
// on each call.
var insertEvent = logSQL.addForSQLite(`INSERT INTO {events} (id, topic, key, version, schema, time, trace, cause, subscribers, data, timer)
	VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, coalesce(?, x''), ?)`)

// insertEventWithDeliveries writes an event and its deliveries on PostgreSQL, together with the commit. $9 has the comma-separated
// subscribers. $11 is the shard of the event's key, which decides which node delivers the event.
const insertEventWithDeliveries = `WITH event AS (
		INSERT INTO {events} (id, topic, key, version, schema, time, trace, cause, subscribers, data, timer)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, coalesce($10, ''::bytea), $12))
	INSERT INTO {deliveries} (id, event, subscriber, key, shard, replay, attempts, due, parked, reason)
	SELECT nextval('{delivery_ids}'), $1, name, $3, $11, '', 0, 0, 0, '' FROM unnest(string_to_array($9, ',')) AS name RETURNING id, subscriber`

// probeEvent finds out whether a commit has succeeded, after the connection was lost during that commit. It tries to insert the event
// id $1 again. A duplicate key shows that the commit has succeeded. Otherwise the insert is rolled back.
const probeEvent = `INSERT INTO {events} (id, topic, key, version, schema, time, trace, cause, subscribers, data)
		VALUES ($1, '', '', 0, 0, 0, '', '', '', '')`

// Append adds an event, and a delivery for each subscriber, to the transaction that ctx belongs to. It sets e.ID, and fails if ctx has
// no transaction of this database. A subscriber's name must not contain a comma.
//
// After the commit, Append calls committed with the deliveries, which share one copy of the event. It does so even if there is no
// subscriber, because a caller that follows the log still needs the notification.
func (s *eventStore) Append(ctx context.Context, e *model.Event, subscribers []string, committed func([]model.Delivery)) error {
	q, err := s.db.Within(ctx)
	if err != nil {
		return err
	}
	e.ID = s.ids.next()
	stored := cloneEvent(e)
	if s.db.onPostgres {
		return s.appendAtCommit(ctx, stored, e.ID, subscribers, committed)
	}
	err = q.exec(ctx, insertEvent, e.ID, e.Topic, e.Key, e.Version, e.Schema, e.Time.UnixMicro(), e.Trace, e.Cause,
		strings.Join(subscribers, ","), stored.Data, e.Timer)
	if err != nil {
		return fmt.Errorf("append event: %w", err)
	}
	deliveries := make([]model.Delivery, len(subscribers))
	for i, subscriber := range subscribers {
		deliveries[i] = model.Delivery{EventID: e.ID, Topic: e.Topic, Key: e.Key, Subscriber: subscriber, Event: stored}
		if err := s.deliveries.add(ctx, q, &deliveries[i]); err != nil {
			return err
		}
	}
	return storage.AfterCommit(ctx, func() { committed(deliveries) })
}

// AppendLast adds an event and its deliveries to the transaction in ctx, for a caller that needs e.ID only after the commit.
// Unlike Append, it assigns the id as late as possible.
//
// On PostgreSQL that is at the commit, when the transaction already holds its locks. Events with the same key therefore get their ids
// in commit order.
func (s *eventStore) AppendLast(ctx context.Context, e *model.Event, subscribers []string, committed func([]model.Delivery)) error {
	if !s.db.onPostgres {
		return s.Append(ctx, e, subscribers, committed)
	}
	if _, err := s.db.Within(ctx); err != nil {
		return err
	}
	stored := cloneEvent(e)
	stored.ID = ""
	return s.appendAtCommit(ctx, stored, lazyEventID{s.ids, stored}, subscribers, func(deliveries []model.Delivery) {
		e.ID = stored.ID
		committed(deliveries)
	})
}

// appendAtCommit inserts an event and its deliveries on PostgreSQL, in the same round trip as the commit. The deliveries then get
// their ids at the last moment, so even a long transaction rarely commits them out of order. id is the event's id: a string, or a
// lazyEventID if it is not assigned yet.
func (s *eventStore) appendAtCommit(ctx context.Context, e *model.Event, id any, subscribers []string, committed func([]model.Delivery)) error {
	var deliveries []model.Delivery
	err := moduledb.WithCommit(ctx, pgdriver.CommitStatement{
		SQL: s.db.commitSQL.insertEvent,
		Args: []any{id, e.Topic, e.Key, e.Version, e.Schema, e.Time.UnixMicro(), e.Trace, e.Cause, strings.Join(subscribers, ","), e.Data,
			model.ShardOf(e.Key), e.Timer},
		Row: func(scan func(into ...any) error) error {
			d := model.Delivery{EventID: e.ID, Topic: e.Topic, Key: e.Key, Event: e}
			err := scan(&d.ID, &d.Subscriber)
			deliveries = append(deliveries, d)
			return err
		},
		Proof: s.db.commitSQL.probeEvent, Proven: []any{id},
	})
	if err != nil {
		return err
	}
	return storage.AfterCommit(ctx, func() { committed(deliveries) })
}

// cloneEvent returns a deep copy of an event, so that the publisher may change the original. The copy's time is truncated to
// microseconds, as in the database.
func cloneEvent(e *model.Event) *model.Event {
	clone := *e
	clone.Time, clone.Data = fromUnixMicros(e.Time.UnixMicro()), bytes.Clone(e.Data)
	return &clone
}

var (
	selectOpen = logSQL.addForBothEngines(`SELECT id, event, subscriber, key, replay, attempts, due, reason, ` + topicOfDelivery + `
		FROM {deliveries} d WHERE id > $1 AND parked = 0 ORDER BY id LIMIT $2`)
	selectOpenOfTenant = logSQL.addForSQLite(`SELECT id, event, subscriber, key, replay, attempts, due, reason, ` + topicOfDelivery + `
		FROM {deliveries} d WHERE id > $1 AND id <= $2 AND subscriber = $3 AND parked = 0 AND ` + tenantOfKeySQLite + ` = $4 ORDER BY id LIMIT $5`)
	selectSkipTarget = logSQL.addForBothEngines(`SELECT coalesce((SELECT id - 1 FROM {deliveries} WHERE id > $2 AND subscriber = $1 AND parked = 0 ORDER BY id LIMIT 1),
		(SELECT max(id) FROM {deliveries}), 0)`)
	// On PostgreSQL, selectEvents uses a lateral join, because a plain join could scan all events to find a few.
	selectEvents = logSQL.addPerEngine(
		`SELECT id, topic, key, version, schema, time, trace, cause, data, timer
			FROM {events} WHERE id IN (SELECT value FROM json_each($1))`,
		`SELECT e.* FROM json_array_elements_text($1::json) AS value, LATERAL (
			SELECT id, topic, key, version, schema, time, trace, cause, data, timer FROM {events} WHERE id = value LIMIT 1) AS e`)
)

// Open lists the open deliveries, which are those that are waiting or being retried. It returns up to limit of them with ids above
// afterID, in ascending order and without their events.
func (s *eventStore) Open(ctx context.Context, afterID int64, limit int) ([]model.Delivery, error) {
	open, err := queryRowsReadOnly(ctx, s.db, selectOpen, scanDelivery, s.skipClosed(afterID), limit)
	return open, wrapError(err, "read open deliveries")
}

// OpenOfTenant is like Open, for one tenant's deliveries to one subscriber. It is for SQLite only.
func (s *eventStore) OpenOfTenant(ctx context.Context, r model.TenantRange) ([]model.Delivery, error) {
	open, err := queryRowsReadOnly(ctx, s.db, selectOpenOfTenant, scanDelivery, r.After, r.UpTo, r.Subscriber, r.Tenant, r.Limit)
	return open, wrapError(err, "read the open deliveries of a tenant")
}

// skipClosed returns afterID, or on SQLite a higher id if no delivery up to that is open.
func (s *eventStore) skipClosed(afterID int64) int64 {
	if s.db.onPostgres {
		return afterID
	}
	return max(afterID, s.counter.currentFloor().lastClosedID())
}

// Skip lets a relay jump over the deliveries of other subscribers. The subscriber has no pending delivery with an id in the range
// (afterID, upTo]. Skip is for SQLite only.
func (s *eventStore) Skip(ctx context.Context, subscriber string, afterID int64) (upTo int64, err error) {
	upTo, err = queryValueReadOnly[int64](ctx, s.db, selectSkipTarget, subscriber, s.skipClosed(afterID))
	if err != nil {
		return 0, fmt.Errorf("find the next delivery of %s: %w", subscriber, err)
	}
	return max(upTo, afterID), nil
}

// loadBatchSize limits the events that Load reads with one statement.
const loadBatchSize = 512

// Load reads the event of each delivery whose field Event is nil. The field stays nil if the log no longer has the event. Deliveries
// of the same event share one Event value.
func (s *eventStore) Load(ctx context.Context, deliveries []*model.Delivery) error {
	found := make(map[string]*model.Event, len(deliveries))
	ids := make([]string, 0, len(deliveries))
	for _, d := range deliveries {
		if _, known := found[d.EventID]; !known && d.Event == nil {
			found[d.EventID] = nil
			ids = append(ids, d.EventID)
		}
	}
	err := s.db.Read(ctx, func(ctx context.Context, q preparedStatements) error {
		for batch := range slices.Chunk(ids, loadBatchSize) {
			loaded, err := queryAll(ctx, q[selectEvents], scanEvent, jsonArray(batch))
			if err != nil {
				return err
			}
			for i := range loaded {
				found[loaded[i].ID] = &loaded[i]
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("load events: %w", err)
	}
	for _, d := range deliveries {
		if d.Event == nil {
			d.Event = found[d.EventID]
		}
	}
	return nil
}

// Backlog counts the unfinished deliveries of each subscriber, sorted by name.
func (s *eventStore) Backlog(ctx context.Context) ([]model.Backlog, error) {
	backlog, err := withReadStatements(ctx, s.db, s.counter.count)
	return backlog, wrapError(err, "count deliveries")
}

const tenantsWithBacklogSQL = `SELECT %s FROM {deliveries} WHERE parked = 0 AND replay = '' AND NOT %s GROUP BY 1 HAVING count(*) >= $1`

var selectTenantsWithBacklog = logSQL.addPerEngine(
	fmt.Sprintf(tenantsWithBacklogSQL, tenantOfKeySQLite, isOutlet), fmt.Sprintf(tenantsWithBacklogSQL, tenantOfKeyPostgres, isOutlet))

// TenantsWithBacklog returns the IDs of the tenants that have at least n open deliveries, not counting replays and outlets.
func (s *eventStore) TenantsWithBacklog(ctx context.Context, n int) ([]string, error) {
	tenants, err := queryRowsReadOnly(ctx, s.db, selectTenantsWithBacklog, func(r rowScanner, id *string) error { return r.Scan(id) }, n)
	return tenants, wrapError(err, "count the deliveries of each tenant")
}

var (
	deleteDeliveryRange = logSQL.addForSQLite(`DELETE FROM {deliveries} WHERE id BETWEEN ? AND ?`)
	updateFailedSQLite  = logSQL.addForSQLite(`UPDATE {deliveries} SET attempts = ?, due = ?, parked = ?, reason = ? WHERE id = ?`)
)

// PostgreSQL gets these statements together with the commit, so they are not prepared in advance.
const (
	// idInListAndEpoch is an SQL condition for the deliveries whose ids are in $1. It matches nothing if the database was restarted or
	// restored since the ids were read. To detect that, $2 is the value that the SQL expression currentEpoch had at that time. An
	// empty $2 skips this check.
	idInListAndEpoch = `$2 IN ('', (SELECT ` + currentEpoch + `))
		AND ctid = ANY (ARRAY(SELECT (SELECT ctid FROM {deliveries} WHERE ` + idEqualsValue + `) FROM json_array_elements_text($1::json) AS value))`
	deleteDeliveredPostgres = `DELETE FROM {deliveries} WHERE ` + idInListAndEpoch
	updateFailedPostgres    = `UPDATE {deliveries} SET attempts = $3, due = $4, parked = $5, reason = $6 WHERE ` + idInListAndEpoch
)

// SaveOutcomes saves the results of delivery attempts in one transaction. It skips deliveries that no longer exist. It also skips
// deliveries that were read before a restart, failover or restore of PostgreSQL, which may have reused their ids or lost their effects.
func (s *eventStore) SaveOutcomes(ctx context.Context, outcomes []model.Outcome) error {
	if len(outcomes) == 0 {
		return nil
	}
	if floor := s.counter.currentFloor(); slices.ContainsFunc(outcomes, func(o model.Outcome) bool { return floor.hasSummedUp(o.ID) }) {
		defer s.deliveries.changes.Add(1) // two nodes have sent the same delivery, and the other may have parked it
	}
	// Saving a failure frees no disk space, but the relay must be able to save its results on a full disk too, which write.MarkFreeing
	// allows. On PostgreSQL it also selects READ COMMITTED, which avoids serialization conflicts.
	return s.db.Write(write.MarkFreeing(ctx), func(ctx context.Context, q preparedStatements) error {
		done := make(map[string][]int64, 1) // the ids of finished deliveries, by epoch
		for i := range outcomes {
			switch o := &outcomes[i]; o.State {
			case model.Delivered:
				done[o.Epoch] = append(done[o.Epoch], o.ID)
			case model.Retrying, model.Parked:
				if err := s.saveFailure(ctx, q, o); err != nil {
					return fmt.Errorf("save the outcome of a failed delivery: %w", err)
				}
			default:
				return fmt.Errorf("save the outcome of delivery %d: unexpected state %q", o.ID, o.State)
			}
		}
		for epoch, ids := range done {
			if err := s.deleteDelivered(ctx, q, ids, epoch); err != nil {
				return fmt.Errorf("save the outcomes of finished deliveries: %w", err)
			}
		}
		return nil
	})
}

// saveFailure saves the result of a failed delivery attempt. The delivery is either scheduled for a retry, or parked as a dead letter.
func (s *eventStore) saveFailure(ctx context.Context, q preparedStatements, o *model.Outcome) error {
	attempts, due, parked := o.Attempts, toUnixMicrosOrZero(o.Due), boolToInt(o.State == model.Parked)
	if s.db.onPostgres {
		return moduledb.WithCommit(ctx, pgdriver.CommitStatement{SQL: s.db.commitSQL.updateFailed, Args: []any{jsonArray([]int64{o.ID}), o.Epoch, attempts, due, parked, o.Reason}})
	}
	return q.exec(ctx, updateFailedSQLite, attempts, due, parked, o.Reason, o.ID)
}

// deleteDelivered deletes finished deliveries, and sorts ids in place. It deletes nothing if PostgreSQL was restarted or restored
// since the ids were read. To detect that, epoch is the value that the SQL expression currentEpoch had at that time.
func (s *eventStore) deleteDelivered(ctx context.Context, q preparedStatements, ids []int64, epoch string) error {
	slices.Sort(ids)
	if s.db.onPostgres {
		return moduledb.WithCommit(ctx, pgdriver.CommitStatement{SQL: s.db.commitSQL.deleteDelivered, Args: []any{jsonArray(ids), epoch}})
	}
	// Delete each range of consecutive ids with one statement.
	for len(ids) > 0 {
		n := 1
		for n < len(ids) && ids[n]-ids[n-1] <= 1 {
			n++
		}
		if err := q.exec(ctx, deleteDeliveryRange, ids[0], ids[n-1]); err != nil {
			return err
		}
		ids = ids[n:]
	}
	return nil
}

// boolToInt returns 1 for true and 0 for false, for a boolean that is stored in an integer column.
func boolToInt(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// Forget deletes up to limit events that are older than cutoff and have no delivery left, and returns their number.
func (s *eventStore) Forget(ctx context.Context, cutoff time.Time, limit int) (int, error) {
	deleted, err := s.retention.deleteExpired(ctx, cutoff, limit)
	return deleted, wrapError(err, "remove expired events")
}
