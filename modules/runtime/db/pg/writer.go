package pg

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"time"

	"golang.org/x/sync/semaphore"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/pg/txchain"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/calls/keyscope"
)

// writer runs write functions on PostgreSQL, each on its caller's goroutine. Each function has its own transaction, unless the
// module shares commits.
//
// A write takes these steps:
//
//  1. writer.write runs the next steps under the conflictRetrier, which repeats them after a conflict with another transaction.
//  2. writer.runAndCommit checks the lease, and begins a transaction on a free writeSession. runWriteFunction runs the function,
//     and flushes its tallies.
//  3. The driver sends each statement at once, except those of storage.ExecOne and holon's own writes. A single statement outside a transaction
//     travels with its COMMIT, and is done. Any other write goes to committer.finishTransaction. If the module shares commits and the
//     driver has sent nothing, it goes to groupCommitter instead, and comes back only if it fails, waits or is slow in its group.
//  4. In both cases committer.commit checks the lease again and commits. If the response is lost, resolveUnconfirmedCommit finds out
//     whether the commit took effect.
type writer struct {
	module  string
	pools   *modulePools
	lease   *schemaLease
	retrier *conflictRetrier
	metrics *write.Metrics

	slots []*writeSession
	// free holds the database sessions that no write function is using.
	free chan *writeSession
	// handOver passes a session directly to a waiting write that has priority, ahead of the writes that wait on free.
	handOver chan *writeSession
	// jobSessions limits the sessions that jobs use.
	jobSessions *semaphore.Weighted
	committer   committer
	groups      groupCommitter
	trial       trialRunner
}

// writeSession is a PostgreSQL session on which one write function runs at a time. Each session has its own prepared queries, and index
// is their position in Queries.writers.
type writeSession struct {
	index int
	conn  *sqlconn.Pinned
}

// noBoundQueries is the index of a writeSession that exists for one statement.
const noBoundQueries = -1

func (slot *writeSession) SQLConn() sqldriver.Conn {
	return sqldriver.PostgresConn{Conn: slot.conn.Conn}
}

// CleanUpAfter does nothing, because the driver itself undoes what a transaction has changed in its session.
func (*writeSession) CleanUpAfter(context.Context, *sqldriver.StoreTx) error { return nil }

// withDriverSession runs work with exclusive access to the driver's session behind this connection. It fails if the session is closed.
func (slot *writeSession) withDriverSession(work func(*pgdriver.Session)) error {
	return pgdriver.WithSession(slot.conn.Conn, func(session *pgdriver.Session) error {
		work(session)
		return nil
	})
}

// createWriteSessions sets up one session for each write function that may run at once. A maxWriters below 1 selects the default.
func (w *writer) createWriteSessions(maxWriters int) {
	if maxWriters < 1 {
		maxWriters = defaultWriters
	}
	w.slots = make([]*writeSession, maxWriters)
	w.free = make(chan *writeSession, maxWriters)
	w.handOver = make(chan *writeSession)
	w.jobSessions = semaphore.NewWeighted(int64(pgdriver.ShareOfJobs(maxWriters)))
	for i := range w.slots {
		w.slots[i] = &writeSession{index: i}
	}
	w.groups = groupCommitter{
		module: w.module, pools: w.pools, committer: &w.committer, timeout: groupTimeout,
		waiting: make(chan *pendingWrite), sending: make(chan struct{}, 1), maxGroupSize: write.MaxBatchSize,
	}
}

// connect opens the database sessions for write functions, and returns them in the order of w.slots.
func (w *writer) connect(ctx context.Context) (conns []sqlconn.DBTX, err error) {
	for _, slot := range w.slots {
		conn, err := w.pools.writing.Conn(ctx)
		if err != nil {
			return nil, err
		}
		slot.conn = &sqlconn.Pinned{Conn: conn}
		conns = append(conns, dollarParamsConn{slot.conn})
		w.free <- slot
	}
	return conns, nil
}

// disconnect closes the sessions for writing. No write may be running.
func (w *writer) disconnect() (err error) {
	for _, slot := range w.slots {
		if slot.conn != nil {
			err = errors.Join(err, slot.conn.Close())
			slot.conn = nil
		}
	}
	for len(w.free) > 0 {
		<-w.free
	}
	return err
}

// write runs a request, retries it after conflicts, and updates the metrics.
func (w *writer) write(ctx context.Context, r *write.Request) error {
	m := w.metrics
	r.MayDelay = !r.RunsOnlyOnce() && r.Origin != sqldriver.FromStatement
	r.QueuedAt = time.Now()
	run := func() error {
		if r.RunsOnlyOnce() {
			return w.attemptWrite(ctx, r)
		}
		return w.retrier.run(ctx, r.Statement, func() error { return w.attemptWrite(ctx, r) })
	}
	var err error
	if r.RunsTwice {
		err = w.trial.run(ctx, r, run)
	}
	if err == nil {
		err = run()
	}
	if r.BegunAt.IsZero() && ctx.Err() != nil {
		m.Abandoned.Inc()
		return write.NotBegunError(w.module, ctx.Err())
	}
	if !r.BegunAt.IsZero() {
		m.QueueWait.Observe(r.BegunAt.Sub(r.QueuedAt).Seconds())
		m.CommitDuration.Observe(time.Since(r.BegunAt).Seconds())
	}
	r.Err = err
	if err != nil {
		m.Failed.Inc()
	} else {
		m.Committed.Inc()
	}
	r.RunAfterCommitCallbacks()
	return err
}

// attemptWrite runs a write, and repeats it in two cases:
//   - The server refused a commit that the write shared with others. The write runs again by itself.
//   - The connection was lost and nothing was committed. The write runs once more, unless it may run only once.
func (w *writer) attemptWrite(ctx context.Context, r *write.Request) error {
	for reconnected := false; ; {
		err := w.runAndCommit(ctx, r)
		if unconfirmed, unknown := errors.AsType[*unconfirmedCommitError](err); unknown {
			switch committed, known := w.committer.resolveUnconfirmedCommit(ctx, unconfirmed.lockKey, r.CommitStatements); {
			case !known:
				return err
			case committed:
				return nil
			}
			err = unconfirmed.cause
		}
		mayReconnect := !reconnected && !r.RunsOnlyOnce()
		switch {
		case errors.Is(err, errGroupNotCommitted):
			r.MayDelay = false
			w.retrier.countRetry()
		case mayReconnect && hasLostOpenConnection(err):
			reconnected = true
			r.MayDelay = false // the combined statements may have taken too long for one response
		default:
			return err
		}
	}
}

// hasLostOpenConnection reports whether the server became unavailable on a connection that had worked, so that a new one may succeed.
func hasLostOpenConnection(err error) bool {
	return postgres.KindOf(err) == postgres.Unavailable && postgres.WasConnected(err)
}

// runAndCommit runs a request's function once, and commits its changes.
func (w *writer) runAndCommit(ctx context.Context, r *write.Request) error {
	if err := w.lease.checkWritable(ctx); err != nil {
		return err
	}
	o := txOptionsFor(ctx, r)
	var held pgdriver.DelayedStatements
	err := w.withTransaction(ctx, r, o, func(slot *writeSession) (err error) {
		held, err = w.runWriteFunction(ctx, r, slot)
		return err
	})
	if held == nil {
		return err
	}
	if err := w.groups.commit(ctx, o, held, r.CommitStatements); !errors.Is(err, errSendAlone) {
		return err
	}
	return w.withTransaction(ctx, r, o, func(slot *writeSession) error {
		return pgdriver.WithSession(slot.conn.Conn, func(session *pgdriver.Session) error {
			session.AttachDelayedStatements(held)
			return w.committer.finishTransaction(ctx, session, r, nil)
		})
	})
}

// txOptionsFor returns the options of a write's transaction. The driver avoids needless table scans only under SERIALIZABLE, where a scan
// conflicts with every write to the table, and for holon's bookkeeping.
func txOptionsFor(ctx context.Context, r *write.Request) pgdriver.TxOptions {
	o := pgdriver.TxOptions{Level: r.Isolation(ctx), MayDelay: r.MayDelay, HasOneStatement: r.Origin == sqldriver.FromStatement}
	o.LocksEarly = !write.IsFreeing(ctx) && !o.HasOneStatement // a single statement publishes no event
	o.AllowSeqScan = o.Level != sql.LevelSerializable && !write.IsFreeing(ctx)
	if pgdriver.PinOf(ctx) != nil { // the session has the module's level, unless its caller has set another
		o.Level = r.Level
		o.AllowSeqScan = true
		o.HasOneStatement = false // a late cancellation would end the session, although the statement has succeeded
	}
	return o
}

// withTransaction waits for a free session, begins a transaction on it, and calls work.
func (w *writer) withTransaction(ctx context.Context, r *write.Request, o pgdriver.TxOptions, work func(*writeSession) error) error {
	if chain := txchain.Of(ctx); chain != nil {
		kept, hasBegun := chain.Session.(chainedSession)
		chain.Session = nil
		chain.HasBegun = hasBegun
		if hasBegun {
			defer r.Gate.InFlight.End()
			defer w.releaseOrKeepSession(ctx, r, kept.slot)
			return work(kept.slot)
		}
	}
	if keyscope.InJob(ctx) && pgdriver.PinOf(ctx) == nil { // a Conn must not wait for the jobs that wait for its locks
		if err := w.jobSessions.Acquire(ctx, 1); err != nil {
			return err
		}
		defer w.jobSessions.Release(1)
	}
	slot, err := w.acquireSession(ctx, r)
	if err != nil {
		return err
	}
	defer w.releaseOrKeepSession(ctx, r, slot) // also runs if the function calls runtime.Goexit
	if err := slot.withDriverSession(func(session *pgdriver.Session) { session.Begin(o) }); err != nil {
		return err
	}
	return work(slot)
}

// runWriteFunction runs the write function on a session. Normally it then commits or rolls back. If the module shares commits, the driver
// has delayed all statements and other writes are running, it returns the statements instead, for a commit together with those writes.
func (w *writer) runWriteFunction(ctx context.Context, r *write.Request, slot *writeSession) (held pgdriver.DelayedStatements, err error) {
	mayShare := r.Gate.SharesCommits || writeflag.MayShareCommit.IsSet(ctx)
	if needsConnectionFirst(r, mayShare) {
		if err := pgdriver.WithSession(slot.conn.Conn, func(session *pgdriver.Session) error { return session.AcquireConn(ctx) }); err != nil {
			return nil, err
		}
	}
	if r.Origin == sqldriver.FromStatement { // while the statement runs, other nodes see its session, even if the lease ends
		if err := w.committer.checkLeaseForCommit(ctx); err != nil {
			return nil, err
		}
	}
	if r.BegunAt.IsZero() {
		r.BegunAt = time.Now()
	}
	r.ResetForRun(ctx)
	r.Slot = slot.index
	r.Session = slot
	err = r.RunAndFlushTallies()
	sessionErr := slot.withDriverSession(func(session *pgdriver.Session) {
		if chain := txchain.Of(ctx); chain != nil {
			session.ChainTo(chain.Next)
		}
		mayJoinGroup := mayShare && !write.IsFreeing(ctx) && r.Isolation(ctx) == r.Gate.Isolation
		if err == nil && mayJoinGroup && r.Gate.Throttle.HasOtherWrites() {
			held = session.DetachDelayedStatements()
		}
		if held == nil {
			err = w.committer.finishTransaction(ctx, session, r, err)
		}
	})
	return held, cmp.Or(sessionErr, err)
}

// needsConnectionFirst reports whether a write must get its connection before its function begins. A function whose statements are not
// delayed needs one anyway. That of moduledb.Queries.Write cannot be cancelled, so it must not wait for one once it has begun.
func needsConnectionFirst(r *write.Request, mayShareCommit bool) bool {
	if !r.MayDelay {
		return true
	}
	return r.UsesBoundQueries() && !mayShareCommit
}

// acquireSession waits for a free session. A write with priority does not queue behind the others. Those still get sessions, because a
// module runs at most eight transactions of event handlers at once, and has 16 sessions by default.
func (w *writer) acquireSession(ctx context.Context, r *write.Request) (slot *writeSession, err error) {
	if pgdriver.PinOf(ctx) != nil && !r.RunsOnlyOnce() { // a statement of a Conn must not wait for the writes that wait for its locks
		conn, err := w.pools.writing.Conn(ctx)
		return &writeSession{index: noBoundQueries, conn: &sqlconn.Pinned{Conn: conn}}, err
	}
	var handOver chan *writeSession
	if write.IsFreeing(ctx) || writeflag.Priority.IsSet(ctx) {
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

// chainedSession is a session that has begun the transaction of a chain's next write. It counts in write.Gate.InFlight.
type chainedSession struct {
	writer *writer
	slot   *writeSession
	gate   *write.Gate
}

// Abandon rolls the transaction back, and releases the session.
func (c chainedSession) Abandon() {
	defer c.gate.InFlight.End()
	defer c.writer.releaseSession(c.slot) // closes the connection if the rollback fails
	_ = pgdriver.WithSession(c.slot.conn.Conn, func(s *pgdriver.Session) error { return s.Rollback(context.Background()) })
}

// releaseOrKeepSession ends a write's use of its session. If the commit has begun the next transaction, the write's chain keeps the session.
func (w *writer) releaseOrKeepSession(ctx context.Context, r *write.Request, slot *writeSession) {
	chain := txchain.Of(ctx)
	var isChained bool
	if chain != nil {
		_ = slot.withDriverSession(func(s *pgdriver.Session) { isChained = s.IsChained() }) // a closed session has no transaction
	}
	if isChained && r.Gate.InFlight.Begin() {
		chain.Session = chainedSession{w, slot, r.Gate}
		return
	}
	w.releaseSession(slot)
}

func (w *writer) releaseSession(slot *writeSession) {
	_ = slot.withDriverSession((*pgdriver.Session).End) // a closed session has no transaction to end
	if slot.index == noBoundQueries {
		_ = slot.conn.Close() // only returns the session to its pool
		return
	}
	select {
	case w.handOver <- slot:
	default:
		w.free <- slot
	}
}
