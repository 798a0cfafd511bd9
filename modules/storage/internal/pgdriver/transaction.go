package pgdriver

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
)

// transaction is the state of a session's open transaction. The zero value means that none is open.
//
// A speculative transaction saves round trips by guessing. It holds back each INSERT, UPDATE and DELETE, and tells the caller that one
// row has changed. It sends the held statements, in order, with the next statement that needs the server. Before it commits, it
// compares each guess with the real count, and fails with ErrSpeculation if a guess was wrong. So a caller whose transaction commits
// has seen the same results as without speculation.
type transaction struct {
	// begin is the BEGIN statement, which is sent together with the first other statement.
	begin     *statement
	beginSent bool

	// lockKey is the key of an advisory lock that the transaction takes in its first round trip, or 0 for none. Another session can
	// wait for that lock to learn that the transaction has ended.
	lockKey int64

	speculative bool
	held        []*pipelineStep
	// mispredicted are the delayed statements whose guessed result was wrong: they failed, or did not change exactly one row.
	mispredicted []*pipelineStep

	// changedRows is true if a statement is known to have changed rows, so that the commit waits for the synchronous standby by
	// itself. Changes inside a WITH are not detected, which only costs an unnecessary statement to force that wait.
	changedRows bool
	// firstErr is the first error of a statement. Once fatalErr is set, all further statements fail with it.
	firstErr, fatalErr error
}

// maxHeldStatements limits how many statements a transaction delays, while it reports one changed row for each. Without the limit, a
// caller that repeats a statement until it changes no row would loop forever.
const maxHeldStatements = 1024

// verifyGuessedRowCounts checks the row counts that were guessed for delayed statements against their real results. err is the error of the round
// trip that sent the statements. A wrong guess or a failed statement fails the transaction with ErrSpeculation.
func (t *transaction) verifyGuessedRowCounts(held []*pipelineStep, err error) error {
	for _, st := range held {
		if !st.done {
			t.mispredicted = append(t.mispredicted, st)
			break
		}
		if st.speculated && st.tag.RowsAffected() != 1 {
			t.mispredicted = append(t.mispredicted, st)
		}
	}
	switch {
	case len(t.mispredicted) == 0:
		return err
	case err == nil:
		t.fatalErr = ErrSpeculation
	default:
		t.fatalErr = fmt.Errorf("%w: %w", err, ErrSpeculation)
	}
	return t.fatalErr
}

// Begin starts a transaction without a round trip. The transaction is SERIALIZABLE unless readCommitted is set. If speculative is set,
// Exec may delay statements and guess their row counts. The caller must call End afterwards.
func (s *Session) Begin(readCommitted, speculative bool) {
	s.tx, s.confirmed = transaction{begin: beginStatement(s.role.ReadOnly, readCommitted), speculative: speculative}, false
	if !readCommitted {
		s.tx.lockKey = newLockKey()
	}
}

// newLockKey returns a random key that is never 0.
func newLockKey() int64 { return rand.Int64() | 1 }

var takeAdvisoryLock = builtInStatement("SELECT pg_advisory_xact_lock($1)")

func newAdvisoryLockStep(lockKey int64) *pipelineStep {
	return &pipelineStep{statement: takeAdvisoryLock, values: [][]byte{strconv.AppendInt(nil, lockKey, 10)}}
}

// LockKey returns the key with which another session can wait for the end of this transaction. See [Session.AwaitTransaction].
func (s *Session) LockKey() int64 { return s.tx.lockKey }

// AwaitTransaction waits until the transaction with the given lock key has ended on the server. If the response to a commit was lost,
// the commit may still be in flight. Until the transaction has ended, the absence of its changes does not prove a rollback.
func (s *Session) AwaitTransaction(ctx context.Context, lockKey int64) error {
	return s.execute(ctx, newAdvisoryLockStep(lockKey))
}

// StopDelayingStatements makes Exec send the transaction's further statements at once, instead of delaying them and guessing their row
// counts.
func (s *Session) StopDelayingStatements() { s.tx.speculative = false }

// AcquireConn borrows the transaction's connection now, instead of at its first statement.
func (s *Session) AcquireConn(ctx context.Context) error { return s.ensureConn(ctx) }

// End finishes the transaction and releases its connection. If the transaction is still open on the server, End closes the connection.
func (s *Session) End() {
	s.continueReading(s.streamingRows, false)
	s.tx = transaction{}
	if c := s.conn; c != nil && c.inTransaction() {
		c.close()
	}
	s.releaseConn()
}

// Err returns the first error of a statement in the transaction. The code that ran the statement may have replaced or ignored that
// error.
func (s *Session) Err() error { return s.tx.firstErr }

// Exec runs a statement that returns no rows. In a transaction that was begun as speculative, Exec may delay an INSERT, UPDATE or
// DELETE until the next round trip.
func (s *Session) Exec(ctx context.Context, text string, args []any) (driver.Result, error) {
	st, err := s.newStep(ctx, text, args)
	if err != nil {
		return nil, err
	}
	if t := &s.tx; t.speculative && st.kind == kindModify && len(t.held) < maxHeldStatements && t.fatalErr == nil && ctx.Err() == nil {
		t.held = append(t.held, st)
		return &heldResult{s, ctx, st}, nil
	}
	if st.kind == kindOther { // may be a SAVEPOINT, as in execScript
		s.StopDelayingStatements()
	}
	if err := s.execute(ctx, st); err != nil {
		return nil, err
	}
	return driver.RowsAffected(st.tag.RowsAffected()), nil
}

// heldResult is the result of a statement that Exec has delayed until the next round trip.
type heldResult struct {
	session *Session
	ctx     context.Context
	step    *pipelineStep
}

// LastInsertId returns an error, because PostgreSQL does not support it.
func (*heldResult) LastInsertId() (int64, error) { return driver.RowsAffected(0).LastInsertId() }

// RowsAffected returns 1 as a guess if the statement has not been sent yet, and otherwise the real count. If that guess is often wrong
// for this statement, RowsAffected sends the delayed statements now and returns the real count.
func (r *heldResult) RowsAffected() (int64, error) {
	if !r.step.done {
		if r.step.usuallyChangesOneRow() {
			r.step.speculated = true
			return 1, nil
		}
		if err := r.session.execute(r.ctx); err != nil {
			return 0, err
		}
	}
	return r.step.tag.RowsAffected(), nil
}

// Flush sends the statements that Exec has delayed, and verifies the row counts that were guessed for them.
func (s *Session) Flush(ctx context.Context) error {
	if len(s.tx.held) == 0 {
		return s.tx.fatalErr
	}
	return s.execute(ctx)
}

// HeldStatements are the delayed statements of a transaction that has sent nothing to the server yet. Any session with the same schema
// can execute them.
type HeldStatements struct{ steps []*pipelineStep }

// DetachHeldStatements removes and returns the statements that Exec has delayed, so that another session can run them. It returns nil unless the
// transaction is speculative, has not failed, and has sent nothing yet.
func (s *Session) DetachHeldStatements() *HeldStatements {
	t := &s.tx
	if !t.speculative || t.beginSent || t.fatalErr != nil || len(t.held) == 0 {
		return nil
	}
	held := &HeldStatements{t.held}
	t.held = nil
	return held
}

// AttachHeldStatements adds statements that were taken from another session to this session's transaction. The next Flush sends them.
func (s *Session) AttachHeldStatements(held *HeldStatements) {
	s.tx.held = append(s.tx.held, held.steps...)
}

// HasWrongRowCountGuess reports whether the guessed result was wrong for any statement in held. That is so if the statement has failed in this
// transaction, or did not change the one row that its caller was told.
func (s *Session) HasWrongRowCountGuess(held *HeldStatements) bool {
	return slices.ContainsFunc(s.tx.mispredicted, func(st *pipelineStep) bool { return slices.Contains(held.steps, st) })
}

// CommitStatement is a statement that is sent in the same round trip as COMMIT. Row is called for each row of its result. Proof is SQL
// with the arguments Proven, which shows after a lost connection whether the commit has succeeded. The type mirrors
// postgres.CommitStatement.
type CommitStatement struct {
	SQL    string
	Args   []any
	Row    func(scan func(into ...any) error) error
	Proof  string
	Proven []any
}

// The code below ensures that a transaction does not rely on data that a failover could lose.
//
// A commit waits for the synchronous standby after the primary has written it to disk. If that wait is cancelled, or the primary
// restarts, other sessions can read the commit although the standby lacks it. The standby receives commits in order. So what a session
// has read is safe once the standby has confirmed a later commit of that session. PostgreSQL waits for the standby only if the
// transaction has written something, so a transaction that only reads must force a write.

// forceStandbyWait is the cheapest statement that makes a commit wait for the standby: a shared row lock is written to the write-ahead
// log, and blocks no other transaction. Without a synchronous standby it writes nothing. The session's schema must belong to a module.
var forceStandbyWait = builtInStatement(`SELECT FROM holon_store WHERE current_setting('synchronous_standby_names') <> '' FOR KEY SHARE`)

// Commit sends any delayed statements, and then sends the given statements and COMMIT in one round trip. With waitForStandby, it waits
// for the synchronous standby even if no row was changed. If outcomeUnknown is true, the transaction may have been committed in spite
// of the error.
func (s *Session) Commit(ctx context.Context, statements []CommitStatement, waitForStandby bool) (outcomeUnknown bool, err error) {
	t := &s.tx
	if err := s.Flush(ctx); err != nil {
		return false, err
	}
	if !t.beginSent && len(statements) == 0 && (s.conn == nil || !s.conn.inTransaction()) {
		s.confirmed = true // nothing was sent to the server
		return false, nil
	}
	if (!t.beginSent || t.lockKey == 0) && slices.ContainsFunc(statements, func(l CommitStatement) bool { return l.Proof != "" }) {
		t.lockKey = newLockKey() // the server must hold the lock before the commit is sent
		if err := s.execute(ctx, newAdvisoryLockStep(t.lockKey)); err != nil {
			return false, err
		}
	}
	steps := make([]*pipelineStep, len(statements), len(statements)+2)
	for i, l := range statements {
		if steps[i], err = s.newStep(ctx, l.SQL, l.Args); err != nil {
			return false, err
		}
		steps[i].onRow, t.changedRows = l.Row, t.changedRows || l.Proof != "" // a statement with a proof inserts a row
	}
	if err := s.ensureConn(ctx); err != nil {
		return false, err
	}
	if s.conn.pg.TxStatus() == txStatusFailed {
		return false, ErrRolledBack
	}
	if waitForStandby && !t.changedRows {
		steps = append(steps, &pipelineStep{statement: forceStandbyWait})
	}
	c, end := s.conn, &pipelineStep{statement: commitCommand}
	c.standbyWaitCancelled = false
	if err := s.execute(ctx, append(steps, end)...); err != nil {
		return end.done || c.pg.IsClosed(), err
	}
	if c.standbyWaitCancelled {
		return true, ErrUnconfirmed
	}
	for _, st := range steps {
		if st.rowErr != nil {
			return true, st.rowErr
		}
	}
	s.confirmed = waitForStandby || t.changedRows
	return false, nil
}

// Rollback rolls the transaction back, and discards the statements that were not sent yet.
func (s *Session) Rollback(ctx context.Context) error {
	s.continueReading(s.streamingRows, false)
	s.tx.held = nil
	if s.conn == nil || !s.conn.inTransaction() {
		return nil
	}
	steps := []*pipelineStep{{statement: rollbackCommand}}
	return s.applyResults(ctx, steps, false, s.conn.run(ctx, steps...))
}

// WaitForStandby rolls back the transaction if it is still open. It then waits until the synchronous standby, if there is one, has all data
// that the session has read. It must use the connection that read the data, because another connection may lead to a new primary.
func (s *Session) WaitForStandby(ctx context.Context) error {
	s.continueReading(s.streamingRows, false)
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
	steps = append(append(steps, s.beginSteps(beginReadCommitted)...), &pipelineStep{statement: forceStandbyWait}, &pipelineStep{statement: commitCommand})
	c.standbyWaitCancelled = false
	err := c.run(ctx, steps...)
	if err == nil && c.standbyWaitCancelled {
		err = ErrUnconfirmed
	}
	if err = s.applyResults(ctx, nil, true, err); err != nil {
		return fmt.Errorf("wait for the standby to confirm the data that was read: %w", err)
	}
	return nil
}
