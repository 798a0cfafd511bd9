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

// transaction is a session's open transaction. The zero value is none.
//
// One that guesses holds its INSERT, UPDATE and DELETE statements back, and answers each with "one row changed". They go out in their order
// with the next statement that needs the server, and the commit is sent only after each guess has come true. So whoever made them has seen
// what he would have seen otherwise, or the transaction fails with ErrGuess.
type transaction struct {
	// begin goes out with the first statement; begun says that it has.
	begin     *statement
	beginSent bool

	// lockKey is the key of an advisory lock that the transaction holds from its first message on, 0 for none. See Await.
	lockKey int64

	speculative bool
	held        []*step
	// mispredicted are the held steps that did not turn out as was guessed.
	mispredicted []*step

	// changedRows says that a statement has changed rows. One that hides its changes, as in a WITH, costs a needless touch.
	changedRows bool
	// firstErr is the first error of a statement. over is the error of all further ones.
	firstErr, fatalErr error
}

// maxHeldStatements is how many statements are held back at most. It also ends a loop that repeats a statement until it changes nothing.
const maxHeldStatements = 1024

// verifyHeld compares the results of steps that were held back with the guesses. err is that of the message that they went with.
func (t *transaction) verifyHeld(held []*step, err error) error {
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
		t.fatalErr = ErrGuess
	default:
		t.fatalErr = fmt.Errorf("%w: %w", err, ErrGuess)
	}
	return t.fatalErr
}

// Begin begins a transaction, which costs no message of its own. See Role for loose. End must follow.
func (s *Session) Begin(readCommitted, speculative bool) {
	s.tx, s.confirmed = transaction{begin: beginStatement(s.role.Reads, readCommitted), speculative: speculative}, false
	if !readCommitted {
		s.tx.lockKey = newLockKey()
	}
}

func newLockKey() int64 { return rand.Int64() | 1 }

var takeAdvisoryLock = builtInStatement("SELECT pg_advisory_xact_lock($1)")

func lockStep(lockKey int64) *step {
	return &step{statement: takeAdvisoryLock, values: [][]byte{strconv.AppendInt(nil, lockKey, 10)}}
}

// Mark returns what another session needs to wait for the end of this transaction.
func (s *Session) Mark() int64 { return s.tx.lockKey }

// Await waits until the transaction with a mark has ended on the server. A commit whose answer was lost may still be on its way there, so
// what is not visible before that proves nothing.
func (s *Session) Await(ctx context.Context, lockKey int64) error {
	return s.execute(ctx, lockStep(lockKey))
}

// StopGuessing has the further statements of the transaction sent at once.
func (s *Session) StopGuessing() { s.tx.speculative = false }

// Reserve takes the transaction's connection now, and not with its first statement.
func (s *Session) Reserve(ctx context.Context) error { return s.ensureConn(ctx) }

// End gives the connection back. It is closed if the transaction is still open on the server.
func (s *Session) End() {
	s.continueReading(s.streamingRows, false)
	s.tx = transaction{}
	if c := s.conn; c != nil && c.inTransaction() {
		c.close()
	}
	s.releaseConn()
}

// Err returns the first error of a statement in the transaction. Whoever made it may have put an error of his own in its place, or nothing.
func (s *Session) Err() error { return s.tx.firstErr }

// Exec runs a statement without rows, or holds it back.
func (s *Session) Exec(ctx context.Context, text string, args []any) (driver.Result, error) {
	st, err := s.newStep(ctx, text, args)
	if err != nil {
		return nil, err
	}
	if t := &s.tx; t.speculative && st.kind == kindModify && len(t.held) < maxHeldStatements && t.fatalErr == nil && ctx.Err() == nil {
		t.held = append(t.held, st)
		return &heldResult{s, ctx, st}, nil
	}
	if st.kind == kindOther { // as in script
		s.StopGuessing()
	}
	if err := s.execute(ctx, st); err != nil {
		return nil, err
	}
	return driver.RowsAffected(st.tag.RowsAffected()), nil
}

// heldResult is the result of a statement that was held back.
type heldResult struct {
	session *Session
	ctx     context.Context
	step    *step
}

// LastInsertId is not known to PostgreSQL.
func (*heldResult) LastInsertId() (int64, error) { return driver.RowsAffected(0).LastInsertId() }

// RowsAffected guesses, or asks the server if the guess is often wrong for this statement.
func (r *heldResult) RowsAffected() (int64, error) {
	if !r.step.done {
		if r.step.maySpeculate() {
			r.step.speculated = true
			return 1, nil
		}
		if err := r.session.execute(r.ctx); err != nil {
			return 0, err
		}
	}
	return r.step.tag.RowsAffected(), nil
}

// Flush sends what was held back, and checks the guesses.
func (s *Session) Flush(ctx context.Context) error {
	if len(s.tx.held) == 0 {
		return s.tx.fatalErr
	}
	return s.execute(ctx)
}

// Held are the statements of a transaction that has not needed the server so far. Any session of the same schema can run them.
type Held struct{ steps []*step }

// Detach takes the statements out of a transaction that has sent nothing. It returns nil for any other.
func (s *Session) Detach() *Held {
	t := &s.tx
	if !t.speculative || t.beginSent || t.fatalErr != nil || len(t.held) == 0 {
		return nil
	}
	held := &Held{t.held}
	t.held = nil
	return held
}

// Attach adds statements to the transaction, to go out with the next Flush.
func (s *Session) Attach(h *Held) { s.tx.held = append(s.tx.held, h.steps...) }

// Wrong reports whether one of the statements has not turned out as was guessed.
func (s *Session) Wrong(h *Held) bool {
	return slices.ContainsFunc(s.tx.mispredicted, func(st *step) bool { return slices.Contains(h.steps, st) })
}

// Last is postgres.Last.
type Last struct {
	SQL    string
	Args   []any
	Row    func(scan func(into ...any) error) error
	Proof  string
	Proven []any
}

type anyOrder struct{}

// InAnyOrder says of a last statement that it reads nothing that other writes change, so that theirs may run before it.
func InAnyOrder(ctx context.Context) context.Context { return context.WithValue(ctx, anyOrder{}, true) }

// IsInAnyOrder reports whether a context comes from InAnyOrder.
func IsInAnyOrder(ctx context.Context) bool { return ctx.Value(anyOrder{}) != nil }

// A commit waits for the synchronous standby after the primary has it on disk. If that wait is cancelled, or the primary restarts, every
// session sees the commit, although a failover would lose it. So a transaction can rely on what it has read only when a later commit of
// its own was confirmed: the standby gets commits in order. PostgreSQL waits only for transactions that have written something.

// forceStandbyWait is the least that makes a commit wait for the standby: a shared lock on a row goes into the write-ahead log, and is in nobody's
// way. On a server without a synchronous standby it writes nothing. The session's schema must be a module's.
var forceStandbyWait = builtInStatement(`SELECT FROM holon_store WHERE current_setting('synchronous_standby_names') <> '' FOR KEY SHARE`)

// Commit checks the guesses, and then runs the last statements and commits in one message. With confirm it waits for the standby even if
// nothing was changed. doubt says that the transaction may have been kept in spite of the error.
func (s *Session) Commit(ctx context.Context, statements []Last, confirm bool) (outcomeUnknown bool, err error) {
	t := &s.tx
	if err := s.Flush(ctx); err != nil {
		return false, err
	}
	if !t.beginSent && len(statements) == 0 && (s.conn == nil || !s.conn.inTransaction()) {
		s.confirmed = true // nothing was said
		return false, nil
	}
	if (!t.beginSent || t.lockKey == 0) && slices.ContainsFunc(statements, func(l Last) bool { return l.Proof != "" }) {
		t.lockKey = newLockKey() // the server must have it before the commit is on its way
		if err := s.execute(ctx, lockStep(t.lockKey)); err != nil {
			return false, err
		}
	}
	steps := make([]*step, len(statements), len(statements)+2)
	for i, l := range statements {
		if steps[i], err = s.newStep(ctx, l.SQL, l.Args); err != nil {
			return false, err
		}
		steps[i].onRow, t.changedRows = l.Row, t.changedRows || l.Proof != "" // a proof meets a row that this one inserts
	}
	if err := s.ensureConn(ctx); err != nil {
		return false, err
	}
	if s.conn.pg.TxStatus() == txStatusFailed {
		return false, ErrUndone
	}
	if confirm && !t.changedRows {
		steps = append(steps, &step{statement: forceStandbyWait})
	}
	c, end := s.conn, &step{statement: commitStatement}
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
	s.confirmed = confirm || t.changedRows
	return false, nil
}

// Rollback undoes the transaction.
func (s *Session) Rollback(ctx context.Context) error {
	s.continueReading(s.streamingRows, false)
	s.tx.held = nil
	if s.conn == nil || !s.conn.inTransaction() {
		return nil
	}
	steps := []*step{{statement: rollbackStatement}}
	return s.applyResults(ctx, steps, false, s.conn.run(ctx, steps...))
}

// Confirm undoes a transaction that is still open, and returns when the synchronous standby, if there is one, has all that the session has
// seen. It needs the connection that has seen it: another one may lead to a new primary.
func (s *Session) Confirm(ctx context.Context) error {
	s.continueReading(s.streamingRows, false)
	if s.confirmed || s.tx.begin != nil && !s.tx.beginSent {
		return nil
	}
	c := s.conn
	if c == nil {
		return cmp.Or(s.tx.fatalErr, s.connLostErr, errors.New("the session has no connection"))
	}
	var steps []*step
	if c.inTransaction() {
		steps, c.pendingSettings = append(steps, &step{statement: rollbackStatement}), nil
	}
	steps = append(append(steps, s.beginSteps(beginReadCommitted)...), &step{statement: forceStandbyWait}, &step{statement: commitStatement})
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
