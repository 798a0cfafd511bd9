package pgdriver

import (
	"cmp"
	"context"
	"database/sql/driver"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/runtime/db/sqltrace"
	"holon/modules/runtime/db/writeflag"
)

// Session is what database/sql sees as a connection. It borrows a real connection from the pool for each transaction, from the first
// statement until the end. With Config.Dedicated, it keeps one connection for its whole life. It is not safe for concurrent use.
type Session struct {
	pool          *Pool
	sessionConfig *SessionConfig
	argumentEncoder
	conn *conn
	// connLostErr is the error with which the session has lost its connection for good. It is set only for a session that keeps one
	// connection for life, without a pooler. Such a session does not reconnect, because a new connection would lack the state of the
	// old one.
	connLostErr error
	tx          transaction
	// confirmed is true if the last transaction does not need to wait for the synchronous standby any more. Either its commit has
	// already waited, or it sent nothing to the server.
	confirmed bool

	// streamingRows is a large result that the server is still sending, or nil. readMore continues its round trip.
	streamingRows *rows
	readMore      func(mayPause bool) (more bool, err error)
}

// describeStatement returns the statement for text, with its parameter and column types. The pool caches the server's description for all
// sessions. If the caller has its own search path or temporary tables, the text may mean other tables, so it is neither cached nor
// prepared.
func (s *Session) describeStatement(ctx context.Context, text string, allowSeqScan bool) (*statement, error) {
	k := statementKey{s.sessionConfig.Schema, text, allowSeqScan}
	var earlier effects
	if s.conn != nil {
		earlier = s.conn.state.effects
	} else if pin := PinOf(ctx); pin != nil {
		earlier = effects(pin.effects.Load())
	}
	hasOwnNames := earlier&(changesSearchPath|createsTempTable) != 0 && !strings.HasSuffix(text, OwnStatementSuffix)
	if known := s.pool.statements.get(k); known != nil && !hasOwnNames {
		return known, nil
	}
	st := &pipelineStep{statement: newStatement(k), describeOnly: true}
	if hasOwnNames {
		st.name = ""
	}
	if id := s.identityFor(ctx, text); !id.tenant.IsMissing() { // without a tenant, the server would refuse to prepare a module's queries
		st.identity = id
	}
	if err := s.execute(ctx, st); err != nil {
		return nil, err
	}
	s.pool.statements.add(st.statement, !st.isOwn && !s.pool.config.Dedicated)
	return st.statement, nil
}

// newPipelineStep makes a statement ready to send: it looks up the parameter types and the effects, and encodes the arguments.
func (s *Session) newPipelineStep(ctx context.Context, text string, args []any) (*pipelineStep, error) {
	text, args, err := stripPgxOptions(ctx, text, args)
	if err != nil {
		return nil, err
	}
	described, err := s.describeStatement(ctx, text, s.allowsAllScans())
	if err != nil {
		return nil, err
	}
	st, err := s.bind(described, args)
	if err != nil || st.catalog == nil {
		return st, err
	}
	st.identity = s.identityFor(ctx, text)
	if st.catalog.isOutdated(s.pool.clock.Load()) && st.kind != kindOther && !s.sessionConfig.ReadCommitted {
		if err := st.catalog.read(ctx, s); err != nil {
			return nil, err
		}
	}
	if st.effects = st.effectsWith(args); st.effects&hidesWrites != 0 && writeflag.MayBecomeWrite.IsSet(ctx) {
		return nil, ErrMayWrite
	}
	needsNoScan := st.catalog.needsNoScan.Load() && st.name != "" // the facts about a caller's own tables may be those of another caller's
	if st.allowsScans = !needsNoScan && s.mayAllowScansFor(text); st.allowsScans && st.name != "" {
		st.statement, err = s.describeStatement(ctx, text, true)
	}
	return st, err
}

// identityFor returns as whom a statement runs.
func (s *Session) identityFor(ctx context.Context, text string) identity {
	if s.sessionConfig.tenancy == nil || strings.HasSuffix(text, OwnStatementSuffix) {
		return identity{}
	}
	id := s.sessionConfig.tenancy.identityOf(ctx)
	id.beginsWithRole = s.sessionConfig.roles.Tenants != "" && s.conn == nil && s.tx.begin == nil && PinOf(ctx) == nil
	return id.forStatement(text)
}

// allowsAllScans reports whether the settings leave the planner its own choice.
func (s *Session) allowsAllScans() bool { return s.sessionConfig.AllowSeqScan || s.tx.AllowSeqScan }

// mayAllowScansFor reports whether a module's statement needs the scanSwitch to get the planner's own plan.
func (s *Session) mayAllowScansFor(text string) bool {
	servesModule := !s.sessionConfig.ReadCommitted && !s.pool.config.Dedicated
	return servesModule && !s.allowsAllScans() && mayHavePlan(text)
}

// ensureConn gives the session a connection that is ready for a statement. If the server is still sending an earlier query's rows,
// ensureConn first reads them into memory.
func (s *Session) ensureConn(ctx context.Context) (err error) {
	s.readMoreRows(s.streamingRows, false)
	if err := cmp.Or(s.connLostErr, s.tx.fatalErr); err != nil {
		return err
	}
	if s.conn == nil {
		if pin := PinOf(ctx); pin != nil && !s.sessionConfig.ReadCommitted {
			s.conn, err = pin.acquire()
		} else {
			s.conn, err = s.pool.acquire(ctx, s.tx.settings(s.sessionConfig), s.sessionConfig.purpose(ctx))
		}
		if err != nil && s.tx.begin != nil {
			s.tx.fatalErr = err
		}
	}
	if err != nil || !s.hasExclusiveBackend() || s.conn.settings != nil || s.conn.pg.TxStatus() == txStatusFailed {
		return err
	}
	if err = s.conn.run(ctx, s.sessionConfig.newSetConfigStep(s.conn, false), s.sessionConfig.newTxDefaultsStep()); err != nil {
		return s.updateAfterRoundTrip(ctx, nil, false, err)
	}
	s.conn.settings = &s.sessionConfig.Settings
	return nil
}

// hasExclusiveBackend reports whether this Session has a PostgreSQL backend to itself: it never returns its connection, and there is no
// pooler. Its settings are then applied only once, and statements need no BEGIN before them.
func (s *Session) hasExclusiveBackend() bool { return s.pool.config.Dedicated && !s.conn.behindPooler }

// resetStepsAfterCommit returns the statements that reset PostgreSQL's session state after a COMMIT, or nil if no reset is needed.
//
// The reset is needed behind a pooler, for a Session that keeps its connection. Such a Session runs migrations, for example, which may
// change any setting. The pooler gives the backend to another client right after the COMMIT, so the reset must be in the same round
// trip.
//
// Unless Begin started the transaction, temporary tables are kept, because the migration's next statement may need them.
func (s *Session) resetStepsAfterCommit() []*pipelineStep {
	if s.pool.config.Dedicated && s.conn.behindPooler {
		return s.conn.stepsToResetSession(s.tx.begin == nil)
	}
	return nil
}

// Reset removes the state that statements have left on the connection, such as settings, SET ROLE and temporary tables. It is for a
// session that keeps its connection (Config.Dedicated).
func (s *Session) Reset(ctx context.Context) error {
	if err := s.ensureConn(ctx); err != nil {
		return s.reportError(ctx, err)
	}
	steps := s.conn.stepsToResetSession(false)
	return s.updateAfterRoundTrip(ctx, steps, false, s.conn.run(ctx, steps...))
}

// releaseConn returns the connection to the pool, unless the session still needs it.
func (s *Session) releaseConn() {
	c := s.conn
	if c == nil || !c.pg.IsClosed() && (s.pool.config.Dedicated || s.tx.begin != nil || c.inTransaction()) {
		return
	}
	s.conn = nil
	s.pool.release(c)
}

// stepsToBeginTransaction returns the statements that open a transaction. The first is the BEGIN statement begin, unless that is nil. The next
// applies the session's settings, if the connection lacks them. Behind a pooler, the settings last only as long as the transaction.
//
// first is the kind of the caller's first statement. No query may precede a LOCK TABLE or a SET TRANSACTION.
func (s *Session) stepsToBeginTransaction(begin *statement, first statementKind) []*pipelineStep {
	steps := make([]*pipelineStep, 0, 4) // with room for a statement and its COMMIT
	if begin != nil {
		steps = append(steps, &pipelineStep{statement: begin})
	}
	c := s.conn
	settings := s.tx.settings(s.sessionConfig)
	switch {
	case s.hasExclusiveBackend() || c.pin != nil || c.hasSettings(settings):
		return steps
	case begin != nil && first == kindOther:
		c.settings = nil
		return append(steps, settings.newSetLocalSteps(c)...)
	case !c.behindPooler:
		c.settings = nil
		c.pendingSettings = settings
	}
	return append(steps, settings.newSetConfigStep(c, c.behindPooler))
}

// stepsBeforeStatement returns the statements to send before the caller's next statement. They may include BEGIN, the session's
// settings, an advisory lock, and earlier writes that were delayed. If autoCommit is true, the BEGIN is only for this one statement,
// and the caller must add a COMMIT.
func (s *Session) stepsBeforeStatement(next statementKind) (before []*pipelineStep, autoCommit bool) {
	switch {
	case s.tx.begin != nil:
		if !s.tx.beginSent {
			before = s.stepsToBeginTransaction(s.tx.begin, next)
			s.tx.beginSent = true
			if s.tx.LocksEarly && next != kindOther {
				s.tx.lockKey = newAdvisoryLockKey()
				before = append(before, newAdvisoryLockStep(s.tx.lockKey))
			}
		}
		before, s.tx.delayed = append(before, s.tx.delayed...), nil
		return before, false
	case s.hasExclusiveBackend() || s.conn.inTransaction():
		// An exclusive backend needs no BEGIN. On any other, the caller has executed its own.
		return nil, false
	case s.mayOmitBegin(next):
		return s.stepsToBeginTransaction(nil, next), false
	default:
		return s.stepsToBeginTransaction(s.sessionConfig.defaultBegin(s.conn), next), true
	}
}

// mayOmitBegin reports whether the server's implicit transaction will do for a single statement. That is READ COMMITTED, and may write.
func (s *Session) mayOmitBegin(next statementKind) bool {
	if !s.sessionConfig.ReadCommitted || s.conn.behindPooler {
		return false
	}
	return next == kindSelect || !s.sessionConfig.ReadOnly
}

// execute sends statements in one round trip. It first adds whatever is still unsent: BEGIN, the session's settings and delayed
// writes. If the last statement has a large result, execute may return early, and the remaining rows are read on demand.
func (s *Session) execute(ctx context.Context, steps ...*pipelineStep) error {
	if err := s.ensureConn(ctx); err != nil {
		return s.reportError(ctx, err)
	}
	var last *pipelineStep
	next := kindModify
	if len(steps) > 0 {
		next = steps[0].kind
		last = steps[len(steps)-1]
	}
	delayed := s.tx.delayed
	all, autoCommit := s.stepsBeforeStatement(next)
	all = append(all, steps...)
	if autoCommit {
		all = append(all, &pipelineStep{statement: commitCommand})
	}
	if len(all) == 0 {
		return nil
	}
	if all[len(all)-1].statement == commitCommand {
		all = append(all, s.resetStepsAfterCommit()...)
	}
	rt := s.conn.send(ctx, all)
	read := func(mayPause bool) (more bool, err error) {
		if more, err = rt.receive(mayPause); !more {
			err = s.updateAfterRoundTrip(ctx, all, autoCommit, s.tx.checkDelayed(delayed, err))
		}
		return more, err
	}
	mayStream := last != nil && last.rows != nil && !last.rows.mustFitBuffer
	more, err := read(mayStream && len(delayed) == 0)
	if more {
		s.streamingRows, s.readMore = last.rows, read
	}
	return err
}

// Query runs a statement that returns rows. A large result needs the session until its rows are closed.
func (s *Session) Query(ctx context.Context, text string, args []any) (_ driver.Rows, err error) {
	traced := sqltrace.Start(ctx, text)
	defer func() { traced.End(err) }()
	st, err := s.newPipelineStep(ctx, text, args)
	if err != nil {
		return nil, err
	}
	st.rows = &rows{session: s}
	if err := s.executeCallerStatement(ctx, st); err != nil {
		return nil, err
	}
	return st.rows, nil
}

// StreamTimeout returns the time within which the rows of the last query must be read. It returns 0 if they are all in memory, or if the
// caller has set its own statement_timeout.
func (s *Session) StreamTimeout() time.Duration {
	if s.streamingRows == nil || s.conn.state.hasOwnTimeout.Load() {
		return 0
	}
	return s.sessionConfig.StatementTimeout
}

// BufferRows reads the rest of a result of Query into memory.
func (s *Session) BufferRows(result driver.Rows) { s.readMoreRows(result.(*rows), false) }

// readMoreRows fetches more rows of a large result. It does nothing unless the server is still sending r. If mayPause is true, it
// stops when the row buffer is full, and otherwise reads all rows.
func (s *Session) readMoreRows(r *rows, mayPause bool) {
	if r == nil || r != s.streamingRows {
		return
	}
	s.streamingRows = nil
	more, err := s.readMore(mayPause)
	if r.err = cmp.Or(r.err, err); more {
		s.streamingRows = r
	}
}

// updateAfterRoundTrip updates the session's state after a round trip, whose error is err. It records changed rows, changed settings and the end
// of the transaction. It then releases the connection if possible.
//
// autoCommit means that the round trip included its own BEGIN and COMMIT. If that transaction is still open, updateAfterRoundTrip rolls it
// back.
func (s *Session) updateAfterRoundTrip(ctx context.Context, steps []*pipelineStep, autoCommit bool, err error) error {
	c, rolledBack := s.conn, err != nil
	askedForReadOnly := s.sessionConfig.ReadOnly || s.tx.ReadOnly || c.state.effects&asksForReadOnly != 0
	for _, st := range steps {
		if !st.done {
			break
		}
		switch tag := st.tag; {
		case tag.Insert() || tag.Update() || tag.Delete():
			s.tx.changedRows = s.tx.changedRows || tag.RowsAffected() > 0
		case tag.String() == "ROLLBACK":
			rolledBack = true
		default:
			s.invalidateSettings(tag)
		}
	}
	if autoCommit && !c.pg.IsClosed() && c.inTransaction() {
		// The error can be ignored: a failed rollback means that the connection is lost, which also ends the transaction.
		_ = c.run(context.WithoutCancel(ctx), &pipelineStep{statement: rollbackCommand})
	}
	switch {
	case c.pg.IsClosed():
		if s.tx.begin != nil {
			s.tx.fatalErr = err
		}
		if s.hasExclusiveBackend() {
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
	if failed := slices.IndexFunc(steps, func(st *pipelineStep) bool { return !st.done }); failed >= 0 {
		err = steps[failed].identity.explain(err)
	}
	switch {
	case errorCode(err) != codeReadOnly:
	case askedForReadOnly:
		err = &CallerError{err}
	default:
		s.pool.closeConnsWhenIdle(matchAllConns) // another host may accept writes by now
	}
	s.releaseConn()
	return s.reportError(ctx, err)
}

// invalidateSettings marks the connection's settings as unknown if the command may have changed them, so that they are applied again.
func (s *Session) invalidateSettings(tag pgconn.CommandTag) {
	switch command := tag.String(); {
	case command == "DISCARD ALL" || command == "DEALLOCATE ALL":
		clear(s.conn.prepared)
		fallthrough
	case command == "RESET" || command == "SET" && !s.hasExclusiveBackend():
		s.conn.settings, s.conn.pendingSettings = nil, nil
	}
}

// reportError records a non-nil err for [Session.Err], passes it to Config.OnError, and returns it.
func (s *Session) reportError(ctx context.Context, err error) error {
	if err != nil {
		if errorCode(err) != codeInFailedTransaction && !strings.HasPrefix(errorCode(s.tx.lastErr), "40") { // class 40 has the conflicts
			s.tx.lastErr = err
		}
		s.pool.config.OnError(ctx, err)
	}
	return err
}
