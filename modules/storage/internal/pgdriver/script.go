package pgdriver

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/storage/internal/sqlscan"
)

// isScript reports whether SQL without arguments is sent as it is: it may be several statements, or one that is not worth preparing.
func isScript(text string) bool {
	kind := classify(text)
	return kind == kindOther || kind == kindBegin || strings.Contains(strings.TrimRight(text, "; \t\r\n"), ";")
}

var errStatementAfterCommit = errors.New("behind a pooler, the statements after a COMMIT or ROLLBACK would lose their schema: send them separately")

// trailingCommit finds a COMMIT at the end of a script, which must be sent with the steps of stepsAfterCommit.
var trailingCommit = regexp.MustCompile(`(?i)(^|;)\s*COMMIT(\s+(WORK|TRANSACTION))?[\s;]*$`)

// continuesAfterTransaction reports whether a script has a statement after the end of a transaction.
func continuesAfterTransaction(text string) bool {
	atStart, txEnded := true, false // whether a token begins its statement, and whether a statement has ended the transaction
	for _, token := range sqlscan.Tokens(text) {
		if atStart && txEnded && token != ";" {
			return true
		}
		txEnded = atStart && sqlscan.IsOneOf(token, "COMMIT", "ROLLBACK") || txEnded && sqlscan.IsOneOf(token, "WORK", "TRANSACTION", ";")
		atStart = token == ";"
	}
	return false
}

// execScript runs SQL as psql would, and returns the result of its last statement.
func (s *Session) execScript(ctx context.Context, text string) (tag pgconn.CommandTag, err error) {
	if err := s.ensureConn(ctx); err != nil {
		return tag, s.reportError(ctx, err)
	}
	s.StopGuessing() // it may be a SAVEPOINT: what follows needs its errors at once
	if s.conn.behindPooler && continuesAfterTransaction(text) {
		return tag, s.applyResults(ctx, nil, false, errStatementAfterCommit)
	}
	if s.stepsAfterCommit() != nil && trailingCommit.MatchString(text) {
		if tag, err = s.execScript(ctx, trailingCommit.ReplaceAllString(text, "")); err == nil {
			err = s.execute(ctx, &step{statement: commitStatement})
		}
		return tag, err
	}
	needsBegin := s.tx.begin == nil && !s.conn.inTransaction() && !s.ownsServerSession()
	if needsBegin && classify(text) == kindBegin { // the role's BEGIN comes first, so that this one only adds to it
		first, remainder, _ := strings.Cut(text, ";")
		steps := slices.Insert(s.beginSteps(beginStatement(s.role.Reads, s.role.Loose)), 1, unpreparedStep(first))
		if err := s.applyResults(ctx, steps, false, s.conn.run(ctx, steps...)); err != nil {
			return tag, err
		}
		text, needsBegin = remainder, false
	}
	err = s.Native(ctx, func(c *pgx.Conn) error {
		results := c.PgConn().Exec(ctx, text)
		for results.NextResult() {
			tag, _ = results.ResultReader().Close() // Close tells the error too
			s.invalidateSettings(tag)
		}
		return results.Close()
	})
	if code := errorCode(err); needsBegin && (code == codeActiveTransaction || code == codeInvalidTermination) {
		err = s.execOutsideTransaction(ctx, text)
	}
	return tag, err
}

// Native runs work that needs pgx's own connection, in the session's transaction and with its settings.
func (s *Session) Native(ctx context.Context, work func(*pgx.Conn) error) error {
	if err := s.ensureConn(ctx); err != nil {
		return s.reportError(ctx, err)
	}
	c, held := s.conn, s.tx.held
	before, autoCommit := s.leadingSteps(false)
	var err error
	if len(before) > 0 {
		err = s.tx.verifyHeld(held, c.run(ctx, before...))
	}
	if err == nil {
		err = c.runMonitored(ctx, func() error { return work(c.pgx) })
	}
	if autoCommit && err == nil && c.inTransaction() {
		err = c.run(ctx, append([]*step{{statement: commitStatement}}, s.stepsAfterCommit()...)...)
	}
	if !s.ownsServerSession() { // work may have ended the transaction that they were set in
		c.settings, c.pendingSettings = nil, nil
	}
	return s.applyResults(ctx, before, autoCommit, err)
}

var resetAll = builtInStatement("RESET ALL")

// execOutsideTransaction runs a statement such as CREATE INDEX CONCURRENTLY behind a pooler. It needs the settings for the session, which nobody else
// must get. A pooler gives a session away only after a Sync message, so none is sent, and the connection is closed instead.
func (s *Session) execOutsideTransaction(ctx context.Context, text string) error {
	if err := s.ensureConn(ctx); err != nil {
		return s.reportError(ctx, err)
	}
	c := s.conn
	rt := c.send(ctx, []*step{
		{statement: beginReadCommitted}, s.role.applyStep(c, false), {statement: commitStatement},
		unpreparedStep(text), {statement: resetAll}, {statement: commitStatement},
	})
	rt.pipeline.SendFlushRequest()
	err := c.runMonitored(ctx, func() error {
		err := rt.pipeline.Flush()
		for err == nil && len(rt.steps) > 0 {
			_, err = rt.readResult(false)
		}
		return err
	})
	c.abort(errors.ErrUnsupported)
	_ = rt.pipeline.Close() // it complains of the missing Sync, and closes the connection
	s.releaseConn()
	return s.reportError(ctx, err)
}
