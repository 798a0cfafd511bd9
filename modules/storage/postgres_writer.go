package storage

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/writeflag"
	"holon/modules/storage/postgres"
	"holon/transport/wake"
)

// postgresWriter runs write functions on PostgreSQL, each on its caller's goroutine. Normally each function has its own transaction.
//
// Functions that are safe to repeat ([Queries.MayRepeat]) can share a transaction. The driver buffers their statements, and reports
// the guess that each statement has changed one row. If a function returns without having needed the server, groupCommitter commits
// its statements together with other writes. After a wrong guess the function runs again in its own transaction.
type postgresWriter struct {
	module  string
	pools   *postgresPools
	lease   *schemaLease
	retrier *conflictRetrier
	metrics *metrics

	slots []*writeSession
	// free holds the database sessions that no write function is using.
	free chan *writeSession
	// handOver passes a session directly to a waiting write that has priority, ahead of the writes that wait on free.
	handOver chan *writeSession
	groups   groupCommitter
}

// writeSession is a PostgreSQL session on which one write function runs at a time. Each session has its own prepared queries, and index
// is their position in Queries.writers.
type writeSession struct {
	index int
	conn  *pinnedConn
}

// withDriverSession runs work with exclusive access to the driver's session behind this connection. It fails if the session is closed.
func (slot *writeSession) withDriverSession(work func(*pgdriver.Session)) error {
	return pgdriver.WithSession(slot.conn.Conn, func(session *pgdriver.Session) error {
		work(session)
		return nil
	})
}

// createWriteSessions sets up one session for each write function that may run at once. A maxWriters below 1 selects the default.
func (w *postgresWriter) createWriteSessions(maxWriters int) {
	if maxWriters < 1 {
		maxWriters = defaultWriters
	}
	w.slots, w.free = make([]*writeSession, maxWriters), make(chan *writeSession, maxWriters)
	w.handOver = make(chan *writeSession)
	for i := range w.slots {
		w.slots[i] = &writeSession{index: i}
	}
	w.groups = groupCommitter{module: w.module, pools: w.pools, commitSession: w.commit, maxGroupSize: maxBatchSize}
}

// connect opens the database sessions for write functions, and returns them in the order of w.slots.
func (w *postgresWriter) connect(ctx context.Context) (conns []DBTX, err error) {
	for _, slot := range w.slots {
		conn, err := w.pools.writing.Conn(ctx)
		if err != nil {
			return nil, err
		}
		slot.conn = &pinnedConn{Conn: conn}
		conns = append(conns, dollarParamsConn{slot.conn})
		w.free <- slot
	}
	return conns, nil
}

// disconnect waits for the commits that are in flight, and closes the sessions for writing. No write function may be running.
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

// write runs a request, retries it after conflicts, and updates the metrics.
func (w *postgresWriter) write(ctx context.Context, r *writeRequest) error {
	m := w.metrics
	r.speculative, r.queuedAt, r.begunAt = r.mayRepeat, time.Now(), time.Time{}
	var err error
	if r.neverRetry {
		err = w.attemptWrite(ctx, r)
	} else {
		err = w.retrier.run(ctx, func() error { return w.attemptWrite(ctx, r) })
	}
	if r.begunAt.IsZero() && ctx.Err() != nil {
		m.abandoned.Inc()
		return writeNotBegunError(w.module, ctx.Err())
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
	r.runAfterCommitCallbacks()
	r.err = nil
	return err
}

// attemptWrite runs a write, and repeats it in two cases:
//   - The driver had buffered a statement and reported a guessed result, which proved wrong. The write runs again without buffering.
//     If the write has parts (RunParts), that is left to the caller.
//   - The connection was lost and nothing was committed. The write runs once more, unless r.neverRetry is set.
func (w *postgresWriter) attemptWrite(ctx context.Context, r *writeRequest) error {
	for reconnected := false; ; {
		speculated := r.speculative
		err := w.runAndCommit(ctx, r)
		if unconfirmed, unknown := errors.AsType[*unconfirmedCommitError](err); unknown {
			switch committed, known := w.resolveUnconfirmedCommit(ctx, unconfirmed.lockKey, r.commitStatements); {
			case !known:
				return err
			case committed:
				return nil
			}
			err = unconfirmed.cause
		}
		switch kind := postgres.KindOf(err); {
		case kind == postgres.Other && speculated && !r.errorsAreLate && errors.Is(err, pgdriver.ErrSpeculation):
			r.speculative = false
			w.retrier.countRetry()
		case kind == postgres.Unavailable && postgres.WasConnected(err) && !reconnected && !r.neverRetry:
			reconnected, r.speculative = true, false // the combined statements may have taken too long for one response
		default:
			return err
		}
	}
}

// runAndCommit runs a request's function once, and commits its changes.
func (w *postgresWriter) runAndCommit(ctx context.Context, r *writeRequest) error {
	if err := w.lease.checkWritable(ctx); err != nil {
		return err
	}
	held, err := w.runWriteFunction(ctx, r)
	if held == nil {
		return err
	}
	return w.groups.commit(ctx, held, r.commitStatements)
}

// runWriteFunction waits for a free session, and runs the write function on it. Normally it then commits or rolls back. But if the
// driver has buffered all statements without sending any, runWriteFunction returns them instead. The caller commits them together with
// other writes.
func (w *postgresWriter) runWriteFunction(ctx context.Context, r *writeRequest) (held *pgdriver.DelayedStatements, err error) {
	readCommitted := ctx.Value(freesDiskSpaceKey{}) != nil // holon's bookkeeping, such as the results of deliveries
	slot, err := w.acquireSession(ctx, readCommitted || writeflag.Priority.IsSet(ctx))
	if err != nil {
		return nil, err
	}
	defer w.releaseSession(slot) // also runs if the function calls runtime.Goexit
	sessionErr := slot.withDriverSession(func(session *pgdriver.Session) {
		if session.Begin(readCommitted, r.speculative); !r.speculative {
			err = session.AcquireConn(ctx)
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
	ctx = context.WithoutCancel(ctx) // cancelling a statement would cost the connection; the server limits its duration
	r.afterCommit, r.commitStatements, r.ctx = r.afterCommit[:0], r.commitStatements[:0], withTransaction(ctx, r)
	r.slot, r.session, r.errorsAreLate = slot.index, slot, false
	err = r.runAndFlushTallies()
	sessionErr = slot.withDriverSession(func(session *pgdriver.Session) {
		if err == nil && !readCommitted {
			held = session.DetachDelayedStatements()
		}
		if held == nil {
			err = w.finishTransaction(ctx, session, r.commitStatements, err)
		}
	})
	return held, cmp.Or(sessionErr, err)
}

// acquireSession waits for a free session. A write with priority does not queue behind the others. Those still get sessions, because a
// module runs at most eight batches of event handlers at once, and has 16 sessions by default.
func (w *postgresWriter) acquireSession(ctx context.Context, priority bool) (slot *writeSession, err error) {
	var handOver chan *writeSession
	if priority {
		handOver = w.handOver
	}
	select {
	case slot = <-w.free:
	case slot = <-handOver:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return slot, err
}

func (w *postgresWriter) releaseSession(slot *writeSession) {
	_ = slot.withDriverSession((*pgdriver.Session).End) // a closed session has no transaction to end
	select {
	case w.handOver <- slot:
	default:
		w.free <- slot
	}
}

// finishTransaction commits or rolls back the transaction of a single write function, which has returned writeErr.
func (w *postgresWriter) finishTransaction(ctx context.Context, session *pgdriver.Session, commitStatements []pgdriver.CommitStatement, writeErr error) error {
	err := writeErr
	if flushErr := session.Flush(ctx); writeErr == nil || errors.Is(flushErr, pgdriver.ErrSpeculation) {
		err = flushErr
	}
	if err == nil {
		err = w.commit(ctx, session, commitStatements, 1)
	}
	if _, unknown := errors.AsType[*unconfirmedCommitError](err); err == nil || unknown {
		return err
	}
	if driverErr := session.Err(); postgres.KindOf(driverErr) != postgres.Other { // the function may have replaced the driver's error with its own
		err = driverErr
	}
	if postgres.KindOf(err) != postgres.Other || errors.Is(err, pgdriver.ErrSpeculation) {
		_ = session.Rollback(ctx) // if this fails, the connection is lost, and the transaction with it
		return err
	}
	// The write has failed, but its caller may treat an error such as "already exists" as success. So wait until the standby server
	// has the data that the function has read. Otherwise a failover could lose that data.
	if confirmErr := session.WaitForStandby(ctx); confirmErr != nil {
		return confirmErr
	}
	return err
}

// commit commits the session's transaction, provided that this node's lease on the schema is still valid. writes is the number of
// writes in the transaction, for the metrics.
func (w *postgresWriter) commit(ctx context.Context, session *pgdriver.Session, commitStatements []pgdriver.CommitStatement, writes int) error {
	// The process may have been suspended since the write began, so check its lease on the schema again. The check must be short,
	// because the transaction holds its locks.
	leaseCtx, cancel := context.WithTimeout(ctx, connectRetryDelay)
	defer cancel()
	if err := w.lease.checkWritable(leaseCtx); err != nil {
		if leaseCtx.Err() != nil {
			return pgdriver.ErrNoFreeConn
		}
		return err
	}
	unconfirmed, err := session.Commit(ctx, commitStatements, true)
	if unconfirmed {
		return &unconfirmedCommitError{err, session.AdvisoryLockKey()}
	}
	if err == nil {
		w.metrics.commits.Inc()
		w.metrics.batchSize.Observe(float64(writes))
	}
	return err
}

// unconfirmedCommitError reports a commit whose outcome is unknown: the connection was lost, or the wait for the standby was
// cancelled.
type unconfirmedCommitError struct {
	cause error
	// lockKey is the key of the advisory lock that the transaction holds until it ends.
	lockKey int64
}

func (e *unconfirmedCommitError) Error() string {
	return "the commit was not confirmed: " + e.cause.Error()
}

func (e *unconfirmedCommitError) Unwrap() error { return e.cause }

// resolveUnconfirmedCommit finds out whether a commit took effect although its response was lost. It waits until the server is
// reachable and the transaction has ended. It then runs the write's test statement (CommitStatement.Proof), which violates a unique
// index only if the transaction was committed.
//
// The outcome stays unknown if the write has no test statement, or if the synchronous standby does not confirm the commit.
func (w *postgresWriter) resolveUnconfirmedCommit(ctx context.Context, lockKey int64, commitStatements []pgdriver.CommitStatement) (committed, known bool) {
	proof := slices.IndexFunc(commitStatements, func(l pgdriver.CommitStatement) bool { return l.Proof != "" })
	if proof < 0 {
		return false, false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Until(retryDeadline(ctx))*9/10) // leave time to tell the caller that the outcome is unknown
	defer cancel()
	for {
		err := withSession(ctx, w.pools.writing, func(session *pgdriver.Session) error {
			session.Begin(true, false)
			if err := session.WaitForTransactionEnd(ctx, lockKey); err != nil {
				return err
			}
			switch _, err := session.Exec(ctx, commitStatements[proof].Proof, commitStatements[proof].Proven); {
			case err == nil:
				known = true
				_ = session.Rollback(ctx) // if this fails, the connection is lost, and the transaction with it
			case !postgres.IsUniqueViolation(err):
				return err
			case session.WaitForStandby(ctx) == nil:
				committed, known = true, true
			}
			return nil
		})
		if err == nil || wake.Sleep(ctx, connectRetryDelay/10) != nil {
			return committed, known
		}
	}
}
