package eventlog

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/write"
	"holon/modules/storage"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
)

var (
	// insertInletReceipts records the ids of messages from a broker or webhook, so that duplicates are recognized. It inserts one id
	// on SQLite, and a whole batch on PostgreSQL. It sorts the batch, so that two nodes with overlapping batches take their locks in
	// the same order and cannot deadlock.
	insertInletReceipts = inletSQL.addPerEngine(
		`INSERT INTO {holon_inlet_receipts} (inlet, source, id, stored_at) VALUES (?, ?, ?, ?) ON CONFLICT DO NOTHING`,
		`INSERT INTO {holon_inlet_receipts} (inlet, source, id, stored_at)
			SELECT inlet, source, id, $4::bigint FROM unnest($1::text[], $2::text[], $3::text[]) AS r (inlet, source, id)
			ORDER BY inlet COLLATE "C", source COLLATE "C", id COLLATE "C" ON CONFLICT DO NOTHING RETURNING inlet, source, id`)
	deleteInletReceipts = inletSQL.addForBothEngines(deleteInletReceiptsSQL(`true`))
	// deleteReceiptsOfInlets takes the names of the inlets as $4. Its condition is no equality, so that the index of times is used.
	deleteReceiptsOfInlets = inletSQL.addPerEngine(
		deleteInletReceiptsSQL(`instr($4, ',' || inlet || ',')`), deleteInletReceiptsSQL(`0 < strpos($4, ',' || inlet || ',')`))
)

// deleteInletReceiptsSQL returns a statement that deletes the oldest $2 receipts that meet a condition, and have times from $3 to below $1.
func deleteInletReceiptsSQL(condition string) string {
	return `DELETE FROM {holon_inlet_receipts} WHERE (inlet, source, id) IN (SELECT inlet, source, id FROM {holon_inlet_receipts}
		WHERE stored_at >= $3 AND stored_at < $1 AND ` + condition + ` ORDER BY stored_at LIMIT $2) RETURNING stored_at`
}

// insertArrivalEvents inserts a batch of events and their deliveries in one statement. PostgreSQL calls nextval after it has sorted
// the rows, so the delivery ids follow the order of the batch.
const insertArrivalEvents = `WITH batch AS (
		SELECT * FROM unnest($1::text[], $2::text[], $3::text[], $4::bigint[], $5::bigint[], $6::bigint[], $7::text[], $8::text[], $9::text[],
			$10::bytea[], $11::bigint[], $12::text[], $13::text[])
		WITH ORDINALITY AS b (id, topic, key, version, schema, time, trace, cause, subscribers, data, shard, reason, timer, place)
	), event AS (
		INSERT INTO {events} (id, topic, key, version, schema, time, trace, cause, subscribers, data, timer)
		SELECT id, topic, key, version, schema, time, trace, cause, subscribers, coalesce(data, ''::bytea), timer FROM batch)
	INSERT INTO {deliveries} (id, event, subscriber, key, shard, replay, attempts, due, parked, reason)
	SELECT nextval('{delivery_ids}'), id, name, key, shard, '', 0, 0, (reason <> '')::int, reason
	FROM batch, unnest(string_to_array(subscribers, ',')) AS name ORDER BY place`

// Arrivals stores the messages that a module receives from brokers and webhooks, as events in the module's [Log]. To detect
// duplicates, it also records the id of each message that has an id. Module authors do not need this type.
type Arrivals struct {
	db         *database
	ids        *eventIDGenerator
	deliveries *deliveryWriter
	events     *eventStore
	queries    *moduledb.Queries[preparedStatements]
	// cleanedUpTo is the latest time in the last batch that ForgetReceipts has deleted, if that batch was full, and otherwise 0. The next
	// batch begins there, because PostgreSQL keeps the deleted rows while any older transaction is open.
	// inletsCleanedUpTo is the same for ForgetReceiptsOf.
	cleanedUpTo, inletsCleanedUpTo *atomic.Int64
}

// NewArrivals returns the store for the messages that a module receives from brokers and webhooks. It adds a table for their ids to
// db, and must be called before db is opened. The table has its own migrations, so that a release without this feature can ignore it.
func NewArrivals(db *moduledb.DB, log *Log) *Arrivals {
	attachMigrations(db, inletTables.Migrations, "arrivals")
	queries := moduledb.BindReadCommitted(db, func(ctx context.Context, db sqlconn.DBTX) (preparedStatements, error) {
		return inletSQL.prepareAll(ctx, db, log.db)
	})
	return &Arrivals{
		db: log.db, ids: log.ids, deliveries: log.deliveries, events: log.events, queries: queries,
		cleanedUpTo: new(atomic.Int64), inletsCleanedUpTo: new(atomic.Int64),
	}
}

// Receive stores a batch of incoming messages as events, and skips duplicates. It sets the field New of each message that is not a
// duplicate. It uses one transaction, which takes two round trips on PostgreSQL. Receive implements [delivery.ArrivalLog].
func (s *Arrivals) Receive(ctx context.Context, batch []*delivery.Arrival, committed func(*delivery.Arrival, []model.Delivery)) error {
	addReceipts := s.addReceiptsSQLite
	if s.db.onPostgres {
		addReceipts = s.addReceiptsPostgres
	}
	return s.queries.Write(ctx, func(ctx context.Context, q preparedStatements) error {
		batch := s.withoutClosedTenants(batch)
		if err := addReceipts(ctx, q, batch); err != nil {
			return fmt.Errorf("write the receipts of an inlet: %w", err)
		}
		newArrivals := slices.DeleteFunc(slices.Clone(batch), func(a *delivery.Arrival) bool { return !a.New })
		if len(newArrivals) == 0 {
			return nil
		}
		if s.db.onPostgres {
			return appendBatchAtCommit(ctx, s.db, s.ids, newArrivals, committed)
		}
		return s.appendEventsSQLite(ctx, newArrivals, committed)
	})
}

// withoutClosedTenants returns the messages to store, and marks the others as dropped.
func (s *Arrivals) withoutClosedTenants(batch []*delivery.Arrival) []*delivery.Arrival {
	if s.db.closed.IsEmpty() {
		return batch
	}
	return slices.DeleteFunc(slices.Clone(batch), func(a *delivery.Arrival) bool {
		a.New = false
		a.IsDropped = s.db.closed.OwnsKey(a.Event.Key)
		return a.IsDropped
	})
}

// addReceiptsSQLite records the id of each incoming message, and sets the message's field New if the id was not recorded before. A
// message without an id is always new.
func (s *Arrivals) addReceiptsSQLite(ctx context.Context, q preparedStatements, batch []*delivery.Arrival) error {
	now := s.db.now().UnixMicro()
	for _, a := range batch {
		if a.New = a.ID == ""; a.New {
			continue
		}
		n, err := q.execRowsAffected(ctx, insertInletReceipts, a.Inlet, a.Source, a.ID, now)
		if a.New = n > 0; err != nil {
			return err
		}
	}
	return nil
}

// addReceiptsPostgres records the ids of a batch of incoming messages with one statement. It sets the field New of each message that
// is not a duplicate. A message without an id is always new.
func (s *Arrivals) addReceiptsPostgres(ctx context.Context, q preparedStatements, batch []*delivery.Arrival) error {
	var inlets, sources, ids []string
	first := make(map[[3]string]*delivery.Arrival, len(batch)) // a batch may contain a message twice
	for _, a := range batch {
		receipt := [3]string{a.Inlet, a.Source, a.ID}
		if a.New = a.ID == ""; !a.New && first[receipt] == nil {
			first[receipt], inlets, sources, ids = a, append(inlets, a.Inlet), append(sources, a.Source), append(ids, a.ID)
		}
	}
	added, err := queryAll(ctx, q[insertInletReceipts], scanReceiptKey, inlets, sources, ids, s.db.now().UnixMicro())
	for _, receipt := range added {
		first[receipt].New = true
	}
	return err
}

// appendEventsSQLite appends an event for each incoming message, and passes its deliveries to the callback committed after the commit.
// If the message's field Reason is set, the message cannot be handled. Its deliveries are then stored as dead letters, and are not
// passed to the callback.
func (s *Arrivals) appendEventsSQLite(ctx context.Context, batch []*delivery.Arrival, committed func(*delivery.Arrival, []model.Delivery)) error {
	q, err := s.db.Within(ctx)
	if err != nil {
		return err
	}
	for _, a := range batch {
		previousID := s.deliveries.lastID
		err := s.events.Append(ctx, &a.Event, a.Subscribers, func(deliveries []model.Delivery) {
			if a.Reason != "" {
				deliveries = nil
			}
			committed(a, deliveries)
		})
		for id := previousID + 1; err == nil && a.Reason != "" && id <= s.deliveries.lastID; id++ {
			err = s.events.saveFailure(ctx, q, &model.Outcome{ID: id, State: model.Parked, Reason: a.Reason})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// appendBatchAtCommit appends a batch of events on PostgreSQL, with one statement that is sent together with the commit. It works
// like appendEventsSQLite, except that the callback committed gets deliveries without ids.
func appendBatchAtCommit(ctx context.Context, db *database, ids *eventIDGenerator, batch []*delivery.Arrival, committed func(*delivery.Arrival, []model.Delivery)) error {
	for _, a := range batch {
		a.Event.ID = ids.next()
	}
	type arrival = *delivery.Arrival
	err := moduledb.WithCommit(ctx, pgdriver.CommitStatement{SQL: db.commitSQL.insertArrivals, Proof: db.commitSQL.probeEvent, Proven: []any{batch[0].Event.ID}, Args: []any{
		mapSlice(batch, func(a arrival) string { return a.Event.ID }),
		mapSlice(batch, func(a arrival) string { return a.Event.Topic }),
		mapSlice(batch, func(a arrival) string { return a.Event.Key }),
		mapSlice(batch, func(a arrival) int64 { return a.Event.Version }),
		mapSlice(batch, func(a arrival) int64 { return int64(a.Event.Schema) }),
		mapSlice(batch, func(a arrival) int64 { return a.Event.Time.UnixMicro() }),
		mapSlice(batch, func(a arrival) string { return a.Event.Trace }),
		mapSlice(batch, func(a arrival) string { return a.Event.Cause }),
		mapSlice(batch, func(a arrival) string { return strings.Join(a.Subscribers, ",") }),
		mapSlice(batch, func(a arrival) []byte { return a.Event.Data }),
		mapSlice(batch, func(a arrival) int64 { return model.ShardOf(a.Event.Key) }),
		mapSlice(batch, func(a arrival) string { return a.Reason }),
		mapSlice(batch, func(a arrival) string { return a.Event.Timer }),
	}})
	if err != nil {
		return err
	}
	return storage.AfterCommit(ctx, func() {
		for _, a := range batch {
			var deliveries []model.Delivery
			for i := 0; a.Reason == "" && i < len(a.Subscribers); i++ {
				deliveries = append(deliveries, model.Delivery{EventID: a.Event.ID, Topic: a.Event.Topic, Key: a.Event.Key, Subscriber: a.Subscribers[i]})
			}
			committed(a, deliveries)
		}
	})
}

// ForgetReceipts deletes up to limit recorded message ids that are older than cutoff, and returns their number. A duplicate of such a
// message is no longer recognized.
func (s *Arrivals) ForgetReceipts(ctx context.Context, cutoff time.Time, limit int) (int, error) {
	return s.forget(ctx, deleteInletReceipts, s.cleanedUpTo, cutoff, limit)
}

// ForgetReceiptsOf is like [Arrivals.ForgetReceipts], for the messages of some inlets.
func (s *Arrivals) ForgetReceiptsOf(ctx context.Context, inlets []string, cutoff time.Time, limit int) (int, error) {
	n, err := s.forget(ctx, deleteReceiptsOfInlets, s.inletsCleanedUpTo, cutoff, limit, joinAndEncloseInCommas(inlets...))
	if err == nil && n < limit { // the older receipts are those of other inlets, which the next call need not read again
		s.inletsCleanedUpTo.Store(cutoff.UnixMicro())
	}
	return n, err
}

// forget runs a statement of deleteInletReceiptsSQL. conditionArgs are the parameters from $4 on.
func (s *Arrivals) forget(ctx context.Context, deletion *perEngineSQL, cleanedUpTo *atomic.Int64, cutoff time.Time, limit int,
	conditionArgs ...any,
) (int, error) {
	var times []int64
	args := append([]any{cutoff.UnixMicro(), limit, cleanedUpTo.Swap(0)}, conditionArgs...)
	err := s.queries.Write(write.MarkFreeing(ctx), func(ctx context.Context, q preparedStatements) (err error) {
		times, err = queryAll(ctx, q[deletion], scanValue[int64], args...)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("remove expired receipts of inlets: %w", err)
	}
	if len(times) > 0 && len(times) == limit {
		cleanedUpTo.Store(slices.Max(times))
	}
	return len(times), nil
}

var _ delivery.ArrivalLog = (*Arrivals)(nil)
