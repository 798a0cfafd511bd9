package pgdriver

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

// Session runs the statements of one role. It has a connection from the first statement of a transaction to its end. It is for one
// goroutine at a time.
type Session struct {
	pool *Pool
	role *Role
	encoder
	conn *conn
	// connLostErr is why a private session has no connection any more. Another one would lack what was set on it.
	connLostErr error
	tx          transaction
	// confirmed says that the last transaction has left nothing to wait for.
	confirmed bool

	// streamingRows are the rows of a large result that the server is still sending, and rest reads more of them.
	streamingRows *rows
	readMore      func(mayPause bool) (more bool, err error)
}

// describe returns a statement with its types. The server is asked once for all sessions.
func (s *Session) describe(ctx context.Context, text string) (*statement, error) {
	k := statementKey{s.role.Schema, text}
	if known := s.pool.statements.get(k); known != nil {
		return known, nil
	}
	st := &step{statement: newStatement(k), describeOnly: true}
	if err := s.execute(ctx, st); err != nil {
		return nil, err
	}
	if !s.pool.statements.add(st.statement) {
		s.pool.resetStatements()
	}
	return st.statement, nil
}

// newStep returns a run of a statement.
func (s *Session) newStep(ctx context.Context, text string, args []any) (*step, error) {
	text, args, err := withoutOptions(ctx, text, args)
	if err != nil {
		return nil, err
	}
	described, err := s.describe(ctx, text)
	if err != nil {
		return nil, err
	}
	return s.bind(described, args)
}

// ensureConn makes sure that the session has a connection that is not busy.
func (s *Session) ensureConn(ctx context.Context) (err error) {
	s.continueReading(s.streamingRows, false)
	if err := cmp.Or(s.connLostErr, s.tx.fatalErr); err != nil {
		return err
	}
	if s.conn == nil {
		if s.conn, err = s.pool.acquire(ctx, s.role); err != nil && s.tx.begin != nil {
			s.tx.fatalErr = err
		}
	}
	if err != nil || !s.ownsServerSession() || s.conn.settings != nil || s.conn.pg.TxStatus() == txStatusFailed {
		return err
	}
	if err = s.conn.run(ctx, s.role.applyStep(s.conn, false), s.role.defaultsStep()); err != nil {
		return s.applyResults(ctx, nil, false, err)
	}
	s.conn.settings = &s.role.Settings
	return nil
}

// ownsServerSession reports whether the server's session is this one's alone. Then it has the role's settings as its defaults, and statements go out as they are.
func (s *Session) ownsServerSession() bool { return s.pool.config.Private && !s.conn.behindPooler }

// stepsAfterCommit returns the steps to send in one message with a COMMIT. A private session, such as that of a migration, may have changed
// any setting, and a pooler gives the server's session to another client when that message ends. A statement that commits by itself
// keeps its temporary tables, because the next statement of its migration may need them.
func (s *Session) stepsAfterCommit() []*step {
	if s.pool.config.Private && s.conn.behindPooler {
		return s.conn.resetSteps(s.tx.begin == nil)
	}
	return nil
}

// Reset removes all that statements have left on a private session, such as settings, the role and temporary tables.
func (s *Session) Reset(ctx context.Context) error {
	if err := s.ensureConn(ctx); err != nil {
		return s.reportError(ctx, err)
	}
	steps := s.conn.resetSteps(false)
	return s.applyResults(ctx, steps, false, s.conn.run(ctx, steps...))
}

// releaseConn gives the connection back, unless the session still needs it.
func (s *Session) releaseConn() {
	c := s.conn
	if c == nil || !c.pg.IsClosed() && (s.pool.config.Private || s.tx.begin != nil || c.inTransaction()) {
		return
	}
	s.conn = nil
	s.pool.release(c)
}

// beginSteps returns the steps that begin a transaction, or only the settings if begin is nil. Behind a pooler they last as long as it does.
func (s *Session) beginSteps(begin *statement) (steps []*step) {
	if begin != nil {
		steps = append(steps, &step{statement: begin})
	}
	if c := s.conn; !s.ownsServerSession() && !c.hasSettings(&s.role.Settings) {
		steps = append(steps, s.role.applyStep(c, c.behindPooler))
		if !c.behindPooler {
			c.settings, c.pendingSettings = nil, &s.role.Settings
		}
	}
	return steps
}

// leadingSteps returns what must be sent before the next statement, and whether that begins a transaction for this statement alone.
func (s *Session) leadingSteps(onlyReads bool) (before []*step, autoCommit bool) {
	switch r := s.role; {
	case s.tx.begin != nil:
		if !s.tx.beginSent {
			before, s.tx.beginSent = s.beginSteps(s.tx.begin), true
			if s.tx.lockKey != 0 {
				before = append(before, lockStep(s.tx.lockKey))
			}
		}
		before, s.tx.held = append(before, s.tx.held...), nil
		return before, false
	case s.ownsServerSession() || s.conn.inTransaction(): // by a BEGIN among the statements
		return nil, false
	case r.Loose && !s.conn.behindPooler && (onlyReads || !r.Reads):
		return s.beginSteps(nil), false
	default:
		return s.beginSteps(beginStatement(r.Reads, r.Loose)), true
	}
}

// execute sends steps with all that must come before them. If the last one has a large result, its rows go on reading.
func (s *Session) execute(ctx context.Context, steps ...*step) error {
	if err := s.ensureConn(ctx); err != nil {
		return s.reportError(ctx, err)
	}
	var last *step
	if len(steps) > 0 {
		last = steps[len(steps)-1]
	}
	held := s.tx.held
	before, autoCommit := s.leadingSteps(last != nil && (last.kind == kindSelect || last.describeOnly))
	all := slices.Concat(before, steps)
	if autoCommit {
		all = append(all, &step{statement: commitStatement})
	}
	if len(all) == 0 {
		return nil
	}
	if all[len(all)-1].statement == commitStatement {
		all = append(all, s.stepsAfterCommit()...)
	}
	rt := s.conn.send(ctx, all)
	read := func(mayPause bool) (more bool, err error) {
		if more, err = rt.receive(mayPause); !more {
			err = s.applyResults(ctx, all, autoCommit, s.tx.verifyHeld(held, err))
		}
		return more, err
	}
	more, err := read(last != nil && last.rows != nil && len(held) == 0)
	if more {
		s.streamingRows, s.readMore = last.rows, read
	}
	return err
}

// continueReading reads more of a large result, or without pause all of it.
func (s *Session) continueReading(r *rows, mayPause bool) {
	if r == nil || r != s.streamingRows {
		return
	}
	s.streamingRows = nil
	more, err := s.readMore(mayPause)
	if r.err = cmp.Or(r.err, err); more {
		s.streamingRows = r
	}
}

// applyResults draws the conclusions of steps that were sent. own says that they had a transaction to themselves.
func (s *Session) applyResults(ctx context.Context, steps []*step, autoCommit bool, err error) error {
	c, rolledBack := s.conn, err != nil
	for _, st := range steps {
		if !st.done {
			break
		}
		switch tag := st.tag; {
		case tag.Insert() || tag.Update() || tag.Delete():
			st.recordRowCount(tag.RowsAffected())
			s.tx.changedRows = s.tx.changedRows || tag.RowsAffected() > 0
		case tag.String() == "ROLLBACK":
			rolledBack = true
		default:
			s.invalidateSettings(tag)
		}
	}
	if autoCommit && !c.pg.IsClosed() && c.inTransaction() {
		_ = c.run(context.WithoutCancel(ctx), &step{statement: rollbackStatement}) // else the connection is lost, and the transaction with it
	}
	switch {
	case c.pg.IsClosed():
		if s.tx.begin != nil {
			s.tx.fatalErr = err
		}
		if s.ownsServerSession() {
			s.connLostErr = err
		}
	case !c.inTransaction():
		if c.pendingSettings != nil && !rolledBack {
			c.settings = c.pendingSettings
		}
		if c.pendingSettings = nil; s.tx.begin != nil {
			s.tx.fatalErr = cmp.Or(s.tx.fatalErr, err, errTransactionEnded)
		}
	}
	if errorCode(err) == codeReadOnly && !s.role.Reads {
		s.pool.retire(allConns) // another host may take writes by now
	}
	s.releaseConn()
	return s.reportError(ctx, err)
}

// invalidateSettings has the settings applied again after a statement that may have taken them back.
func (s *Session) invalidateSettings(tag pgconn.CommandTag) {
	switch command := tag.String(); {
	case command == "DISCARD ALL" || command == "DEALLOCATE ALL":
		clear(s.conn.prepared)
		fallthrough
	case command == "RESET" || command == "SET" && !s.ownsServerSession():
		s.conn.settings, s.conn.pendingSettings = nil, nil
	}
}

// reportError notes the error of a statement.
func (s *Session) reportError(ctx context.Context, err error) error {
	if err != nil {
		s.tx.firstErr = cmp.Or(s.tx.firstErr, err)
		s.pool.config.Failed(ctx, err)
	}
	return err
}
