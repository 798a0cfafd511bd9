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
	// lost is why a private session has no connection any more. Another one would lack what was set on it.
	lost error
	tx   transaction
	// confirmed says that the last transaction has left nothing to wait for.
	confirmed bool

	// reading are the rows of a large result that the server is still sending, and rest reads more of them.
	reading *rows
	rest    func(pause bool) (more bool, err error)
}

// describe returns a statement with its types. The server is asked once for all sessions.
func (s *Session) describe(ctx context.Context, text string) (*statement, error) {
	k := key{s.role.Schema, text}
	if known := s.pool.statements.get(k); known != nil {
		return known, nil
	}
	st := &step{statement: newStatement(k), describes: true}
	if err := s.do(ctx, st); err != nil {
		return nil, err
	}
	if !s.pool.statements.add(st.statement) {
		s.pool.forget()
	}
	return st.statement, nil
}

// stepOf returns a run of a statement.
func (s *Session) stepOf(ctx context.Context, text string, args []any) (*step, error) {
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

// connect makes sure that the session has a connection that is not busy.
func (s *Session) connect(ctx context.Context) (err error) {
	s.resume(s.reading, false)
	if err := cmp.Or(s.lost, s.tx.over); err != nil {
		return err
	}
	if s.conn == nil {
		if s.conn, err = s.pool.take(ctx, s.role); err != nil && s.tx.begin != nil {
			s.tx.over = err
		}
	}
	if err != nil || !s.owns() || s.conn.settings != nil || s.conn.pg.TxStatus() == failedTransaction {
		return err
	}
	if err = s.conn.run(ctx, s.role.on(s.conn, false), s.role.defaults()); err != nil {
		return s.finish(ctx, nil, false, err)
	}
	s.conn.settings = &s.role.Settings
	return nil
}

// owns reports whether the server's session is this one's alone. Then it has the role's settings as its defaults, and statements go out as they are.
func (s *Session) owns() bool { return s.pool.config.Private && !s.conn.pooled }

// afterCommit returns the steps to send in one message with a COMMIT. A private session, such as that of a migration, may have changed
// any setting, and a pooler gives the server's session to another client when that message ends. A statement that commits by itself
// keeps its temporary tables, because the next statement of its migration may need them.
func (s *Session) afterCommit() []*step {
	if s.pool.config.Private && s.conn.pooled {
		return s.conn.resets(s.tx.begin == nil)
	}
	return nil
}

// Reset removes all that statements have left on a private session, such as settings, the role and temporary tables.
func (s *Session) Reset(ctx context.Context) error {
	if err := s.connect(ctx); err != nil {
		return s.failed(ctx, err)
	}
	steps := s.conn.resets(false)
	return s.finish(ctx, steps, false, s.conn.run(ctx, steps...))
}

// release gives the connection back, unless the session still needs it.
func (s *Session) release() {
	c := s.conn
	if c == nil || !c.pg.IsClosed() && (s.pool.config.Private || s.tx.begin != nil || c.inTransaction()) {
		return
	}
	s.conn = nil
	s.pool.put(c)
}

// opening returns the steps that begin a transaction, or only the settings if begin is nil. Behind a pooler they last as long as it does.
func (s *Session) opening(begin *statement) (steps []*step) {
	if begin != nil {
		steps = append(steps, &step{statement: begin})
	}
	if c := s.conn; !s.owns() && !c.has(&s.role.Settings) {
		steps = append(steps, s.role.on(c, c.pooled))
		if !c.pooled {
			c.settings, c.trying = nil, &s.role.Settings
		}
	}
	return steps
}

// frame returns what must be sent before the next statement, and whether that begins a transaction for this statement alone.
func (s *Session) frame(onlyReads bool) (before []*step, own bool) {
	switch r := s.role; {
	case s.tx.begin != nil:
		if !s.tx.begun {
			before, s.tx.begun = s.opening(s.tx.begin), true
			if s.tx.mark != 0 {
				before = append(before, markStep(s.tx.mark))
			}
		}
		before, s.tx.held = append(before, s.tx.held...), nil
		return before, false
	case s.owns() || s.conn.inTransaction(): // by a BEGIN among the statements
		return nil, false
	case r.Loose && !s.conn.pooled && (onlyReads || !r.Reads):
		return s.opening(nil), false
	default:
		return s.opening(beginOf(r.Reads, r.Loose)), true
	}
}

// do sends steps with all that must come before them. If the last one has a large result, its rows go on reading.
func (s *Session) do(ctx context.Context, steps ...*step) error {
	if err := s.connect(ctx); err != nil {
		return s.failed(ctx, err)
	}
	var last *step
	if len(steps) > 0 {
		last = steps[len(steps)-1]
	}
	held := s.tx.held
	before, own := s.frame(last != nil && (last.kind == selects || last.describes))
	all := slices.Concat(before, steps)
	if own {
		all = append(all, &step{statement: commit})
	}
	if len(all) == 0 {
		return nil
	}
	if all[len(all)-1].statement == commit {
		all = append(all, s.afterCommit()...)
	}
	x := s.conn.send(ctx, all)
	read := func(pause bool) (more bool, err error) {
		if more, err = x.receive(pause); !more {
			err = s.finish(ctx, all, own, s.tx.check(held, err))
		}
		return more, err
	}
	more, err := read(last != nil && last.rows != nil && len(held) == 0)
	if more {
		s.reading, s.rest = last.rows, read
	}
	return err
}

// resume reads more of a large result, or without pause all of it.
func (s *Session) resume(r *rows, pause bool) {
	if r == nil || r != s.reading {
		return
	}
	s.reading = nil
	more, err := s.rest(pause)
	if r.err = cmp.Or(r.err, err); more {
		s.reading = r
	}
}

// finish draws the conclusions of steps that were sent. own says that they had a transaction to themselves.
func (s *Session) finish(ctx context.Context, steps []*step, own bool, err error) error {
	c, undone := s.conn, err != nil
	for _, st := range steps {
		if !st.done {
			break
		}
		switch tag := st.tag; {
		case tag.Insert() || tag.Update() || tag.Delete():
			st.count(tag.RowsAffected())
			s.tx.changed = s.tx.changed || tag.RowsAffected() > 0
		case tag.String() == "ROLLBACK":
			undone = true
		default:
			s.noteSettings(tag)
		}
	}
	if own && !c.pg.IsClosed() && c.inTransaction() {
		_ = c.run(context.WithoutCancel(ctx), &step{statement: rollback}) // else the connection is lost, and the transaction with it
	}
	switch {
	case c.pg.IsClosed():
		if s.tx.begin != nil {
			s.tx.over = err
		}
		if s.owns() {
			s.lost = err
		}
	case !c.inTransaction():
		if c.trying != nil && !undone {
			c.settings = c.trying
		}
		if c.trying = nil; s.tx.begin != nil {
			s.tx.over = cmp.Or(s.tx.over, err, errOver)
		}
	}
	if codeOf(err) == readOnly && !s.role.Reads {
		s.pool.retire(everyConn) // another host may take writes by now
	}
	s.release()
	return s.failed(ctx, err)
}

// noteSettings has the settings applied again after a statement that may have taken them back.
func (s *Session) noteSettings(tag pgconn.CommandTag) {
	switch done := tag.String(); {
	case done == "DISCARD ALL" || done == "DEALLOCATE ALL":
		clear(s.conn.prepared)
		fallthrough
	case done == "RESET" || done == "SET" && !s.owns():
		s.conn.settings, s.conn.trying = nil, nil
	}
}

// failed notes the error of a statement.
func (s *Session) failed(ctx context.Context, err error) error {
	if err != nil {
		s.tx.err = cmp.Or(s.tx.err, err)
		s.pool.config.Failed(ctx, err)
	}
	return err
}
