package eventlog

import (
	"context"
	"fmt"
	"slices"

	"holon/modules/storage/internal/writeflag"
	"holon/transport/contract"
	"holon/transport/events"
)

const (
	insertReceipt = `INSERT INTO inbox (event, subscriber, replay, handled_at, key) VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`
	// insertReceipts is for a server, where each statement whose result is needed costs a round trip.
	insertReceipts = `INSERT INTO inbox (event, subscriber, replay, key, handled_at)
		SELECT *, $5::bigint FROM unnest($1::text[], $2::text[], $3::text[], $4::text[]) ON CONFLICT DO NOTHING RETURNING event, subscriber, replay`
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
	err = l.queries.Write(writeflag.Interruptible.Set(ctx), func(ctx context.Context, q *statements) error {
		e := &events.Effect{Receipt: r}
		err := l.receive(ctx, q, []*events.Effect{e})
		if ran = e.Ran; !ran || err != nil {
			return err
		}
		return fn(ctx)
	})
	return ran, err
}

// OnceEach runs the effects one after the other in one transaction, each unless its receipt is there already. The
// first error undoes all of them and is returned as it is.
func (l *Log) OnceEach(ctx context.Context, effects []*events.Effect) error {
	return l.queries.Write(writeflag.Interruptible.Set(ctx), func(ctx context.Context, q *statements) error {
		if err := l.receive(ctx, q, effects); err != nil {
			return err
		}
		tx := contract.TransactionOf(ctx)
		for _, e := range effects {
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

// receive adds the receipts of effects, and sets Ran where one is new, and that of its timer too. The caller is inside a write function.
func (l *Log) receive(ctx context.Context, q *statements, effects []*events.Effect) error {
	add := l.addReceipts
	if l.shared {
		add = l.addSharedReceipts
	}
	if err := add(ctx, q, effects); err != nil {
		return fmt.Errorf("add to the inbox: %w", err)
	}
	var timed, timers []*events.Effect
	for _, e := range effects {
		if e.Ran && e.Timer != "" {
			timed = append(timed, e)
			timers = append(timers, &events.Effect{Receipt: events.Receipt{Subscriber: e.Subscriber, Event: e.Timer, Replay: ofTimer + e.Replay}})
		}
	}
	if len(timers) == 0 {
		return nil
	}
	err := l.receive(ctx, q, timers)
	for i, e := range timed {
		e.Ran = timers[i].Ran
	}
	return err
}

func (l *Log) addReceipts(ctx context.Context, q *statements, effects []*events.Effect) error {
	for _, e := range effects {
		e.Ran = false
		result, err := q.insertReceipt.ExecContext(ctx, e.Event, e.Subscriber, e.Replay, l.now().UnixMicro(), e.Key)
		if err != nil {
			return err
		}
		n, err := result.RowsAffected()
		if e.Ran = n > 0; err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) addSharedReceipts(ctx context.Context, q *statements, effects []*events.Effect) error {
	var ids, subscribers, replays, keys []string
	first := make(map[events.Receipt]*events.Effect, len(effects)) // an event may come twice in a batch
	for _, e := range slices.Backward(effects) {
		e.Ran, first[events.Receipt{Subscriber: e.Subscriber, Event: e.Event, Replay: e.Replay}] = false, e
	}
	for _, e := range effects {
		ids, subscribers, replays, keys = append(ids, e.Event), append(subscribers, e.Subscriber), append(replays, e.Replay), append(keys, e.Key)
	}
	added, err := all(ctx, q.insertReceipts, func(rows row) (r events.Receipt, err error) {
		err = rows.Scan(&r.Event, &r.Subscriber, &r.Replay)
		return r, err
	}, ids, subscribers, replays, keys, l.now().UnixMicro())
	for _, r := range added {
		first[r].Ran = true
	}
	return err
}
