package pgdriver

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// isScript reports whether SQL without arguments is sent as it is: it may be several statements, or one that is not worth preparing.
func isScript(text string) bool {
	kind := kindOf(text)
	return isSeveral(text) || kind != selects && kind != changes
}

func isSeveral(text string) bool { return strings.Contains(strings.TrimRight(text, "; \t\r\n"), ";") }

// script runs SQL as psql would, and returns the result of its last statement.
func (s *Session) script(ctx context.Context, text string) (tag pgconn.CommandTag, err error) {
	if err := s.connect(ctx); err != nil {
		return tag, s.failed(ctx, err)
	}
	s.tx.guesses = false // it may be a SAVEPOINT: what follows needs its errors at once
	outside := s.tx.begin == nil && !s.conn.inTransaction()
	if outside && kindOf(text) == begins && !isSeveral(text) {
		steps := s.opening(builtIn(text))
		return tag, s.finish(ctx, steps, false, s.conn.run(ctx, steps...))
	}
	pooled := s.conn.pooled
	err = s.Native(ctx, func(c *pgx.Conn) error {
		results := c.PgConn().Exec(ctx, text)
		for results.NextResult() {
			tag, _ = results.ResultReader().Close() // Close tells the error too
		}
		return results.Close()
	})
	if code := codeOf(err); outside && pooled && (code == insideTransaction || code == endsTransaction) {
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
		err = c.run(ctx, &step{statement: commit})
	}
	if !s.pool.config.Private { // work may have changed them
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
		{statement: builtIn(text)}, {statement: resetAll}, {statement: commit},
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
