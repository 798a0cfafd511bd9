package eventlog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/pg/txchain"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/model"
)

// inbox records each event that the module has handled, so that a repeated delivery has no second effect. Such a record is called a
// receipt.
type inbox struct {
	db *database
	// cleanedUpTo is the last event of the last batch that ForgetReceipts has deleted, if that batch was full. The next batch begins there,
	// because PostgreSQL keeps the deleted rows while any older transaction is open.
	cleanedUpTo atomic.Pointer[string]
}

var (
	insertReceipt = logSQL.addForSQLite(`INSERT INTO {inbox} (event, subscriber, replay, handled_at, key) VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`)
	// insertReceipts inserts a whole batch, because on PostgreSQL each statement whose result is needed costs a round trip.
	insertReceipts = logSQL.addForPostgres(`INSERT INTO {inbox} (event, subscriber, replay, key, handled_at)
		SELECT *, $5::bigint FROM unnest($1::text[], $2::text[], $3::text[], $4::text[]) ON CONFLICT DO NOTHING RETURNING event, subscriber, replay`)
	selectReceipt = logSQL.addForBothEngines(`SELECT EXISTS (SELECT 1 FROM {inbox} WHERE event IN (?, ?) AND subscriber = ? AND replay IN (?, ?))`)
)

// timerReplayPrefix distinguishes the inbox rows for fired timers from the rows for events. In a timer's row, the column "replay"
// begins with this prefix.
const timerReplayPrefix = "timer"

// HasReceipt reports whether the subscriber has already handled an event. A timer may publish its event more than once, so any handled
// event of the same timer counts too.
func (in *inbox) HasReceipt(ctx context.Context, r model.Receipt) (bool, error) {
	has, err := queryValueReadOnly[bool](ctx, in.db, selectReceipt, r.Event, r.Timer, r.Subscriber, r.Replay, timerReplayPrefix+r.Replay)
	return has, wrapError(err, "check the inbox for a receipt")
}

// HandleOne runs the handler fn unless the event has been handled before, and reports whether fn ran.
//
// One transaction holds the writes of fn and the record that the event was handled. An error from fn rolls both back, and is returned
// unchanged. All other errors come from moduledb.Queries.Write.
func (in *inbox) HandleOne(ctx context.Context, r model.Receipt, fn func(context.Context) error) (ran bool, err error) {
	err = in.db.Write(writeflag.Interruptible.Set(ctx), func(ctx context.Context, q preparedStatements) error {
		e := &model.Effect{Receipt: r}
		err := in.addReceipts(ctx, q, e)
		ran = e.IsNew
		if !ran || err != nil {
			return err
		}
		return fn(ctx)
	})
	return ran, err
}

// HandleInSequence runs handlers one after another on PostgreSQL, each in its own transaction. A receipt travels with the COMMIT before it,
// so it needs no round trip, and yet a duplicate's handler never begins. The interface InboxPort describes the parameters.
func (in *inbox) HandleInSequence(current *model.Effect, takeNext func() *model.Effect, resolveNext func(follows bool)) error {
	var chain txchain.Chain
	defer chain.Close()
	for {
		var next *model.Effect
		ctx := chain.Attach(writeflag.Priority.Set(writeflag.Interruptible.Set(current.Context)))
		err := in.db.Write(ctx, func(ctx context.Context, q preparedStatements) (err error) {
			if next != nil { // it must not wait for the retries of a conflict
				resolveNext(false)
			}
			next = nil
			chain.Next = nil
			if !chain.HasBegun {
				err = in.addReceipts(ctx, q, current)
			}
			if err == nil {
				err = runIfNew(ctx, current)
			}
			if err == nil {
				next = takeNext()
			}
			if next != nil {
				chain.Next = in.receiptsStatement(next)
			}
			return err
		})
		if err != nil || next == nil {
			return err
		}
		resolveNext(true)
		current = next
	}
}

// successorTime is for how long a batch starts successors. So slow handlers of one event key do not hold the other keys. The first
// successor always starts: if none is committed, the relay concludes that the subscriber takes none, and sends them all one at a time.
const successorTime = 50 * time.Millisecond

// HandleBatch runs the handlers of several events in order, in one transaction. It skips each event that has been handled before. The
// first error rolls back the whole transaction, and is returned unchanged. The successors of all effects run last, until successorTime.
func (in *inbox) HandleBatch(ctx context.Context, independent []*model.Effect) error {
	effects := slices.Clip(independent)
	for _, e := range independent {
		effects = append(effects, e.Successors...)
	}
	var done int
	err := in.db.Write(writeflag.Priority.Set(writeflag.Interruptible.Set(ctx)), func(ctx context.Context, q preparedStatements) error {
		err := in.addReceipts(ctx, q, effects...)
		began := time.Now()
		for done = 0; err == nil && done < len(effects); done++ {
			if done >= len(independent) {
				if done > len(independent) && time.Since(began) > successorTime {
					return removeReceipts(ctx, q, effects[done:])
				}
				tallies := callctx.TransactionOf(ctx).(interface{ FlushTallies() error })
				if err := tallies.FlushTallies(); err != nil {
					return err
				}
			}
			err = runIfNew(ctx, effects[done])
		}
		return err
	})
	if err != nil {
		return err
	}
	done -= len(independent)
	for _, e := range independent {
		e.SuccessorsDone = min(done, len(e.Successors))
		done -= e.SuccessorsDone
	}
	return nil
}

// runIfNew runs a handler in the transaction of ctx, unless its event has been handled before.
func runIfNew(ctx context.Context, e *model.Effect) error {
	if !e.IsNew {
		return nil
	}
	handlerCtx := callctx.WithinTransaction(context.WithoutCancel(e.Context), callctx.TransactionOf(ctx))
	if e.Pipelined {
		handlerCtx = writeflag.MayRunLate.Set(handlerCtx)
	}
	if r := write.RequestOf(ctx); r != nil {
		r.TraceTrial(e.Context) //nolint:contextcheck // the trace is that of the handler's event
	}
	return e.Run(handlerCtx) //nolint:contextcheck // a handler gets the values of its own event
}

// removeReceipts deletes the receipts that addReceipts has written for effects.
func removeReceipts(ctx context.Context, q preparedStatements, effects []*model.Effect) error {
	var keys [][3]string
	for _, e := range effects {
		if e.IsNew {
			keys = append(keys, receiptKeys(e)...)
		}
	}
	return q.exec(ctx, deleteReceipts, jsonArray(keys))
}

// receiptKeys returns the primary keys of the rows that record an effect. A timer may publish its event twice, so it gets a row too.
func receiptKeys(e *model.Effect) [][3]string {
	keys := [][3]string{{e.Event, e.Subscriber, e.Replay}}
	if e.Timer != "" {
		keys = append(keys, [3]string{e.Timer, e.Subscriber, timerReplayPrefix + e.Replay})
	}
	return keys
}

// addReceipts records in the inbox that events were handled. It must be called inside a write transaction. It sets the field IsNew of each
// effect whose rows are all new, meaning that its handler should run.
func (in *inbox) addReceipts(ctx context.Context, q preparedStatements, effects ...*model.Effect) error {
	if in.db.onPostgres {
		st := in.receiptsStatement(effects...)
		_, err := queryAll(ctx, q[insertReceipts], func(r rowScanner, _ *struct{}) error { return st.Row(r.Scan) }, st.Args...)
		return wrapError(err, "add to the inbox")
	}
	for _, e := range effects {
		e.IsNew = true
		for _, k := range receiptKeys(e) {
			n, err := q.execRowsAffected(ctx, insertReceipt, k[0], k[1], k[2], in.db.now().UnixMicro(), e.Key)
			if n == 0 {
				e.IsNew = false
			}
			if err != nil {
				return fmt.Errorf("add to the inbox: %w", err)
			}
		}
	}
	return nil
}

// receiptsStatement returns the statement that does the work of addReceipts on PostgreSQL.
func (in *inbox) receiptsStatement(effects ...*model.Effect) *pgdriver.CommitStatement {
	var ids, subscribers, replays, keys []string
	owners := make(map[[3]string]*model.Effect)
	missingRows := make(map[*model.Effect]int)
	for _, e := range effects {
		e.IsNew = false
		for _, k := range receiptKeys(e) {
			owners[k] = cmp.Or(owners[k], e) // a batch may contain an event twice
			missingRows[e]++
			ids = append(ids, k[0])
			subscribers = append(subscribers, k[1])
			replays = append(replays, k[2])
			keys = append(keys, e.Key)
		}
	}
	onNewRow := func(scan func(...any) error) error {
		var k [3]string
		if err := scan(&k[0], &k[1], &k[2]); err != nil {
			return err
		}
		e := owners[k]
		missingRows[e]--
		e.IsNew = missingRows[e] == 0
		return nil
	}
	return &pgdriver.CommitStatement{SQL: in.db.commitSQL.insertReceipts, Args: []any{ids, subscribers, replays, keys, in.db.now().UnixMicro()}, Row: onNewRow}
}

var (
	// selectOldReceipts selects the inbox rows that were written before the time $2. It scans only the event ids from $4 to below $1, because an
	// event is always older than the row that records its handling.
	selectOldReceipts = logSQL.addForBothEngines(`SELECT event, subscriber, replay FROM {inbox} WHERE event >= $4 AND event < $1 AND handled_at < $2
		ORDER BY event, subscriber, replay LIMIT $3`)
	deleteReceipts = logSQL.addPerEngine(
		`DELETE FROM {inbox} WHERE (event, subscriber, replay) IN
			(SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_each($1))`,
		`DELETE FROM {inbox} WHERE (event, subscriber, replay) IN
			(SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_array_elements($1::json) AS value)`)
	selectFutureReceipts = logSQL.addForBothEngines(`SELECT event, subscriber, replay FROM (
			SELECT event, subscriber, replay, handled_at FROM {inbox} WHERE event >= $1 AND handled_at <= $2
			ORDER BY event, subscriber, replay LIMIT $3
		) AS ahead WHERE handled_at < $4`)
)

// ForgetReceipts cleans up the inbox. It deletes up to limit records of events that were handled before cutoff, and returns their
// number. With the last batch, it deletes the claims that expired long ago.
//
// It also finds events whose ids contain a future timestamp, because the clock was once ahead. A record that was itself written while
// the clock was ahead is kept longer, by as much as the clock was ahead.
func (in *inbox) ForgetReceipts(ctx context.Context, cutoff time.Time, limit int) (int, error) {
	keys, err := in.selectExpired(ctx, cutoff, limit)
	if err == nil && len(keys) != limit {
		var ahead [][3]string
		future := in.db.latestPlausibleIDTime(cutoff)
		ahead, err = queryRowsReadOnly(ctx, in.db, selectFutureReceipts, scanReceiptKey, minEventIDAt(future), future.UnixMicro(), limit-len(keys), cutoff.UnixMicro())
		keys = append(keys, ahead...)
	}
	if err == nil && len(keys) > 0 {
		err = in.db.exec(write.MarkFreeing(ctx), deleteReceipts, jsonArray(keys))
	}
	if err == nil && len(keys) > 0 && len(keys) != limit { // the statement reads all claims, so it runs only with the last batch
		err = in.db.exec(write.MarkFreeing(ctx), deleteExpiredClaims)
	}
	if err != nil {
		return 0, fmt.Errorf("remove expired receipts: %w", err)
	}
	return len(keys), nil
}

// selectExpired returns the keys of up to limit receipts whose events and times are before cutoff.
func (in *inbox) selectExpired(ctx context.Context, cutoff time.Time, limit int) (keys [][3]string, err error) {
	selectFrom := func(event string) ([][3]string, error) {
		return queryRowsReadOnly(ctx, in.db, selectOldReceipts, scanReceiptKey, minEventIDAt(cutoff), cutoff.UnixMicro(), limit, event)
	}
	if event := in.cleanedUpTo.Swap(nil); event != nil {
		keys, err = selectFrom(*event)
	}
	if err == nil && len(keys) < limit {
		keys, err = selectFrom("")
	}
	if len(keys) > 0 && len(keys) == limit {
		in.cleanedUpTo.Store(&keys[limit-1][0])
	}
	return keys, err
}

// scanReceiptKey scans the primary key of a row that is kept to detect duplicates. The key has three columns.
func scanReceiptKey(r rowScanner, key *[3]string) error { return r.Scan(&key[0], &key[1], &key[2]) }
