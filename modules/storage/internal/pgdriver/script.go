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
	kind := kindOf(text)
	return kind == other || kind == begins || strings.Contains(strings.TrimRight(text, "; \t\r\n"), ";")
}

var errGoesOn = errors.New("behind a pooler, the statements after a COMMIT or ROLLBACK would lose their schema: send them by themselves")

// lastCommit finds a COMMIT at the end of a script, which must be sent with the steps of afterCommit.
var lastCommit = regexp.MustCompile(`(?i)(^|;)\s*COMMIT(\s+(WORK|TRANSACTION))?[\s;]*$`)

// goesOn reports whether a script has a statement after the end of a transaction.
func goesOn(text string) bool {
	first, ends := true, false // whether a token begins its statement, and whether a statement has ended the transaction
	for _, token := range sqlscan.Tokens(text) {
		if first && ends && token != ";" {
			return true
		}
		ends = first && sqlscan.IsOneOf(token, "COMMIT", "ROLLBACK") || ends && sqlscan.IsOneOf(token, "WORK", "TRANSACTION", ";")
		first = token == ";"
	}
	return false
}

// script runs SQL as psql would, and returns the result of its last statement.
func (s *Session) script(ctx context.Context, text string) (tag pgconn.CommandTag, err error) {
	if err := s.connect(ctx); err != nil {
		return tag, s.failed(ctx, err)
	}
	s.StopGuessing() // it may be a SAVEPOINT: what follows needs its errors at once
	if s.conn.pooled && goesOn(text) {
		return tag, s.finish(ctx, nil, false, errGoesOn)
	}
	if s.afterCommit() != nil && lastCommit.MatchString(text) {
		if tag, err = s.script(ctx, lastCommit.ReplaceAllString(text, "")); err == nil {
			err = s.do(ctx, &step{statement: commit})
		}
		return tag, err
	}
	framed := s.tx.begin == nil && !s.conn.inTransaction() && !s.owns()
	if framed && kindOf(text) == begins { // the role's BEGIN comes first, so that this one only adds to it
		first, rest, _ := strings.Cut(text, ";")
		steps := slices.Insert(s.opening(beginOf(s.role.Reads, s.role.Loose)), 1, unprepared(first))
		if err := s.finish(ctx, steps, false, s.conn.run(ctx, steps...)); err != nil {
			return tag, err
		}
		text, framed = rest, false
	}
	err = s.Native(ctx, func(c *pgx.Conn) error {
		results := c.PgConn().Exec(ctx, text)
		for results.NextResult() {
			tag, _ = results.ResultReader().Close() // Close tells the error too
			s.noteSettings(tag)
		}
		return results.Close()
	})
	if code := codeOf(err); framed && (code == insideTransaction || code == endsTransaction) {
		err = s.unframed(ctx, text)
	}
	return tag, err
}

// Native runs work that needs pgx's own connection, in the session's transaction and with its settings.
func (s *Session) Native(ctx context.Context, work func(*pgx.Conn) error) error {
	if err := s.connect(ctx); err != nil {
		return s.failed(ctx, err)
	}
	c, held := s.conn, s.tx.held
	before, own := s.frame(false)
	var err error
	if len(before) > 0 {
		err = s.tx.check(held, c.run(ctx, before...))
	}
	if err == nil {
		err = c.use(ctx, func() error { return work(c.pgx) })
	}
	if own && err == nil && c.inTransaction() {
		err = c.run(ctx, append([]*step{{statement: commit}}, s.afterCommit()...)...)
	}
	if !s.owns() { // work may have ended the transaction that they were set in
		c.settings, c.trying = nil, nil
	}
	return s.finish(ctx, before, own, err)
}

var resetAll = builtIn("RESET ALL")

// unframed runs a statement such as CREATE INDEX CONCURRENTLY behind a pooler. It needs the settings for the session, which nobody else
// must get. A pooler gives a session away only after a Sync message, so none is sent, and the connection is closed instead.
func (s *Session) unframed(ctx context.Context, text string) error {
	if err := s.connect(ctx); err != nil {
		return s.failed(ctx, err)
	}
	c := s.conn
	x := c.send(ctx, []*step{
		{statement: beginLooseWrite}, s.role.on(c, false), {statement: commit},
		unprepared(text), {statement: resetAll}, {statement: commit},
	})
	x.pipeline.SendFlushRequest()
	err := c.use(ctx, func() error {
		err := x.pipeline.Flush()
		for err == nil && len(x.steps) > 0 {
			_, err = x.next(false)
		}
		return err
	})
	c.abort(errors.ErrUnsupported)
	_ = x.pipeline.Close() // it complains of the missing Sync, and closes the connection
	s.release()
	return s.failed(ctx, err)
}
