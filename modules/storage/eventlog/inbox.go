package eventlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holon/modules/storage"
	"holon/modules/storage/internal/parts"
	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/txchain"
	"holon/modules/storage/internal/writeflag"
	"holon/transport/contract"
	"holon/transport/events"
)

// inbox records each event that the module has handled, so that a repeated delivery has no second effect. Such a record is called a
// receipt.
type inbox struct{ db *database }

var (
	insertReceipt = logSQL.addForSQLite(`INSERT INTO inbox (event, subscriber, replay, handled_at, key) VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`)
	// insertReceipts inserts a whole batch, because on PostgreSQL each statement whose result is needed costs a round trip.
	insertReceipts = logSQL.addForPostgres(`INSERT INTO inbox (event, subscriber, replay, key, handled_at)
		SELECT *, $5::bigint FROM unnest($1::text[], $2::text[], $3::text[], $4::text[]) ON CONFLICT DO NOTHING RETURNING event, subscriber, replay`)
	selectReceipt = logSQL.addForBothEngines(`SELECT EXISTS (SELECT 1 FROM inbox WHERE event IN (?, ?) AND subscriber = ? AND replay IN (?, ?))`)
)

// PostgreSQL gets these statements together with a commit. They return a row if the event is new, and its timer too.
const (
	insertReceiptPostgres = `INSERT INTO inbox (event, subscriber, replay, handled_at, key) VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING RETURNING true`
	insertTimerReceipts   = `WITH added AS (` + insertReceiptPostgres + `)
		INSERT INTO inbox (event, subscriber, replay, handled_at, key) SELECT $6, $2, $7, $4, '' FROM added ON CONFLICT DO NOTHING RETURNING true`
)

// timerReplayPrefix distinguishes the inbox rows for fired timers from the rows for events. In a timer's row, the column "replay"
// begins with this prefix.
const timerReplayPrefix = "timer"

// Has reports whether the subscriber has already handled an event. A timer may publish its event more than once, so any handled event
// of the same timer counts too.
func (in *inbox) Has(ctx context.Context, r events.Receipt) (bool, error) {
	has, err := queryValueReadOnly[bool](ctx, in.db, selectReceipt, r.Event, r.Timer, r.Subscriber, r.Replay, timerReplayPrefix+r.Replay)
	return has, wrapError(err, "check the inbox for a receipt")
}

// Once runs the handler fn unless the event has been handled before, and reports whether fn ran.
//
// One transaction holds the writes of fn and the record that the event was handled. An error from fn rolls both back, and is returned
// unchanged. All other errors come from storage.Queries.Write.
func (in *inbox) Once(ctx context.Context, r events.Receipt, fn func(context.Context) error) (ran bool, err error) {
	err = in.db.Write(writeflag.Interruptible.Set(ctx), func(ctx context.Context, q preparedStatements) error {
		e := &events.Effect{Receipt: r}
		err := in.addReceipts(ctx, q, []*events.Effect{e})
		if ran = e.Ran; !ran || err != nil {
			return err
		}
		return fn(ctx)
	})
	return ran, err
}

// OnceInTurn runs handlers one after another on PostgreSQL, each in its own transaction. A receipt travels with the COMMIT before it, so it
// needs no round trip, and yet a duplicate's handler never begins. The consumer's interface ChainingInbox describes the parameters.
func (in *inbox) OnceInTurn(current *events.Effect, takeNext func() *events.Effect, advance func()) error {
	var chain txchain.Chain
	defer chain.Close()
	for {
		var next *events.Effect
		ctx := chain.Attach(writeflag.Priority.Set(writeflag.Interruptible.Set(current.Context)))
		err := in.db.Write(ctx, func(ctx context.Context, q preparedStatements) (err error) {
			chain.Next = nil
			if !chain.HasBegun {
				err = in.addReceipts(ctx, q, []*events.Effect{current})
			}
			if err == nil && current.Ran {
				err = current.Run(contract.WithinTransaction(context.WithoutCancel(current.Context), contract.TransactionOf(ctx)))
			}
			if err == nil && next == nil {
				next = takeNext()
			}
			if next != nil {
				chain.Next = in.receiptStatement(next)
			}
			return err
		})
		if err != nil || next == nil {
			return err
		}
		advance()
		current = next
	}
}

// receiptStatement returns a statement that does the work of addReceipts for one effect.
func (in *inbox) receiptStatement(e *events.Effect) *pgdriver.CommitStatement {
	st := &pgdriver.CommitStatement{SQL: in.db.commitSQL.insertReceipt, Args: []any{e.Event, e.Subscriber, e.Replay, in.db.now().UnixMicro(), e.Key}}
	if e.Timer != "" {
		st.SQL, st.Args = in.db.commitSQL.insertTimerReceipts, append(st.Args, e.Timer, timerReplayPrefix+e.Replay)
	}
	e.Ran = false
	st.Row = func(scan func(...any) error) error { return scan(&e.Ran) }
	return st
}

// OnceEach runs the handlers of several events in order, in one transaction. It skips each event that has been handled before. The
// first error rolls back the whole transaction, and is returned unchanged. With Effect.Pipelined, a handler may be undone by itself
// instead. The successors of all effects run last, as far as parts.Runner allows.
func (in *inbox) OnceEach(ctx context.Context, independent []*events.Effect) error {
	effects := slices.Clip(independent)
	for _, e := range independent {
		effects = append(effects, e.Successors...)
	}
	err := in.db.Write(writeflag.Priority.Set(writeflag.Interruptible.Set(ctx)), func(ctx context.Context, q preparedStatements) error {
		if err := in.addReceipts(ctx, q, effects); err != nil {
			return err
		}
		tx := contract.TransactionOf(ctx)
		run := func(i int) error {
			// Despite its name, Ran means "this event is new" here: addReceipts has set it before any handler runs. So this skips the
			// events that were handled before. The field is part of the released API, and cannot be renamed.
			e := effects[i]
			if e.Undone = false; !e.Ran {
				return nil
			}
			return e.Run(contract.WithinTransaction(context.WithoutCancel(e.Context), tx))
		}
		undone, err := tx.(parts.Runner).RunParts(ctx, len(effects), len(independent), len(effects) > 0 && effects[0].Pipelined, run)
		if err != nil || len(undone) == 0 {
			return err
		}
		return removeReceipts(ctx, q, effects, undone)
	})
	for _, e := range effects {
		for e.SuccessorsDone = 0; err == nil && e.SuccessorsDone < len(e.Successors) && !e.Successors[e.SuccessorsDone].Undone; {
			e.SuccessorsDone++
		}
	}
	return err
}

// removeReceipts deletes the receipts of the effects with the indexes in undone, and marks those effects as undone. It also marks the
// effects that were skipped, because one of them may be a duplicate of an event that is now unhandled.
func removeReceipts(ctx context.Context, q preparedStatements, effects []*events.Effect, undone []int) error {
	var keys [][3]string
	for i, e := range effects {
		if e.Undone = !e.Ran; e.Ran && slices.Contains(undone, i) {
			e.Undone, keys = true, append(keys, [3]string{e.Event, e.Subscriber, e.Replay}, [3]string{e.Timer, e.Subscriber, timerReplayPrefix + e.Replay})
		}
	}
	return q.exec(ctx, deleteReceipts, jsonArray(keys))
}

// addReceipts records in the inbox that events were handled. It must be called inside a write transaction.
//
// It sets the field Ran of each new event, meaning that the event's handler should run. For an event that a timer has published, the
// timer is recorded too, and must also be new.
func (in *inbox) addReceipts(ctx context.Context, q preparedStatements, effects []*events.Effect) error {
	add := in.insertReceiptsSQLite
	if in.db.onPostgres {
		add = in.insertReceiptsPostgres
	}
	if err := add(ctx, q, effects); err != nil {
		return fmt.Errorf("add to the inbox: %w", err)
	}
	var timed, timers []*events.Effect
	for _, e := range effects {
		if e.Ran && e.Timer != "" {
			timed = append(timed, e)
			timers = append(timers, &events.Effect{Receipt: events.Receipt{Subscriber: e.Subscriber, Event: e.Timer, Replay: timerReplayPrefix + e.Replay}})
		}
	}
	if len(timers) == 0 {
		return nil
	}
	err := in.addReceipts(ctx, q, timers)
	for i, e := range timed {
		e.Ran = timers[i].Ran
	}
	return err
}

// insertReceiptsSQLite inserts an inbox row for each event, to record that it was handled. It sets the field Ran to true for a new
// event, and to false for a duplicate.
func (in *inbox) insertReceiptsSQLite(ctx context.Context, q preparedStatements, effects []*events.Effect) error {
	for _, e := range effects {
		n, err := q.execRowsAffected(ctx, insertReceipt, e.Event, e.Subscriber, e.Replay, in.db.now().UnixMicro(), e.Key)
		if e.Ran = n > 0; err != nil {
			return err
		}
	}
	return nil
}

// insertReceiptsPostgres records a batch of events as handled, with one statement. It sets the field Ran to true for a new event, and
// to false for a duplicate.
func (in *inbox) insertReceiptsPostgres(ctx context.Context, q preparedStatements, effects []*events.Effect) error {
	var ids, subscribers, replays, keys []string
	first := make(map[events.Receipt]*events.Effect, len(effects)) // a batch may contain an event twice
	for _, e := range slices.Backward(effects) {
		e.Ran, first[events.Receipt{Subscriber: e.Subscriber, Event: e.Event, Replay: e.Replay}] = false, e
	}
	for _, e := range effects {
		ids, subscribers, replays, keys = append(ids, e.Event), append(subscribers, e.Subscriber), append(replays, e.Replay), append(keys, e.Key)
	}
	scan := func(rows rowScanner, r *events.Receipt) error { return rows.Scan(&r.Event, &r.Subscriber, &r.Replay) }
	added, err := queryAll(ctx, q[insertReceipts], scan, ids, subscribers, replays, keys, in.db.now().UnixMicro())
	for _, r := range added {
		first[r].Ran = true
	}
	return err
}

// Claim reserves the handling of an event for holder, so that no other node runs the same job. The reservation lasts for duration from
// now, and a duration of 0 releases it. Claim returns false while another holder has the reservation. It is for PostgreSQL only.
func (in *inbox) Claim(ctx context.Context, r events.Receipt, holder string, duration time.Duration) (claimed bool, err error) {
	c := &events.Claim{Receipt: r, Lease: duration, Delete: duration == 0}
	err = (&jobStore{in.db}).WriteClaims(ctx, holder, []*events.Claim{c})
	return c.Result.Held && err == nil, err
}

var (
	// selectOldReceipts selects the inbox rows that were written before the time $2. It scans only the event ids below $1, because an
	// event is always older than the row that records its handling.
	selectOldReceipts = logSQL.addForBothEngines(`SELECT event, subscriber, replay FROM inbox WHERE event < $1 AND handled_at < $2
		ORDER BY event, subscriber, replay LIMIT $3`)
	deleteReceipts = logSQL.addPerEngine(
		`DELETE FROM inbox WHERE (event, subscriber, replay) IN
			(SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_each($1))`,
		`DELETE FROM inbox WHERE (event, subscriber, replay) IN
			(SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_array_elements($1::json) AS value)`)
	selectFutureReceipts = logSQL.addForBothEngines(`SELECT event, subscriber, replay FROM (
			SELECT event, subscriber, replay, handled_at FROM inbox WHERE event >= $1 AND handled_at <= $2
			ORDER BY event, subscriber, replay LIMIT $3
		) AS ahead WHERE handled_at < $4`)
)

// ForgetReceipts cleans up the inbox. It deletes up to limit records of events that were handled before cutoff, and returns their
// number. With them, it deletes the claims that expired long ago.
//
// It also finds events whose ids contain a future timestamp, because the clock was once ahead. A record that was itself written while
// the clock was ahead is kept longer, by as much as the clock was ahead.
func (in *inbox) ForgetReceipts(ctx context.Context, cutoff time.Time, limit int) (int, error) {
	keys, err := queryRowsReadOnly(ctx, in.db, selectOldReceipts, scanReceiptKey, minEventIDAt(cutoff), cutoff.UnixMicro(), limit)
	if err == nil && len(keys) != limit {
		var ahead [][3]string
		future := in.db.latestPlausibleIDTime(cutoff)
		ahead, err = queryRowsReadOnly(ctx, in.db, selectFutureReceipts, scanReceiptKey, minEventIDAt(future), future.UnixMicro(), limit-len(keys), cutoff.UnixMicro())
		keys = append(keys, ahead...)
	}
	if err == nil && len(keys) > 0 {
		ctx = storage.Freeing(ctx)
		err = errors.Join(in.db.exec(ctx, deleteReceipts, jsonArray(keys)), in.db.exec(ctx, deleteExpiredClaims))
	}
	if err != nil {
		return 0, fmt.Errorf("remove expired receipts: %w", err)
	}
	return len(keys), nil
}

// scanReceiptKey scans the primary key of a row that is kept to detect duplicates. The key has three columns.
func scanReceiptKey(r rowScanner, key *[3]string) error { return r.Scan(&key[0], &key[1], &key[2]) }
