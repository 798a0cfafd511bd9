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

	"holon/modules/storage/internal/sqltrace"
)

// transaction is the state of a session's open transaction. The zero value means that none is open.
//
// A speculative transaction saves round trips by guessing. It delays each INSERT, UPDATE and DELETE, and tells the caller that one
// row has changed. It sends the delayed statements, in order, with the next statement that needs the server. Before it commits, it
// compares each guess with the real count, and fails with ErrSpeculation if a guess was wrong. So a caller whose transaction commits
// has seen the same results as without speculation.
//
// After [Session.StopGuessing] the transaction still delays statements, but sends them as soon as a caller asks for a row count. Only
// an error then comes late.
type transaction struct {
	// begin is the BEGIN statement, which is sent together with the first other statement.
	begin     *statement
	beginSent bool

	// lockKey is the key of an advisory lock that the transaction holds, or 0 for none. A SERIALIZABLE transaction from Begin takes
	// the lock in its first round trip. Any other takes it in Commit, if a commit statement has a Proof. Another session can wait for
	// the lock to learn that the transaction has ended.
	lockKey int64

	speculative, guessingStopped bool
	delayed                      []*pipelineStep
	// parts are sent before delayed. partIsUnsent is true from BeginPart until the next round trip.
	parts        []*Part
	partIsUnsent bool
	// mispredicted lists the statements for which the driver has wrongly assumed success. The driver delays writes, and guesses that
	// each will change one row. These statements then failed, or changed another number of rows.
	mispredicted []*pipelineStep

	// changedRows is true if the transaction is known to have changed rows. PostgreSQL then waits for the synchronous standby at the
	// commit. Otherwise the driver may have to force that wait with an extra statement. Changes inside a WITH are not detected, which
	// only costs that extra statement.
	changedRows bool
	// firstErr is the first error of a statement. Once fatalErr is set, all further statements fail with it.
	firstErr, fatalErr error
}

// maxDelayedStatements limits how many statements a transaction delays. The driver reports one changed row for each delayed statement.
// Without the limit, a caller that repeats a statement until it changes no row would loop forever.
const maxDelayedStatements = 1024

// verifyGuessedRowCounts checks the results of statements that were delayed to save round trips. Their callers may already have been
// told that one row changed. If that was wrong or a statement has failed, the transaction fails with ErrSpeculation. err is the error
// of the round trip that sent the statements.
func (t *transaction) verifyGuessedRowCounts(delayed []*pipelineStep, err error) error {
	for _, st := range delayed {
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

// Begin starts a transaction, without contacting the server yet. The caller must call End afterwards. The transaction is SERIALIZABLE
// unless readCommitted is set. If speculative is set, Exec may save round trips: it delays a write, and reports one changed row as a
// guess.
func (s *Session) Begin(readCommitted, speculative bool) {
	s.tx, s.confirmed = transaction{begin: beginStatement(s.sessionConfig.ReadOnly, readCommitted), speculative: speculative}, false
	if !readCommitted {
		s.tx.lockKey = newAdvisoryLockKey()
	}
}

// newAdvisoryLockKey returns a random, non-zero key for a PostgreSQL advisory lock.
func newAdvisoryLockKey() int64 { return rand.Int64() | 1 }

var takeAdvisoryLock = newInternalStatement("SELECT pg_advisory_xact_lock($1)")

func newAdvisoryLockStep(lockKey int64) *pipelineStep {
	return &pipelineStep{statement: takeAdvisoryLock, values: [][]byte{strconv.AppendInt(nil, lockKey, 10)}}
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

// StopDelayingStatements makes Exec send the transaction's further statements at once, instead of delaying them and guessing their row
// counts.
func (s *Session) StopDelayingStatements() { s.tx.speculative = false }

// StopGuessing makes the transaction report only true row counts. Exec still delays statements.
func (s *Session) StopGuessing() { s.tx.guessingStopped = true }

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

// Err returns the first error of any statement in the transaction, even if the statement's caller has ignored or replaced that error.
func (s *Session) Err() error { return s.tx.firstErr }

// Exec runs a statement that returns no rows. If [Session.Begin] has allowed it, Exec delays an INSERT, UPDATE or DELETE until the
// next round trip, and reports one changed row as a guess.
func (s *Session) Exec(ctx context.Context, text string, args []any) (_ driver.Result, err error) {
	traced := sqltrace.Start(ctx, text)
	defer func() { traced.End(err) }()
	st, err := s.newPipelineStep(ctx, text, args)
	if err != nil {
		return nil, err
	}
	if t := &s.tx; t.speculative && st.kind == kindModify && len(t.delayed) < maxDelayedStatements && t.fatalErr == nil && ctx.Err() == nil {
		t.delayed = append(t.delayed, st)
		return &DelayedResult{s, ctx, st}, nil
	}
	if st.kind == kindOther { // may be a SAVEPOINT, as in execScript
		s.StopDelayingStatements()
	}
	if err := s.execute(ctx, st); err != nil {
		return nil, err
	}
	return driver.RowsAffected(st.tag.RowsAffected()), nil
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

// RowsAffected returns the number of changed rows. If the statement has not been sent yet, it guesses 1, to save a round trip. For a
// statement whose guesses were often wrong, it instead sends the delayed statements now, and returns the real count. The caller
// must have exclusive use of the session.
func (r *DelayedResult) RowsAffected() (int64, error) {
	if !r.step.done {
		if !r.session.tx.guessingStopped && r.step.usuallyChangesOneRow() {
			r.step.speculated = true
			return 1, nil
		}
		if err := r.session.execute(r.ctx); err != nil {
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

// Flush sends the statements that Exec has delayed to save round trips. It fails if a row count that was reported in advance turns out
// to be wrong.
func (s *Session) Flush(ctx context.Context) error {
	if len(s.tx.delayed) == 0 && len(s.tx.parts) == 0 {
		return s.tx.fatalErr
	}
	return s.execute(ctx)
}

// BeginPart marks the start of a series of statements for [Session.EndPart].
func (s *Session) BeginPart() { s.tx.partIsUnsent = s.tx.beginSent && len(s.tx.delayed) == 0 }

// EndPart makes a [Part] of the statements since BeginPart. It returns nil if any of them was sent, or was given a guessed result.
func (s *Session) EndPart() *Part {
	t := &s.tx
	if !t.partIsUnsent || slices.ContainsFunc(t.delayed, func(st *pipelineStep) bool { return st.speculated }) {
		return nil
	}
	p := &Part{steps: t.delayed}
	if t.delayed = nil; len(p.steps) > 0 {
		t.parts = append(t.parts, p)
	}
	return p
}

// DelayedStatements are writes that one session has delayed, and that any session with the same schema can send instead. They come from a
// transaction that has sent nothing to the server yet.
type DelayedStatements struct{ steps []*pipelineStep }

// DetachDelayedStatements removes and returns the statements that Exec has delayed, so that another session can run them. It returns
// nil if there are none, or if the transaction has already sent something, has failed, or no longer delays statements.
func (s *Session) DetachDelayedStatements() *DelayedStatements {
	t := &s.tx
	if !t.speculative || t.beginSent || t.fatalErr != nil || len(t.delayed) == 0 {
		return nil
	}
	delayed := &DelayedStatements{t.delayed}
	t.delayed = nil
	return delayed
}

// AttachDelayedStatements adds the unsent statements of another session to this session's transaction. The next Flush sends them.
func (s *Session) AttachDelayedStatements(delayed *DelayedStatements) {
	s.tx.delayed = append(s.tx.delayed, delayed.steps...)
}

// HasWrongRowCountGuess reports whether one of the given delayed statements had an unexpected result in this transaction. Either the
// statement failed, or its caller was wrongly told that it changed one row.
func (s *Session) HasWrongRowCountGuess(delayed *DelayedStatements) bool {
	return slices.ContainsFunc(s.tx.mispredicted, func(st *pipelineStep) bool { return slices.Contains(delayed.steps, st) })
}

// CommitStatement is a statement that is sent in the same round trip as COMMIT. The type mirrors postgres.CommitStatement.
//
// Row is called for each row of the result. Proof is a second SQL statement, and Proven are its arguments. This driver never runs
// Proof. Package storage runs it if the outcome of the commit is unknown, to find out whether the commit has succeeded.
type CommitStatement struct {
	SQL    string
	Args   []any
	Row    func(scan func(into ...any) error) error
	Proof  string
	Proven []any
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
var forceStandbyWait = newInternalStatement(`SELECT FROM holon_store WHERE current_setting('synchronous_standby_names') <> '' FOR KEY SHARE`)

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
		t.lockKey = newAdvisoryLockKey() // the server must hold the lock before the commit is sent
		if err := s.execute(ctx, newAdvisoryLockStep(t.lockKey)); err != nil {
			return false, err
		}
	}
	steps := make([]*pipelineStep, len(statements), len(statements)+2)
	for i, l := range statements {
		if steps[i], err = s.newPipelineStep(ctx, l.SQL, l.Args); err != nil {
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
	s.readMoreRows(s.streamingRows, false)
	s.tx.delayed, s.tx.parts = nil, nil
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
	steps = append(append(steps, s.stepsToBeginTransaction(beginReadCommitted)...), &pipelineStep{statement: forceStandbyWait}, &pipelineStep{statement: commitCommand})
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
