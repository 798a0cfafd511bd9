package pgdriver

import (
	"context"
	"database/sql/driver"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/sqltrace"
)

// ExecStatementOrScript is like [Session.Exec], but also accepts several statements if there are no arguments.
func (s *Session) ExecStatementOrScript(ctx context.Context, text string, args []any) (driver.Result, error) {
	if len(args) == 0 && needsSimpleProtocol(text) {
		traced := sqltrace.Start(ctx, text)
		tag, err := s.execScript(ctx, text)
		traced.End(err)
		return driver.RowsAffected(tag.RowsAffected()), err
	}
	return s.Exec(ctx, text, args)
}

// needsSimpleProtocol reports whether SQL without arguments should be sent as plain text instead of being prepared. SQL that may contain several
// statements cannot be prepared. Statements other than queries, INSERT, UPDATE and DELETE are not worth preparing.
func needsSimpleProtocol(text string) bool {
	kind := classifyStatement(text)
	return kind == kindOther || kind == kindBegin || hasSeveralStatements(text)
}

func hasSeveralStatements(text string) bool {
	afterSemicolon := false
	for _, token := range sqlscan.Tokens(text) {
		if afterSemicolon {
			return true
		}
		afterSemicolon = token == ";"
	}
	return false
}

var errStatementAfterCommit = errors.New("behind a pooler, the statements after a COMMIT or ROLLBACK would lose their schema: send them separately")

// trailingCommit matches a COMMIT at the end of an SQL script. A connection pooler gives the backend to another client after that
// COMMIT. So the driver must reset the backend's state in the same round trip.
var trailingCommit = regexp.MustCompile(`(?i)(^|;)\s*COMMIT(\s+(WORK|TRANSACTION))?[\s;]*$`)

// hasStatementAfterTxEnd reports whether a script has a statement after a COMMIT or ROLLBACK.
func hasStatementAfterTxEnd(text string) bool {
	atStart, txEnded := true, false // atStart is true for the first token of a statement
	for _, token := range sqlscan.Tokens(text) {
		if atStart && txEnded && token != ";" {
			return true
		}
		txEnded = atStart && sqlscan.IsOneOf(token, "COMMIT", "ROLLBACK") || txEnded && sqlscan.IsOneOf(token, "WORK", "TRANSACTION", ";")
		atStart = token == ";"
	}
	return false
}

// execScript runs SQL with the simple query protocol, as psql would, and returns the command tag of its last statement.
func (s *Session) execScript(ctx context.Context, text string) (tag pgconn.CommandTag, err error) {
	if err := s.ensureConn(ctx); err != nil {
		return tag, s.reportError(ctx, err)
	}
	s.tx.sendsAtOnce = true // the script may set a savepoint, after which errors must not be delayed
	if s.conn.behindPooler && hasStatementAfterTxEnd(text) {
		return tag, s.updateAfterRoundTrip(ctx, nil, false, errStatementAfterCommit)
	}
	if s.resetStepsAfterCommit() != nil && trailingCommit.MatchString(text) {
		if tag, err = s.execScript(ctx, trailingCommit.ReplaceAllString(text, "")); err == nil {
			err = s.execute(ctx, &pipelineStep{statement: commitCommand})
		}
		return tag, err
	}
	needsBegin := s.tx.begin == nil && !s.conn.inTransaction() && !s.hasExclusiveBackend()
	if needsBegin && classifyStatement(text) == kindBegin { // send the session's own BEGIN first, so that the script's BEGIN only adds options
		first, remainder, _ := strings.Cut(text, ";")
		steps := slices.Insert(s.stepsToBeginTransaction(s.sessionConfig.defaultBegin(s.conn), kindBegin), 1, newUnpreparedStep(first))
		if err := s.updateAfterRoundTrip(ctx, steps, false, s.conn.run(ctx, steps...)); err != nil {
			return tag, err
		}
		text, needsBegin = remainder, false
	}
	var e effects
	if !s.pool.config.Dedicated {
		e, _ = scanEffects(text)
		if hasSeveralStatements(text) { // the catalog is not asked about the statements of a script
			e |= changesSession
		}
	}
	id := s.identityFor(ctx, text)
	err = s.withPgxConn(ctx, e, s.mayAllowScansFor(text), id, func(c *pgx.Conn) error {
		results := c.PgConn().Exec(ctx, text)
		for results.NextResult() {
			tag, _ = results.ResultReader().Close() // results.Close returns the error too
			s.invalidateSettings(tag)
		}
		return id.explain(results.Close())
	})
	if code := errorCode(err); needsBegin && (code == codeActiveTransaction || code == codeInvalidTermination) {
		err = s.execOutsideTransaction(ctx, text)
	}
	if err == nil && e&resetsSettings != 0 { // for a module, the defaults are holon's settings
		if err = s.ensureConn(ctx); err == nil {
			err = s.execute(ctx, newStep(applyResetSettings, jsonObject(s.tx.settings(s.sessionConfig).valuesFor(s.conn)), strconv.FormatBool(s.conn.pin == nil)))
		}
	}
	return tag, err
}

// WithPgxConn calls work with the underlying pgx connection, inside the session's transaction and with its settings.
func (s *Session) WithPgxConn(ctx context.Context, work func(*pgx.Conn) error) error {
	return s.withPgxConn(ctx, 0, false, identity{}, work)
}

// withPgxConn is WithPgxConn for work that has the effects e, and runs as id.
func (s *Session) withPgxConn(ctx context.Context, e effects, allowsScans bool, id identity, work func(*pgx.Conn) error) error {
	if err := s.ensureConn(ctx); err != nil {
		return s.reportError(ctx, err)
	}
	c, delayed := s.conn, s.tx.delayed
	before, autoCommit := s.stepsBeforeStatement(kindOther)
	var err error
	if len(before) > 0 {
		err = s.tx.checkDelayed(delayed, c.run(ctx, before...))
	}
	var settings []*pipelineStep // they depend on the state that those statements have left
	if allowsScans {
		settings = c.state.scans.set(c, true)
	}
	settings = append(settings, id.steps(kindOther)...)
	if settings = append(settings, c.state.add(e)...); err == nil && len(settings) > 0 {
		err = c.run(ctx, settings...)
	}
	c.state.scans.forget()
	c.identities.noteUnknownStatement(id)
	if err == nil {
		c.state.useOwnTimeout()
		c.transactions.beforeRoundTrip(c, nil)
		err = c.runWithHangDetection(ctx, func() error { return work(c.pgx) })
	}
	if autoCommit && err == nil && c.inTransaction() {
		err = c.run(ctx, append([]*pipelineStep{{statement: commitCommand}}, s.resetStepsAfterCommit()...)...)
	}
	if !s.hasExclusiveBackend() { // work may have ended the transaction in which the settings were applied
		c.settings, c.pendingSettings = nil, nil
	}
	return s.updateAfterRoundTrip(ctx, before, autoCommit, err)
}

var resetAll = newInternalStatement("RESET ALL")

// execOutsideTransaction runs a statement that is not allowed in a transaction, such as CREATE INDEX CONCURRENTLY.
//
// Without a transaction, the session's settings must be applied to the PostgreSQL backend itself. A connection pooler must not pass
// that backend on to another client. A pooler does so only after the protocol message Sync, so this method sends no Sync, and closes
// the connection instead.
func (s *Session) execOutsideTransaction(ctx context.Context, text string) error {
	if err := s.identityFor(ctx, text).checkMayLeaveTransaction(); err != nil {
		return err
	}
	if err := s.ensureConn(ctx); err != nil {
		return s.reportError(ctx, err)
	}
	c := s.conn
	if c.pin != nil { // the backend has the settings, and is the caller's own
		st := newUnpreparedStep(text)
		st.effects = changesSession
		return s.updateAfterRoundTrip(ctx, []*pipelineStep{st}, false, c.run(ctx, st))
	}
	rt := c.send(ctx, []*pipelineStep{
		{statement: beginReadCommitted}, s.sessionConfig.newSetConfigStep(c, false), {statement: commitCommand},
		newUnpreparedStep(text), {statement: resetAll}, {statement: commitCommand},
	})
	rt.pipeline.SendFlushRequest()
	err := c.runWithHangDetection(ctx, func() error {
		err := rt.pipeline.Flush()
		for err == nil && len(rt.steps) > 0 {
			_, err = rt.readResult(false)
		}
		return err
	})
	c.abort(errors.ErrUnsupported)
	_ = rt.pipeline.Close() // reports the missing Sync, and closes the connection
	s.releaseConn()
	return s.reportError(ctx, err)
}
