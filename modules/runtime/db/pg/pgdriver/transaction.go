package pgdriver

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"holon/modules/runtime/db/sqltrace"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/calls/callctx"
)

// TxOptions are the options of [Session.Begin].
type TxOptions struct {
	// Level is the isolation level. With sql.LevelDefault, the server session decides.
	Level sql.IsolationLevel
	// ReadOnly and AllowSeqScan add to the fields of SessionConfig with these names.
	ReadOnly, AllowSeqScan bool
	// LocksEarly saves a round trip for a transaction that is likely to have a CommitStatement with a Proof.
	LocksEarly bool
	// MayDelay lets Exec delay holon's own writes, and those with a context from [WithOneRow] or writeflag.MayRunLate.
	MayDelay bool
	// HasOneStatement sends the COMMIT together with the caller's statement, if that reads or changes rows. It needs AcquireConn.
	HasOneStatement bool
}

// settings returns the settings of a transaction with these options.
func (o *TxOptions) settings(config *SessionConfig) *Settings {
	if !o.AllowSeqScan {
		return &config.Settings
	}
	settings := config.Settings
	settings.AllowSeqScan = true
	return &settings
}

// transaction is the state of a session's open transaction. The zero value means that none is open.
//
// A transaction can save round trips by delaying an INSERT, UPDATE or DELETE. It sends the delayed statements, in order, with the next
// statement that needs the server, or when a caller asks for a row count. If a delayed statement fails, the whole transaction fails
// with that error.
type transaction struct {
	TxOptions
	// begin is the BEGIN statement, which is sent together with the first other statement.
	begin     *statement
	beginSent bool

	// lockKey is the key of an advisory lock that the transaction holds, or 0 for none. With LocksEarly, the transaction takes the lock
	// with its first statement, if that reads or changes rows. Otherwise Commit takes it, if a commit statement has a Proof. Another
	// session can wait for the lock to learn that the transaction has ended.
	lockKey int64

	delayed []*pipelineStep
	// sendsAtOnce overrides MayDelay for the rest of the transaction.
	sendsAtOnce bool
	// failed lists the delayed statements that have failed.
	failed []*pipelineStep

	// next is the first statement of the next transaction, if that should begin with this one's COMMIT. isChained is true in a transaction
	// that has begun so.
	next      *CommitStatement
	isChained bool
	// earlyCommit is nil unless a COMMIT that was sent with a statement has or may have taken effect.
	earlyCommit *commitOutcome

	// changedRows is true if the transaction is known to have changed rows. PostgreSQL then waits for the synchronous standby at the
	// commit. Otherwise the driver may have to force that wait with an extra statement. Changes inside a WITH are not detected, which
	// only costs that extra statement.
	changedRows bool
	// lastErr is the result of Session.Err. Once fatalErr is set, all further statements fail with it.
	lastErr, fatalErr error
}

// maxDelayedStatements limits how many statements a transaction keeps in memory.
const maxDelayedStatements = 1024

// checkDelayed checks the results of delayed statements. The first failure fails the transaction. err is the error of the round trip
// that sent the statements.
func (t *transaction) checkDelayed(delayed []*pipelineStep, err error) error {
	for _, st := range delayed {
		if st.hasFailed() {
			t.failed = append(t.failed, st)
		}
		if !st.done {
			break
		}
	}
	if len(t.failed) == 0 {
		return err
	}
	t.fatalErr = err
	if t.failed[0].done {
		t.fatalErr = &CallerError{t.failed[0].errNotOneRow}
	}
	return t.fatalErr
}

// Begin starts a transaction, without contacting the server yet. The caller must call End afterwards.
func (s *Session) Begin(o TxOptions) {
	s.tx = transaction{TxOptions: o, begin: beginStatement(o.Level, o.ReadOnly || s.sessionConfig.ReadOnly)}
	s.confirmed = false
}

// newAdvisoryLockKey returns a random, non-zero key for a PostgreSQL advisory lock.
func newAdvisoryLockKey() int64 { return rand.Int64() | 1 }

var takeAdvisoryLock = newInternalStatement("SELECT pg_advisory_xact_lock($1)")

func newAdvisoryLockStep(lockKey int64) *pipelineStep {
	return newStep(takeAdvisoryLock, strconv.FormatInt(lockKey, 10))
}

// AdvisoryLockKey returns the key of the advisory lock that the transaction holds, or 0 if it has none. Another session can pass the key to
// [Session.WaitForTransactionEnd], to wait until this transaction has ended.
func (s *Session) AdvisoryLockKey() int64 { return s.tx.lockKey }

// WaitForTransactionEnd waits until another session's transaction has ended on the server. lockKey is the key of the advisory lock that the
// transaction holds.
//
// Call it after the response to a commit was lost, before checking whether the changes exist. The commit may still be running, so
// missing changes would not yet prove a rollback.
func (s *Session) WaitForTransactionEnd(ctx context.Context, lockKey int64) error {
	return s.execute(ctx, newAdvisoryLockStep(lockKey))
}

// AcquireConn borrows the transaction's connection now, instead of at its first statement.
func (s *Session) AcquireConn(ctx context.Context) error { return s.ensureConn(ctx) }

// End finishes the transaction and releases its connection. If the transaction is still open on the server, End closes the connection.
func (s *Session) End() {
	s.readMoreRows(s.streamingRows, false)
	s.tx = transaction{}
	if c := s.conn; c != nil && c.inTransaction() {
		c.close()
	}
	s.releaseConn()
}

// Err returns the error of the transaction's last statement that failed for a reason of its own, even if the statement's caller has
// ignored or replaced that error. No later error replaces a conflict.
func (s *Session) Err() error { return s.tx.lastErr }

type oneRowKey struct{}

// WithOneRow returns a context for a write that must change exactly one row. If Exec delays the write, and it changes another number of
// rows, the transaction fails with errNotOneRow. If Exec does not delay the write, the caller must check the count.
func WithOneRow(ctx context.Context, errNotOneRow error) context.Context {
	return context.WithValue(ctx, oneRowKey{}, errNotOneRow)
}

// Exec runs a statement that returns no rows. If it delays the statement, the result is a *[DelayedResult].
func (s *Session) Exec(ctx context.Context, text string, args []any) (_ driver.Result, err error) {
	traced := sqltrace.Start(ctx, text)
	defer func() { traced.End(err) }()
	st, err := s.newPipelineStep(ctx, text, args)
	if err != nil {
		return nil, err
	}
	if s.tx.canDelay(st) && ctx.Err() == nil {
		st.errNotOneRow, _ = ctx.Value(oneRowKey{}).(error)
		callerAllowsDelay := st.errNotOneRow != nil || st.isOwn || writeflag.MayRunLate.IsSet(ctx)
		if callerAllowsDelay {
			s.tx.delayed = append(s.tx.delayed, st)
			return &DelayedResult{s, ctx, st}, nil
		}
	}
	if st.kind == kindOther { // may be a SAVEPOINT, as in execScript
		s.tx.sendsAtOnce = true
	}
	if err := s.executeCallerStatement(ctx, st); err != nil {
		return nil, err
	}
	return driver.RowsAffected(st.tag.RowsAffected()), nil
}

// canDelay reports whether the transaction can hold st back until its next round trip.
func (t *transaction) canDelay(st *pipelineStep) bool {
	switch {
	case !t.MayDelay, t.sendsAtOnce, t.fatalErr != nil:
		return false
	case len(t.delayed) >= maxDelayedStatements:
		return false
	}
	return st.kind == kindModify && st.textEffects&changesState == 0
}

// DelayedResult is the result of a statement that Exec has delayed until the next round trip.
type DelayedResult struct {
	session *Session
	ctx     context.Context
	step    *pipelineStep
}

// LastInsertId returns an error, because PostgreSQL does not support it.
func (*DelayedResult) LastInsertId() (int64, error) {
	return driver.RowsAffected(0).LastInsertId()
}

// RowsAffected sends the delayed statements, and returns the number of rows that this statement has changed. The caller must have
// exclusive use of the session.
func (r *DelayedResult) RowsAffected() (int64, error) {
	if !r.step.done {
		if err := r.session.execute(context.WithoutCancel(r.ctx)); err != nil {
			return 0, err
		}
	}
	return r.step.tag.RowsAffected(), nil
}

// FinalRowsAffected returns the number of changed rows once the transaction has ended. It does not use the session.
func (r *DelayedResult) FinalRowsAffected() (int64, error) {
	if !r.step.done {
		return 0, ErrRolledBack
	}
	return r.step.tag.RowsAffected(), nil
}

// Flush sends the statements that Exec has delayed to save round trips.
func (s *Session) Flush(ctx context.Context) error {
	if len(s.tx.delayed) == 0 {
		return s.tx.fatalErr
	}
	return s.execute(ctx)
}

// DelayedStatements are writes that one session has delayed, and that any session with the same schema can send instead. They come from a
// transaction that has sent nothing to the server yet.
type DelayedStatements []*pipelineStep

// DetachDelayedStatements removes and returns the statements that Exec has delayed, so that another session can run them. It returns
// nil if there are none, or if the transaction has already sent something or has failed.
func (s *Session) DetachDelayedStatements() DelayedStatements {
	t := &s.tx
	if t.beginSent || t.fatalErr != nil {
		return nil
	}
	delayed := t.delayed
	t.delayed = nil
	return delayed
}

// AttachDelayedStatements adds the unsent statements of another session to this session's transaction. The next Flush sends them.
func (s *Session) AttachDelayedStatements(delayed DelayedStatements) {
	s.tx.delayed = append(s.tx.delayed, delayed...)
}

// HasFailed reports whether one of the given delayed statements has failed in this transaction. nil stands for all of them.
func (s *Session) HasFailed(delayed DelayedStatements) bool {
	return slices.ContainsFunc(s.tx.failed, func(st *pipelineStep) bool { return delayed == nil || slices.Contains(delayed, st) })
}

// CommitStatement is a statement that is sent in the same round trip as COMMIT.
type CommitStatement struct {
	SQL  string
	Args []any
	// Row is called for each row of the result. It is nil for a statement that returns no rows.
	Row func(scan func(into ...any) error) error
	// Proof is an optional test statement, for the case that the response to the commit is lost. It must violate a unique index if the
	// transaction was committed, and succeed otherwise. An INSERT of the same key is an example. Proven holds the arguments of the
	// test statement. This driver never runs it; package pg does.
	Proof  string
	Proven []any
	// Values are the context values of the statement's author. A commit that several writes share has no such context.
	Values string
}

// The code below keeps a transaction from relying on data that a failover could lose.
//
// Such data can be visible on the primary. A commit is first written to the primary's disk, and then waits for the synchronous
// standby. If that wait is cancelled, or the primary restarts, other sessions can read data that the standby lacks.
//
// The standby receives commits in order. So once it has confirmed a session's own commit, it also has all data that the session read
// before. PostgreSQL waits for that confirmation only if the transaction has written something, so a transaction that only reads must
// force a write.

// forceStandbyWait makes PostgreSQL wait for the synchronous standby at the commit of a transaction that has changed nothing. It takes
// a shared row lock, which is the cheapest way to write to the write-ahead log, and blocks no other transaction. Without a synchronous
// standby it writes nothing. It needs the table holon_store, which every module's schema has.
var forceStandbyWait = newInternalStatement(`SELECT FROM holon_store WHERE current_setting('synchronous_standby_names') <> '' FOR KEY SHARE` + OwnStatementSuffix)

// forceStandbyWaitUnlessReadOnly is slower than forceStandbyWait, and is for a caller who may have made the transaction read-only. Such a
// transaction does not wait, like any other read.
var forceStandbyWaitUnlessReadOnly = newInternalStatement(`DO $$ BEGIN IF NOT current_setting('transaction_read_only')::bool THEN
	PERFORM` + strings.TrimPrefix(forceStandbyWait.text, "SELECT") + "\n; END IF; END $$" + OwnStatementSuffix)

// selectStandby returns a row if the server has a synchronous standby.
var selectStandby = newInternalStatement(`SELECT WHERE current_setting('synchronous_standby_names') <> ''`)

func newStandbyWaitStep(c *conn) *pipelineStep {
	if c.state.effects&asksForReadOnly != 0 {
		return newStep(forceStandbyWaitUnlessReadOnly)
	}
	return newStep(forceStandbyWait)
}

// Commit sends any delayed statements, and then sends the given statements and COMMIT in one round trip. With waitForStandby, it waits
// for the synchronous standby even if no row was changed. If outcomeUnknown is true, the transaction may have been committed in spite
// of the error. See also ChainTo and HasSentCommit.
func (s *Session) Commit(ctx context.Context, statements []CommitStatement, waitForStandby bool) (outcomeUnknown bool, err error) {
	t := &s.tx
	if t.earlyCommit != nil {
		return t.earlyCommit.isUnknown, t.earlyCommit.err
	}
	if err := s.Flush(ctx); err != nil {
		return false, err
	}
	if !t.beginSent && len(statements) == 0 && (s.conn == nil || !s.conn.inTransaction()) {
		s.confirmed = true // nothing was sent to the server
		return false, nil
	}
	if err := s.ensureConn(ctx); err != nil {
		return false, err
	}
	if s.conn.pg.TxStatus() == txStatusFailed {
		return false, ErrRolledBack
	}
	if t.lockKey == 0 && slices.ContainsFunc(statements, func(l CommitStatement) bool { return l.Proof != "" }) {
		t.LocksEarly = false
		t.lockKey = newAdvisoryLockKey() // the server must hold the lock before the commit is sent
		if err := s.execute(ctx, newAdvisoryLockStep(t.lockKey)); err != nil {
			return false, err
		}
	}
	steps := make([]*pipelineStep, len(statements), len(statements)+2)
	for i, l := range statements {
		if steps[i], err = s.newPipelineStep(callctx.WithEncodedValues(ctx, l.Values), l.SQL, l.Args); err != nil {
			return false, err
		}
		steps[i].onRow, t.changedRows = l.Row, t.changedRows || l.Proof != "" // a statement with a proof inserts a row
	}
	if waitForStandby && !t.changedRows {
		steps = append(steps, newStandbyWaitStep(s.conn))
	}
	next, opening, err := s.stepsToBeginNext(ctx)
	if err != nil {
		return false, err
	}
	outcome := s.sendCommit(ctx, steps, opening)
	if outcome.err != nil {
		return outcome.isUnknown, outcome.err
	}
	if opening != nil {
		if first := opening[len(opening)-1]; first.done && first.rowErr == nil {
			next.changedRows = first.tag.RowsAffected() > 0
			s.tx = next
			return false, nil
		}
		_ = s.Rollback(ctx) // the next transaction begins anew, and gets its own error
	}
	s.confirmed = waitForStandby || t.changedRows
	return false, nil
}

// commitOutcome is the result of a COMMIT. If isUnknown is true, the transaction may have been committed in spite of the error.
type commitOutcome struct {
	err       error
	isUnknown bool
}

// sendCommit sends the last statements of the transaction, its COMMIT, and the opening of the next transaction in one round trip.
func (s *Session) sendCommit(ctx context.Context, last, opening []*pipelineStep) commitOutcome {
	c := s.conn
	end := newStep(commitCommand)
	c.standbyWaitCancelled = false
	err := s.execute(ctx, append(append(last, end), opening...)...)
	isFromServer := errorCode(err) != "" && !strings.HasPrefix(errorCode(err), "08") // a pooler reports a lost server in class 08
	switch onlyNextHasFailed := end.done && len(opening) > 0 && !c.pg.IsClosed(); {
	case isFromServer && slices.ContainsFunc(last, (*pipelineStep).hasFailed), errors.Is(err, ErrHarmfulTransaction) && !end.done:
		return commitOutcome{err: err}
	case err != nil && !onlyNextHasFailed:
		return commitOutcome{err, end.done || c.pg.IsClosed()}
	case c.standbyWaitCancelled:
		return commitOutcome{ErrUnconfirmed, true}
	}
	for _, st := range last {
		if st.rowErr != nil {
			return commitOutcome{st.rowErr, true}
		}
	}
	return commitOutcome{}
}

// ChainTo asks Commit to begin another transaction with the same options, whose first statement is the INSERT first. Call IsChained
// afterwards.
func (s *Session) ChainTo(first *CommitStatement) {
	s.tx.next = first
	s.tx.isChained = false
}

// IsChained reports whether Commit has begun the transaction of ChainTo, and has run its first statement.
func (s *Session) IsChained() bool { return s.tx.isChained }

// stepsToBeginNext returns the transaction of ChainTo, and the statements that open it. It returns none if the session must be cleaned
// first, or if the commit may fail because of the caller's read-only mode.
func (s *Session) stepsToBeginNext(ctx context.Context) (next transaction, opening []*pipelineStep, err error) {
	t := &s.tx
	if t.next == nil || s.conn.state.effects&(changesSession|asksForReadOnly) != 0 {
		return next, nil, nil
	}
	first, err := s.newPipelineStep(ctx, t.next.SQL, t.next.Args)
	if err != nil {
		return next, nil, err
	}
	first.onRow = t.next.Row
	next = transaction{TxOptions: t.TxOptions, begin: t.begin, beginSent: true, isChained: true, lockKey: newAdvisoryLockKey()}
	opening = []*pipelineStep{newStep(t.begin)}
	if s.conn.pendingSettings == nil { // otherwise the COMMIT keeps them
		opening = s.stepsToBeginTransaction(t.begin, first.kind)
	}
	return next, append(opening, newAdvisoryLockStep(next.lockKey), first), nil
}

// executeCallerStatement runs st by the cheapest way that its transaction allows.
func (s *Session) executeCallerStatement(ctx context.Context, st *pipelineStep) error {
	switch {
	case s.tx.HasOneStatement && st.kind != kindOther && s.conn != nil:
		return s.executeAndCommit(ctx, st)
	case st.rows != nil:
		return st.batcher.execute(ctx, s, st)
	}
	return s.execute(ctx, st)
}

// executeAndCommit runs the only statement of a transaction, and commits in the same round trip. So the statement's locks are not held
// while a response crosses the network.
func (s *Session) executeAndCommit(ctx context.Context, st *pipelineStep) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	stopWatching := s.conn.cancelOnServer(ctx)
	uncancelled := context.WithoutCancel(ctx)
	standby := newStep(selectStandby)
	outcome := s.sendCommit(uncancelled, []*pipelineStep{standby, st}, nil)
	if outcome.err == nil && !s.tx.changedRows && standby.tag.RowsAffected() > 0 {
		outcome.err = s.WaitForStandby(uncancelled)
		outcome.isUnknown = outcome.err != nil // a function may have written
	}
	if wasCancelled := stopWatching(); wasCancelled && outcome.err != nil {
		outcome.err = errors.Join(ctx.Err(), errors.New(outcome.err.Error())) // the server's code would look like a timeout of its own
		s.tx.lastErr = outcome.err
	}
	if outcome.err == nil || outcome.isUnknown {
		s.tx.earlyCommit = &outcome
	}
	return outcome.err
}

// HasSentCommit reports whether it is too late for a rollback, because of HasOneStatement. Commit then only returns the outcome.
func (s *Session) HasSentCommit() bool { return s.tx.earlyCommit != nil }

// Rollback rolls the transaction back, and discards the statements that were not sent yet.
func (s *Session) Rollback(ctx context.Context) error {
	s.readMoreRows(s.streamingRows, false)
	s.tx.delayed = nil
	if s.conn == nil || !s.conn.inTransaction() {
		return nil
	}
	steps := []*pipelineStep{{statement: rollbackCommand}}
	return s.updateAfterRoundTrip(ctx, steps, false, s.conn.run(ctx, steps...))
}

// WaitForStandby waits until the synchronous standby, if there is one, has all data that the session has read. It first rolls back the
// transaction, if that is still open. It uses the connection that read the data, because another connection may lead to a new primary.
func (s *Session) WaitForStandby(ctx context.Context) error {
	s.readMoreRows(s.streamingRows, false)
	if s.confirmed || s.tx.begin != nil && !s.tx.beginSent {
		return nil
	}
	c := s.conn
	if c == nil {
		return cmp.Or(s.tx.fatalErr, s.connLostErr, errors.New("the session has no connection"))
	}
	var steps []*pipelineStep
	if c.inTransaction() {
		steps, c.pendingSettings = append(steps, &pipelineStep{statement: rollbackCommand}), nil
	}
	steps = append(append(steps, s.stepsToBeginTransaction(beginReadCommitted, kindSelect)...), newStandbyWaitStep(c), &pipelineStep{statement: commitCommand})
	c.standbyWaitCancelled = false
	err := c.run(ctx, steps...)
	if err == nil && c.standbyWaitCancelled {
		err = ErrUnconfirmed
	}
	if err = s.updateAfterRoundTrip(ctx, nil, true, err); err != nil {
		return fmt.Errorf("wait for the standby to confirm the data that was read: %w", err)
	}
	return nil
}
