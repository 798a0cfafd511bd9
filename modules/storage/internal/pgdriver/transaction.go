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
	begin *statement
	begun bool

	// mark is the key of an advisory lock that the transaction holds from its first message on, 0 for none. See Await.
	mark int64

	guesses bool
	held    []*step
	// wrong are the held steps that did not turn out as was guessed.
	wrong []*step

	// changed says that a statement has changed rows. One that hides its changes, as in a WITH, costs a needless touch.
	changed bool
	// err is the first error of a statement. over is the error of all further ones.
	err, over error
}

// maxHeld is how many statements are held back at most. It also ends a loop that repeats a statement until it changes nothing.
const maxHeld = 1024

// check compares the results of steps that were held back with the guesses. err is that of the message that they went with.
func (t *transaction) check(held []*step, err error) error {
	for _, st := range held {
		if !st.done {
			t.wrong = append(t.wrong, st)
			break
		}
		if st.guessed && st.tag.RowsAffected() != 1 {
			t.wrong = append(t.wrong, st)
		}
	}
	switch {
	case len(t.wrong) == 0:
		return err
	case err == nil:
		t.over = ErrGuess
	default:
		t.over = fmt.Errorf("%w: %w", err, ErrGuess)
	}
	return t.over
}

// Begin begins a transaction, which costs no message of its own. See Role for loose. End must follow.
func (s *Session) Begin(loose, guess bool) {
	s.tx, s.confirmed = transaction{begin: beginOf(s.role.Reads, loose), guesses: guess}, false
	if !loose {
		s.tx.mark = newMark()
	}
}

func newMark() int64 { return rand.Int64() | 1 }

var takeMark = builtIn("SELECT pg_advisory_xact_lock($1)")

func markStep(mark int64) *step {
	return &step{statement: takeMark, values: [][]byte{strconv.AppendInt(nil, mark, 10)}}
}

// Mark returns what another session needs to wait for the end of this transaction.
func (s *Session) Mark() int64 { return s.tx.mark }

// Await waits until the transaction with a mark has ended on the server. A commit whose answer was lost may still be on its way there, so
// what is not visible before that proves nothing.
func (s *Session) Await(ctx context.Context, mark int64) error { return s.do(ctx, markStep(mark)) }

// StopGuessing has the further statements of the transaction sent at once.
func (s *Session) StopGuessing() { s.tx.guesses = false }

// Reserve takes the transaction's connection now, and not with its first statement.
func (s *Session) Reserve(ctx context.Context) error { return s.connect(ctx) }

// End gives the connection back. It is closed if the transaction is still open on the server.
func (s *Session) End() {
	s.resume(s.reading, false)
	s.tx = transaction{}
	if c := s.conn; c != nil && c.inTransaction() {
		c.close()
	}
	s.release()
}

// Err returns the first error of a statement in the transaction. Whoever made it may have put an error of his own in its place, or nothing.
func (s *Session) Err() error { return s.tx.err }

// Exec runs a statement without rows, or holds it back.
func (s *Session) Exec(ctx context.Context, text string, args []any) (driver.Result, error) {
	st, err := s.stepOf(ctx, text, args)
	if err != nil {
		return nil, err
	}
	if t := &s.tx; t.guesses && st.kind == changes && len(t.held) < maxHeld && t.over == nil && ctx.Err() == nil {
		t.held = append(t.held, st)
		return &heldResult{s, ctx, st}, nil
	}
	if st.kind == other { // as in script
		s.StopGuessing()
	}
	if err := s.do(ctx, st); err != nil {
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
		if r.step.guessable() {
			r.step.guessed = true
			return 1, nil
		}
		if err := r.session.do(r.ctx); err != nil {
			return 0, err
		}
	}
	return r.step.tag.RowsAffected(), nil
}

// Flush sends what was held back, and checks the guesses.
func (s *Session) Flush(ctx context.Context) error {
	if len(s.tx.held) == 0 {
		return s.tx.over
	}
	return s.do(ctx)
}

// Held are the statements of a transaction that has not needed the server so far. Any session of the same schema can run them.
type Held struct{ steps []*step }

// Detach takes the statements out of a transaction that has sent nothing. It returns nil for any other.
func (s *Session) Detach() *Held {
	t := &s.tx
	if !t.guesses || t.begun || t.over != nil || len(t.held) == 0 {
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
	return slices.ContainsFunc(s.tx.wrong, func(st *step) bool { return slices.Contains(h.steps, st) })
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

// touch is the least that makes a commit wait for the standby: a shared lock on a row goes into the write-ahead log, and is in nobody's
// way. On a server without a synchronous standby it writes nothing. The session's schema must be a module's.
var touch = builtIn(`SELECT FROM holon_store WHERE current_setting('synchronous_standby_names') <> '' FOR KEY SHARE`)

// Commit checks the guesses, and then runs the last statements and commits in one message. With confirm it waits for the standby even if
// nothing was changed. doubt says that the transaction may have been kept in spite of the error.
func (s *Session) Commit(ctx context.Context, last []Last, confirm bool) (doubt bool, err error) {
	t := &s.tx
	if err := s.Flush(ctx); err != nil {
		return false, err
	}
	if !t.begun && len(last) == 0 && (s.conn == nil || !s.conn.inTransaction()) {
		s.confirmed = true // nothing was said
		return false, nil
	}
	if (!t.begun || t.mark == 0) && slices.ContainsFunc(last, func(l Last) bool { return l.Proof != "" }) {
		t.mark = newMark() // the server must have it before the commit is on its way
		if err := s.do(ctx, markStep(t.mark)); err != nil {
			return false, err
		}
	}
	steps := make([]*step, len(last), len(last)+2)
	for i, l := range last {
		if steps[i], err = s.stepOf(ctx, l.SQL, l.Args); err != nil {
			return false, err
		}
		steps[i].row, t.changed = l.Row, t.changed || l.Proof != "" // a proof meets a row that this one inserts
	}
	if err := s.connect(ctx); err != nil {
		return false, err
	}
	if s.conn.pg.TxStatus() == failedTransaction {
		return false, ErrUndone
	}
	if confirm && !t.changed {
		steps = append(steps, &step{statement: touch})
	}
	c, end := s.conn, &step{statement: commit}
	c.cancelled = false
	if err := s.do(ctx, append(steps, end)...); err != nil {
		return end.done || c.pg.IsClosed(), err
	}
	if c.cancelled {
		return true, ErrUnconfirmed
	}
	for _, st := range steps {
		if st.rowErr != nil {
			return true, st.rowErr
		}
	}
	s.confirmed = confirm || t.changed
	return false, nil
}

// Rollback undoes the transaction.
func (s *Session) Rollback(ctx context.Context) error {
	s.resume(s.reading, false)
	s.tx.held = nil
	if s.conn == nil || !s.conn.inTransaction() {
		return nil
	}
	steps := []*step{{statement: rollback}}
	return s.finish(ctx, steps, false, s.conn.run(ctx, steps...))
}

// Confirm undoes a transaction that is still open, and returns when the synchronous standby, if there is one, has all that the session has
// seen. It needs the connection that has seen it: another one may lead to a new primary.
func (s *Session) Confirm(ctx context.Context) error {
	s.resume(s.reading, false)
	if s.confirmed || s.tx.begin != nil && !s.tx.begun {
		return nil
	}
	c := s.conn
	if c == nil {
		return cmp.Or(s.tx.over, s.lost, errors.New("the session has no connection"))
	}
	var steps []*step
	if c.inTransaction() {
		steps, c.trying = append(steps, &step{statement: rollback}), nil
	}
	steps = append(append(steps, s.opening(beginLooseWrite)...), &step{statement: touch}, &step{statement: commit})
	c.cancelled = false
	err := c.run(ctx, steps...)
	if err == nil && c.cancelled {
		err = ErrUnconfirmed
	}
	if err = s.finish(ctx, nil, true, err); err != nil {
		return fmt.Errorf("wait for the standby to have what was read: %w", err)
	}
	return nil
}
