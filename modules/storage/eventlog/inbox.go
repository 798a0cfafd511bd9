package eventlog

import (
	"context"
	"fmt"

	"holon/transport/contract"
	"holon/transport/events"
)

const (
	insertReceipt = `INSERT INTO inbox (event, subscriber, replay, handled_at, key) VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`
	selectReceipt = `SELECT EXISTS (SELECT 1 FROM inbox WHERE event IN (?, ?) AND subscriber = ? AND replay IN (?, ?))`
	// ofTimer begins the replay id in the receipt of a timer, which tells it from those of events.
	ofTimer = "timer"
)

// Has reports whether a receipt is there, or that of its timer.
func (l *Log) Has(ctx context.Context, r events.Receipt) (has bool, err error) {
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) error {
		return q.selectReceipt.QueryRowContext(ctx, r.Event, r.Timer, r.Subscriber, r.Replay, ofTimer+r.Replay).Scan(&has)
	})
	if err != nil {
		return false, fmt.Errorf("look into the inbox: %w", err)
	}
	return has, nil
}

// Once runs fn in one transaction with the receipt, unless the receipt is there already. It reports whether fn ran.
// What fn wrote stays when fn and Once return nil, and never otherwise. fn's errors are returned as they are; the
// others are those of storage's Write.
func (l *Log) Once(ctx context.Context, r events.Receipt, fn func(context.Context) error) (ran bool, err error) {
	err = l.queries.Write(ctx, func(ctx context.Context, q *statements) error {
		ran, err = l.once(ctx, q, r)
		if !ran || err != nil {
			return err
		}
		return fn(ctx)
	})
	return ran, err
}

// OnceEach runs the effects one after the other in one transaction, each unless its receipt is there already. The
// first error undoes all of them and is returned as it is.
func (l *Log) OnceEach(ctx context.Context, effects []*events.Effect) error {
	return l.queries.Write(ctx, func(ctx context.Context, q *statements) (err error) {
		tx := contract.TransactionOf(ctx)
		for _, e := range effects {
			if e.Ran, err = l.once(ctx, q, e.Receipt); err != nil {
				return err
			}
			if !e.Ran {
				continue
			}
			if err := e.Run(contract.WithinTransaction(context.WithoutCancel(e.Context), tx)); err != nil {
				return err
			}
		}
		return nil
	})
}

// once reports whether the receipt is new, and that of its timer too. The caller is inside a write function.
func (l *Log) once(ctx context.Context, q *statements, r events.Receipt) (bool, error) {
	result, err := q.insertReceipt.ExecContext(ctx, r.Event, r.Subscriber, r.Replay, l.now().UnixMicro(), r.Key)
	if err != nil {
		return false, fmt.Errorf("add to the inbox: %w", err)
	}
	n, err := result.RowsAffected()
	if n == 0 || err != nil || r.Timer == "" {
		return n > 0, err
	}
	return l.once(ctx, q, events.Receipt{Subscriber: r.Subscriber, Event: r.Timer, Replay: ofTimer + r.Replay})
}
