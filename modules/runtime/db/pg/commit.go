package pg

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"time"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/write"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/wake"
)

// committer ends the transactions of a module's writes. Every write on PostgreSQL is committed by its method commit, alone or in a group.
//
// # Commits on PostgreSQL
//
// A write stores its events with the commit, when it already holds its locks. An event gets its id then, so the ids for one event key
// ascend in the order of the commits.
//
// An event also proves a commit. If the response to COMMIT is lost, the commit may still be on its way. So the node first waits for the
// transaction's advisory lock, which the server releases when the transaction ends. The node then inserts the same event id again, and
// rolls back. A unique violation means that the transaction was committed. Without such a proof, the outcome stays unknown.
//
// Visible data is not always safe from a failover. PostgreSQL shows a commit that the synchronous standby lacks, once the wait for the
// standby is cancelled or the primary restarts. It reports a cancelled wait as success with a warning, which holon treats as an unknown
// outcome. So a write returns a result that rests on what it has read only after the standby has confirmed a later commit.
//
// PostgreSQL does not wait for the standby if a transaction has written nothing. A write that has changed no row therefore commits a shared
// row lock. After a function's error, and after a proof, that lock gets a transaction of its own on the same connection. The cost is that a
// refused write takes one more round trip. Refused writes, and writes that change nothing, also wait while the standby is down.
type committer struct {
	pools   *modulePools
	lease   *schemaLease
	metrics *write.Metrics
}

// finishTransaction commits or rolls back the transaction of a single write function, which has returned writeErr.
func (c *committer) finishTransaction(ctx context.Context, session *pgdriver.Session, r *write.Request, writeErr error) error {
	callerCtx := ctx
	ctx = context.WithoutCancel(ctx)
	if r.UsesBoundQueries() { // moduledb.Queries.Write runs to its end
		callerCtx = ctx
	}
	if session.HasSentCommit() {
		if errors.Is(writeErr, callerCtx.Err()) { // the cancellation came too late
			writeErr = nil
		}
		return cmp.Or(c.commit(ctx, session, nil, 1), attributeError(writeErr, nil))
	}
	err := sendDelayedStatements(callerCtx, session, writeErr)
	if err == nil {
		err = c.commit(ctx, session, r.CommitStatements, 1)
	}
	if _, unknown := errors.AsType[*unconfirmedCommitError](err); err == nil || unknown {
		return err
	}
	if writeErr == nil && errors.Is(err, pgdriver.ErrRolledBack) { // the function has ignored the error of a statement
		err = attributeError(err, session.Err())
	}
	wasCancelled := errors.Is(err, callerCtx.Err()) || isContextError(session.Err())
	if wasCancelled || postgres.KindOf(err) != postgres.Other {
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

// sendDelayedStatements sends the statements that the driver has held back, unless ctx has ended. writeErr is the result of the write
// function. The transaction may commit only if sendDelayedStatements returns nil.
func sendDelayedStatements(ctx context.Context, session *pgdriver.Session, writeErr error) error {
	err := attributeError(writeErr, session.Err())
	if ctx.Err() == nil {
		flushErr := session.Flush(ctx)
		if err == nil || session.HasFailed(nil) { // a delayed statement has failed before the function did
			err = flushErr
		}
	}
	return cmp.Or(err, ctx.Err())
}

func isContextError(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// commit commits the session's transaction, provided that this node's lease on the schema is still valid. writes is the number of
// writes in the transaction, for the metrics.
func (c *committer) commit(ctx context.Context, session *pgdriver.Session, commitStatements []pgdriver.CommitStatement, writes int) error {
	if !session.HasSentCommit() {
		if err := c.checkLeaseForCommit(ctx); err != nil {
			return err
		}
	}
	unconfirmed, err := session.Commit(ctx, commitStatements, true)
	if unconfirmed {
		return &unconfirmedCommitError{err, session.AdvisoryLockKey()}
	}
	if err == nil {
		c.metrics.Commits.Inc()
		c.metrics.BatchSize.Observe(float64(writes))
	}
	return err
}

// checkLeaseForCommit checks the lease on the schema again, because the process may have been suspended since the write began. The check
// must be short, because the write holds a connection and perhaps locks.
func (c *committer) checkLeaseForCommit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), connectRetryDelay)
	defer cancel()
	err := c.lease.checkWritable(ctx)
	if err != nil && ctx.Err() != nil {
		return pgdriver.ErrNoFreeConn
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
func (c *committer) resolveUnconfirmedCommit(ctx context.Context, lockKey int64, commitStatements []pgdriver.CommitStatement) (committed, known bool) {
	proof := slices.IndexFunc(commitStatements, func(l pgdriver.CommitStatement) bool { return l.Proof != "" })
	if proof < 0 {
		return false, false
	}
	ctx = callctx.WithEncodedValues(ctx, commitStatements[proof].Values)
	ctx, cancel := context.WithTimeout(pgdriver.WithPin(ctx, nil), time.Until(retryDeadline(ctx))*9/10) // leave time to tell the caller that the outcome is unknown
	defer cancel()
	for {
		err := withSession(ctx, c.pools.writing, func(session *pgdriver.Session) error {
			session.Begin(pgdriver.TxOptions{Level: sql.LevelReadCommitted})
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
