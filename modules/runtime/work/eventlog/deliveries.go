package eventlog

import (
	"context"
	"sync"
	"sync/atomic"

	"holon/modules/storage"
	"holon/transport/runtime/delivery/model"
)

// deliveryWriter adds single rows to the table of deliveries, and assigns their ids.
type deliveryWriter struct {
	db *database
	// lastID is the highest id of a delivery on SQLite. It needs no lock, because it is used only while the database opens and inside
	// write transactions, which run one at a time. PostgreSQL uses the sequence delivery_ids instead.
	lastID int64
	// changes counts the transactions of this process that have changed parked deliveries, or the order of open ones.
	changes atomic.Int64
	// retentionMu keeps an expired event from being deleted while a new delivery is added for it. The deleting code and the adding
	// code both hold it from selecting the events until the end of their write. It must be locked before a write transaction begins,
	// never inside one.
	retentionMu sync.Mutex
}

var (
	insertDelivery = logSQL.addPerEngine(
		`INSERT INTO {deliveries} (id, event, subscriber, key, replay, attempts, due, parked, reason)
			VALUES (?, ?, ?, ?, ?, 0, 0, 0, '')`,
		`INSERT INTO {deliveries} (id, event, subscriber, key, replay, shard, attempts, due, parked, reason)
			VALUES ($1, $2, $3, $4, $5, $6, 0, 0, 0, '')`)
	selectNextDelivery  = logSQL.addForPostgres(`SELECT nextval('{delivery_ids}')`)
	incrementChanges    = logSQL.addForPostgres(`UPDATE {desk_changes} SET n = n + 1`)
	updateDeliveryID    = logSQL.addForBothEngines(`UPDATE {deliveries} SET id = ? WHERE id = ?`)
	deleteReplayedDrops = logSQL.addPerEngine(
		`DELETE FROM {dropped} WHERE event IN (SELECT value FROM json_each($1)) AND subscriber = $2 AND `+isOutlet,
		`DELETE FROM {dropped} WHERE event IN (SELECT value FROM json_array_elements_text($1::json) AS value) AND subscriber = $2 AND `+isOutlet)
)

// add assigns an id to a new delivery, and inserts it. It must be called inside a write transaction.
func (w *deliveryWriter) add(ctx context.Context, q preparedStatements, d *model.Delivery) (err error) {
	if d.ID, err = w.nextID(ctx, q); err != nil {
		return err
	}
	args := []any{d.ID, d.EventID, d.Subscriber, d.Key, d.Replay}
	if w.db.onPostgres {
		args = append(args, model.ShardOf(d.Key))
	}
	return wrapError(q.exec(ctx, insertDelivery, args...), "append delivery")
}

// addRedeliveries schedules past events to be delivered to a subscriber again, in one transaction. replayID labels the new deliveries. If
// the subscriber forwards to a broker or webhook, these events are no longer listed as dropped for it.
//
// The caller must set the EventID and Key of each delivery, and must hold retentionMu.
func (w *deliveryWriter) addRedeliveries(ctx context.Context, subscriber, replayID string, deliveries []model.Delivery, committed func([]model.Delivery)) error {
	return w.db.Write(ctx, func(ctx context.Context, q preparedStatements) error {
		ids := make([]string, len(deliveries))
		for i := range deliveries {
			d := &deliveries[i]
			d.Subscriber, d.Replay, ids[i] = subscriber, replayID, d.EventID
			if err := w.add(ctx, q, d); err != nil {
				return err
			}
		}
		if err := q.exec(ctx, deleteReplayedDrops, jsonArray(ids), subscriber); err != nil {
			return err
		}
		return storage.AfterCommit(ctx, func() { committed(deliveries) })
	})
}

// nextID returns the id for a new delivery. It must be called inside a write transaction.
func (w *deliveryWriter) nextID(ctx context.Context, q preparedStatements) (int64, error) {
	if !w.db.onPostgres {
		w.lastID++
		return w.lastID, nil
	}
	var id int64 // escapes to the heap, so it is declared after SQLite's path has returned
	err := q[selectNextDelivery].QueryRowContext(ctx).Scan(&id)
	return id, err
}

// moveToEndOfQueue gives an existing delivery a new id, which is higher than all others.
func (w *deliveryWriter) moveToEndOfQueue(ctx context.Context, q preparedStatements, id int64) error {
	next, err := w.nextID(ctx, q)
	if err == nil {
		err = q.exec(ctx, updateDeliveryID, next, id)
	}
	return err
}

// incrementChangeCounter increments a change counter, which makes the relays of all nodes reload their deliveries, and voids
// each queueFloor. It must be called in the transaction that has changed the deliveries.
func (w *deliveryWriter) incrementChangeCounter(ctx context.Context, q preparedStatements) error {
	if w.db.onPostgres {
		if err := q.exec(ctx, incrementChanges); err != nil {
			return err
		}
	}
	return storage.AfterCommit(ctx, func() { w.changes.Add(1) })
}
