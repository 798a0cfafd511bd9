package eventlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
	"holon/transport/status"
)

// chunk is how many deliveries or events are changed in one transaction: a write function holds up every other writer
// of the module, so what an operator asks for goes in pieces, a few milliseconds each.
const chunk = 500

// changeWait is how long a piece waits for its turn: longer than a handler may hold its transaction by default.
const changeWait = 45 * time.Second

var errBlocked = status.New(status.Unavailable, "storage_busy", "the module's database has taken no write for %s", changeWait).
	With(status.DetailHint, "if the node's log names an event handler that holds its transaction, restart the node with HOLON_DELIVERY_PARK=EVENT_ID and try again")

const (
	isListed = `id IN (SELECT CAST(value AS bigint) FROM json_each($1))`

	selectLastDelivery = `SELECT coalesce(max(id), 0) FROM deliveries`
	// $9 and $10 bound the ids, $11 is a state that is left out.
	selectTaken = `SELECT d.id FROM deliveries d WHERE d.id > $9 AND d.id <= $10 AND ` + takesDelivery + `
		AND ` + stateOf + ` <> $11 ORDER BY d.id LIMIT $12`
	// Both look at the state again: it may have changed since the ids were chosen.
	updateRevived = `UPDATE deliveries AS d SET attempts = 0, due = 0, parked = 0, reason = ''
		WHERE ` + isListed + ` AND ($2 = '' OR ` + stateOf + ` = $2) AND ` + stateOf + ` <> 'waiting'
		RETURNING id, event, subscriber, key, replay, attempts, due`
	insertDropped = `INSERT INTO dropped (event, subscriber) SELECT event, subscriber FROM deliveries AS d
		WHERE ` + isListed + ` AND ($2 = '' OR ` + stateOf + ` = $2) ON CONFLICT DO NOTHING`
	// selectOldest has its conditions in the form that poll.go explains.
	selectOldest = `SELECT d.id, d.event, coalesce((SELECT time FROM events WHERE id = d.event), 0) FROM deliveries d
		WHERE d.id > (SELECT CAST($2 AS bigint)) AND CASE WHEN d.subscriber = $1 THEN d.replay = '' OR d.parked <> 0 ELSE false END
		ORDER BY d.id LIMIT (SELECT CAST($3 AS bigint))`
	deleteDropped = `DELETE FROM deliveries AS d
		WHERE ` + isListed + ` AND ($2 = '' OR ` + stateOf + ` = $2) RETURNING id`
)

// Retry makes retrying and parked deliveries that the filter takes due at once, as if they had never been refused, and
// returns them without their events. On an error it returns those for which it was done before.
func (l *Log) Retry(ctx context.Context, f events.Filter) (revived []events.Delivery, err error) {
	err = l.change(ctx, f, events.Waiting, func(ctx context.Context, ids string) error {
		var some []events.Delivery
		err := l.queries.Write(ctx, func(ctx context.Context, q *statements) (err error) {
			some, err = all(ctx, q.updateRevived, scanDelivery, ids, string(f.State))
			return errors.Join(err, l.tellChange(ctx, q))
		})
		if err == nil {
			slices.SortFunc(some, func(a, b events.Delivery) int { return cmp.Compare(a.ID, b.ID) })
			revived = append(revived, some...)
		}
		return err
	})
	if err == nil && len(revived) == 0 && l.shared { // the node that delivers must end its pause all the same
		err = l.queries.Write(ctx, l.tellChange)
	}
	if err != nil {
		return revived, fmt.Errorf("retry deliveries: %w", err)
	}
	return revived, nil
}

// Drop removes waiting, retrying and parked deliveries that the filter takes, for good, and returns their ids. On an
// error it returns those that were removed before.
func (l *Log) Drop(ctx context.Context, f events.Filter) (dropped []int64, err error) {
	err = l.change(ctx, f, "", func(ctx context.Context, ids string) error {
		var some []int64
		err := l.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q *statements) (err error) {
			if some, err = drop(ctx, q, ids, f.State); err != nil {
				return err
			}
			return l.tellChange(ctx, q)
		})
		if err == nil {
			dropped = append(dropped, some...)
		}
		return err
	})
	if err != nil {
		return dropped, fmt.Errorf("drop deliveries: %w", err)
	}
	return dropped, nil
}

// drop removes the listed deliveries that are in a state, or in any for "". It notes that they were not delivered, and returns their ids, sorted.
func drop(ctx context.Context, q *statements, ids string, state events.State) ([]int64, error) {
	if _, err := q.insertDropped.ExecContext(ctx, ids, string(state)); err != nil {
		return nil, err
	}
	dropped, err := all(ctx, q.deleteDropped, scanOne[int64], ids, string(state))
	slices.Sort(dropped)
	return dropped, err
}

// DropOldest drops and returns a subscriber's first deliveries with ids above after, also parked ones, but no open replays. Of their events they
// have only the id, and the time if the log still has it. Unlike Drop, it makes no other node read the log again.
func (l *Log) DropOldest(ctx context.Context, subscriber string, after int64, limit int) (oldest []events.Delivery, err error) {
	scan := func(r row) (d events.Delivery, err error) {
		var at int64
		err = r.Scan(&d.ID, &d.EventID, &at)
		d.Subscriber, d.Event = subscriber, &events.Event{ID: d.EventID, Time: orZero(at)}
		return d, err
	}
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) error {
		oldest, err = all(ctx, q.selectOldest, scan, subscriber, after, limit)
		return err
	})
	var ids, dropped []int64
	for _, d := range oldest {
		ids = append(ids, d.ID)
	}
	if err == nil && len(ids) > 0 {
		// ctx does not end the write: the caller must learn what was dropped.
		err = l.queries.Write(storage.Freeing(context.WithoutCancel(ctx)), func(ctx context.Context, q *statements) (err error) {
			dropped, err = drop(ctx, q, list(ids), "")
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("drop the oldest deliveries of %s: %w", subscriber, err)
	}
	return slices.DeleteFunc(oldest, func(d events.Delivery) bool { return !slices.Contains(dropped, d.ID) }), nil
}

// change calls fn with lists of deliveries that f takes, but for those in the state except. It goes no further than
// the last delivery there is when it begins, so that it comes to an end however fast new ones arrive.
func (l *Log) change(ctx context.Context, f events.Filter, except events.State, fn func(ctx context.Context, ids string) error) error {
	f.Before = ""
	var after, last int64
	for {
		var ids []int64
		err := l.queries.Read(ctx, func(ctx context.Context, q *statements) (err error) {
			if after == 0 {
				if err := q.selectLastDelivery.QueryRowContext(ctx).Scan(&last); err != nil {
					return err
				}
			}
			ids, err = all(ctx, q.selectTaken, scanOne[int64], filterArgs(f, after, last, string(except), chunk)...)
			return err
		})
		if err != nil || len(ids) == 0 {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, changeWait)
		err = fn(limited, list(ids))
		cancel()
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return errBlocked
		}
		if err != nil {
			return err
		}
		after = ids[len(ids)-1]
	}
}
