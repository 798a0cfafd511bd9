package storage

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/postgres"
	"holon/transport/wake"
)

// postgresWriter runs write functions on PostgreSQL, each on its caller's goroutine, and commits them alone or in groups.
type postgresWriter struct {
	module  string
	pools   *postgresPools
	lease   *schemaLease
	retrier *conflictRetrier
	metrics *metrics

	slots []*writeSlot
	// free are the slots that no write function has now.
	free   chan *writeSlot
	groups groupCommitter
}

// writeSlot is a session that writes, and the number of the queries that are bound to it.
type writeSlot struct {
	index int
	conn  *pinnedConn
}

// use runs work with the slot's session, while database/sql does nothing with it.
func (slot *writeSlot) use(work func(*pgdriver.Session)) error {
	return pgdriver.SessionOf(slot.conn.Conn, func(session *pgdriver.Session) error {
		work(session)
		return nil
	})
}

// init creates the slots, so that n write functions can run at once.
func (w *postgresWriter) init(n int) {
	if n < 1 {
		n = defaultWriters
	}
	w.slots, w.free = make([]*writeSlot, n), make(chan *writeSlot, n)
	for i := range w.slots {
		w.slots[i] = &writeSlot{index: i}
	}
	w.groups = groupCommitter{module: w.module, pools: w.pools, commitSession: w.commit, maxGroupSize: maxBatchSize}
}

// connect gives each slot a session, and returns the sessions in the order of the slots.
func (w *postgresWriter) connect(ctx context.Context) (conns []DBTX, err error) {
	for _, slot := range w.slots {
		conn, err := w.pools.writing.Conn(ctx)
		if err != nil {
			return nil, err
		}
		slot.conn = &pinnedConn{Conn: conn}
		conns = append(conns, numberingConn{slot.conn})
		w.free <- slot
	}
	return conns, nil
}

// disconnect waits for the groups that are being committed, and closes the sessions of the slots. No write may be running.
func (w *postgresWriter) disconnect() (err error) {
	w.groups.running.Wait()
	for _, slot := range w.slots {
		if slot.conn != nil {
			err, slot.conn = errors.Join(err, slot.conn.Close()), nil
		}
	}
	for len(w.free) > 0 {
		<-w.free
	}
	return err
}

// write runs a request, and again as long as others come first.
func (w *postgresWriter) write(ctx context.Context, r *writeRequest) error {
	m := w.metrics
	r.speculative, r.queuedAt, r.begunAt = r.mayRepeat, time.Now(), time.Time{}
	var err error
	if r.runOnce {
		err = w.attempt(ctx, r)
	} else {
		err = w.retrier.run(ctx, func() error { return w.attempt(ctx, r) })
	}
	if r.begunAt.IsZero() && ctx.Err() != nil {
		m.abandoned.Inc()
		return notBegunError(w.module, ctx.Err())
	}
	if !r.begunAt.IsZero() {
		m.queueWait.Observe(r.begunAt.Sub(r.queuedAt).Seconds())
		m.commitDuration.Observe(time.Since(r.begunAt).Seconds())
	}
	if r.err = err; err != nil {
		m.failed.Inc()
	} else {
		m.committed.Inc()
	}
	r.runAfterCommit()
	r.err = nil
	return err
}

// attempt runs a request; once more without guesses if they did not hold, and once more if its connection was lost and nothing was kept.
func (w *postgresWriter) attempt(ctx context.Context, r *writeRequest) error {
	for reconnected := false; ; {
		speculated := r.speculative
		err := w.transact(ctx, r)
		if lost, unknown := errors.AsType[*unconfirmedCommitError](err); unknown {
			switch w.resolveCommit(ctx, lost.transactionID, r.commitStatements) {
			case outcomeCommitted:
				return nil
			case outcomeRolledBack:
				err = lost.cause
			case outcomeUnknown:
				return err
			}
		}
		switch kind := postgres.KindOf(err); {
		case kind == postgres.Other && speculated && errors.Is(err, pgdriver.ErrGuess):
			r.speculative = false
			w.retrier.countRetry()
		case kind == postgres.Away && postgres.WasConnected(err) && !reconnected && !r.runOnce:
			reconnected, r.speculative = true, false // statements that travel together may have been too slow for one answer
		default:
			return err
		}
	}
}

// transact runs a request's function once, and commits what it has written.
func (w *postgresWriter) transact(ctx context.Context, r *writeRequest) error {
	if err := w.lease.checkWritable(ctx); err != nil {
		return err
	}
	held, err := w.runFunction(ctx, r)
	if held == nil {
		return err
	}
	return w.groups.commit(ctx, held, r.commitStatements)
}

// runFunction runs a request's function. It returns the function's statements if a group can commit them, and else the outcome.
func (w *postgresWriter) runFunction(ctx context.Context, r *writeRequest) (held *pgdriver.Held, err error) {
	var slot *writeSlot
	select {
	case slot = <-w.free:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { // also when the function ends this goroutine
		_ = slot.use((*pgdriver.Session).End) // a session that is closed has ended
		w.free <- slot
	}()
	readCommitted := ctx.Value(freeingKey{}) != nil
	sessionErr := slot.use(func(session *pgdriver.Session) {
		if session.Begin(readCommitted, r.speculative); !r.speculative {
			err = session.Reserve(ctx)
		}
	})
	if err := cmp.Or(sessionErr, err); err != nil {
		return nil, err
	}
	if r.begunAt.IsZero() {
		r.begunAt = time.Now()
	}
	clear(r.afterCommit)
	clear(r.commitStatements)
	ctx = context.WithoutCancel(ctx) // a statement that is cut short would cost the connection; the server bounds its time
	r.afterCommit, r.commitStatements, r.ctx = r.afterCommit[:0], r.commitStatements[:0], withTransaction(ctx, r)
	r.slot, r.session = slot.index, slot
	err = r.call()
	sessionErr = slot.use(func(session *pgdriver.Session) {
		if err == nil && !readCommitted {
			held = session.Detach()
		}
		if held == nil {
			err = w.finishTransaction(ctx, session, r.commitStatements, err)
		}
	})
	return held, cmp.Or(sessionErr, err)
}

// finishTransaction ends the transaction of one function, which has returned own.
func (w *postgresWriter) finishTransaction(ctx context.Context, session *pgdriver.Session, last []pgdriver.Last, writeErr error) error {
	err := writeErr
	if flushErr := session.Flush(ctx); writeErr == nil || errors.Is(flushErr, pgdriver.ErrGuess) {
		err = flushErr
	}
	if err == nil {
		err = w.commit(ctx, session, last, 1)
	}
	if _, unknown := errors.AsType[*unconfirmedCommitError](err); err == nil || unknown {
		return err
	}
	if driverErr := session.Err(); postgres.KindOf(driverErr) != postgres.Other { // the function may have hidden it
		err = driverErr
	}
	if postgres.KindOf(err) != postgres.Other || errors.Is(err, pgdriver.ErrGuess) {
		_ = session.Rollback(ctx) // else the connection is lost, and the transaction with it
		return err
	}
	// A caller may take "it is there already" for success, so a failover must not be able to change what the function has read.
	if confirmErr := session.Confirm(ctx); confirmErr != nil {
		return confirmErr
	}
	return err
}

// commit commits the transaction of a number of writes.
func (w *postgresWriter) commit(ctx context.Context, session *pgdriver.Session, last []pgdriver.Last, writes int) error {
	// The node may have been frozen since the function began. This must not wait long, as the write holds its locks.
	leaseCtx, cancel := context.WithTimeout(ctx, connectRetryDelay)
	defer cancel()
	if err := w.lease.checkWritable(leaseCtx); err != nil {
		if leaseCtx.Err() != nil {
			return pgdriver.ErrNoneFree
		}
		return err
	}
	unconfirmed, err := session.Commit(ctx, last, true)
	if unconfirmed {
		return &unconfirmedCommitError{err, session.Mark()}
	}
	if err == nil {
		w.metrics.commits.Inc()
		w.metrics.batchSize.Observe(float64(writes))
	}
	return err
}

// unconfirmedCommitError is a commit that was not confirmed: the connection was lost, or the wait for the standby was cancelled.
type unconfirmedCommitError struct {
	cause error
	// transactionID is that of the transaction.
	transactionID int64
}

func (e *unconfirmedCommitError) Error() string {
	return "the commit was not confirmed: " + e.cause.Error()
}

func (e *unconfirmedCommitError) Unwrap() error { return e.cause }

// commitOutcome is what became of a transaction whose commit was not answered.
type commitOutcome int

const (
	outcomeUnknown commitOutcome = iota
	outcomeCommitted
	outcomeRolledBack
)

// resolveCommit asks the server, once it is back, what became of a write. One without a statement that proves it stays unknown, and so
// does one that the primary has and its synchronous standby does not confirm.
func (w *postgresWriter) resolveCommit(ctx context.Context, transactionID int64, last []pgdriver.Last) commitOutcome {
	proof := slices.IndexFunc(last, func(l pgdriver.Last) bool { return l.Proof != "" })
	if proof < 0 {
		return outcomeUnknown
	}
	ctx, cancel := context.WithTimeout(ctx, time.Until(retryDeadline(ctx))*9/10) // the rest is for telling the caller that it is unknown
	defer cancel()
	for {
		outcome := outcomeUnknown
		err := withSession(ctx, w.pools.writing, func(session *pgdriver.Session) error {
			session.Begin(true, false)
			if err := session.Await(ctx, transactionID); err != nil {
				return err
			}
			switch _, err := session.Exec(ctx, last[proof].Proof, last[proof].Proven); {
			case err == nil:
				outcome = outcomeRolledBack
				_ = session.Rollback(ctx) // else the connection is lost, and the transaction with it
			case !postgres.IsUnique(err):
				return err
			case session.Confirm(ctx) == nil:
				outcome = outcomeCommitted
			}
			return nil
		})
		if err == nil || wake.Sleep(ctx, connectRetryDelay/10) != nil {
			return outcome
		}
	}
}
