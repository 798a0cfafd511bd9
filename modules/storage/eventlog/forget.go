package eventlog

import (
	"context"
	"fmt"
	"time"

	"holon/modules/storage"
)

// What is to go is chosen on a reader, so that the writer has only to remove it.
const (
	selectOldEvents = `SELECT id FROM events WHERE id < $1 AND id NOT IN (SELECT event FROM deliveries WHERE event < $1)
		ORDER BY id LIMIT $2`
	deleteEvents    = `DELETE FROM events WHERE id IN (SELECT value FROM json_each($1))`
	deleteDroppedOf = `DELETE FROM dropped WHERE event IN (SELECT value FROM json_each($1))`
	updateForgotten = `INSERT INTO forgotten (one, last) VALUES (1, $1)
		ON CONFLICT (one) DO UPDATE SET last = excluded.last WHERE forgotten.last < excluded.last`

	// A receipt is younger than its event, so the old ones are among the old events'.
	selectOldReceipts = `SELECT event, subscriber, replay FROM inbox WHERE event < $1 AND handled_at < $2
		ORDER BY event, subscriber, replay LIMIT $3`
	deleteReceipts = `DELETE FROM inbox WHERE (event, subscriber, replay) IN
		(SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_each($1))`
)

// Forget removes up to limit events that were announced before before and have no delivery left; it returns how many.
func (l *Log) Forget(ctx context.Context, before time.Time, limit int) (int, error) {
	l.keeping.Lock() // or a replay might make a delivery of an event that is chosen already
	defer l.keeping.Unlock()
	var ids []string
	err := l.queries.Read(ctx, func(ctx context.Context, q *statements) error {
		upTo, err := l.oldUpTo(ctx, q, before, limit)
		if err != nil {
			return err
		}
		ids, err = all(ctx, q.selectOldEvents, scanOne[string], upTo, limit)
		return err
	})
	if err == nil && len(ids) > 0 {
		err = l.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q *statements) error {
			if _, err := q.deleteEvents.ExecContext(ctx, list(ids)); err != nil {
				return err
			}
			if _, err := q.deleteDroppedOf.ExecContext(ctx, list(ids)); err != nil {
				return err
			}
			_, err := q.updateForgotten.ExecContext(ctx, ids[len(ids)-1])
			return err
		})
	}
	if err != nil {
		return 0, fmt.Errorf("forget events: %w", err)
	}
	return len(ids), nil
}

// ForgetReceipts removes up to limit receipts that are older than before, and returns how many. One that was written while the
// clock was ahead stays for as much longer.
func (l *Log) ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error) {
	var keys [][3]string
	err := l.queries.Read(ctx, func(ctx context.Context, q *statements) (err error) {
		keys, err = all(ctx, q.selectOldReceipts, scanReceipt, bound(before), before.UnixMicro(), limit)
		if err != nil || len(keys) == limit {
			return err
		}
		ahead, err := l.oldReceiptsAhead(ctx, q, before, limit-len(keys))
		keys = append(keys, ahead...)
		return err
	})
	if err == nil && len(keys) > 0 {
		err = l.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q *statements) error {
			_, err := q.deleteReceipts.ExecContext(ctx, list(keys))
			return err
		})
	}
	if err != nil {
		return 0, fmt.Errorf("forget receipts: %w", err)
	}
	return len(keys), nil
}

func scanReceipt(r row) (key [3]string, err error) {
	err = r.Scan(&key[0], &key[1], &key[2])
	return key, err
}
