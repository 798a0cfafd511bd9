// Package sqliteconn runs statements on connections of SQLite's driver, without database/sql.
//
// A [Conn] prepares each statement once, because SQLite's driver has no such cache. A [Pool] lends the read connections of a module
// (pool.go). Package sqldriver borrows them directly, and the queries of moduledb.Bind through the pool's sql.DB (sql.go). So both share one
// limit, and neither passes database/sql twice.
package sqliteconn

import (
	"context"
	"database/sql/driver"
	"errors"

	"holon/modules/runtime/db/portable"
)

// A Conn keeps MaxCachedStatements statements of up to MaxCachedTextBytes bytes, besides those that a caller has prepared. A longer
// statement is compiled each time.
const (
	MaxCachedStatements = 256
	MaxCachedTextBytes  = 2048
)

// Conn is a connection with its prepared statements. It is not safe for concurrent use, and the rows of a query must be closed before the
// next statement.
type Conn struct {
	portable.SQLiteConn
	statements map[string]portable.SQLiteStmt
	prepared   *preparedTexts
}

// New wraps a connection of SQLite's driver.
func New(conn portable.SQLiteConn) *Conn { return newConn(conn, new(preparedTexts)) }

func newConn(conn portable.SQLiteConn, prepared *preparedTexts) *Conn {
	return &Conn{SQLiteConn: conn, statements: make(map[string]portable.SQLiteStmt), prepared: prepared}
}

// ExecContext runs a statement that returns no rows.
func (c *Conn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	if stmt := c.cachedStatement(ctx, text); stmt != nil {
		return stmt.ExecContext(ctx, args)
	}
	return c.SQLiteConn.ExecContext(ctx, text, args)
}

// QueryContext runs a query. Its rows are a [portable.SQLiteRows].
func (c *Conn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	if stmt := c.cachedStatement(ctx, text); stmt != nil {
		return stmt.QueryContext(ctx, args)
	}
	return c.SQLiteConn.QueryContext(ctx, text, args)
}

// cachedStatement returns the prepared statement for text, or nil if it cannot be cached. If preparing fails, the caller gets the error
// when it runs the statement unprepared.
func (c *Conn) cachedStatement(ctx context.Context, text string) portable.SQLiteStmt {
	if len(text) > MaxCachedTextBytes && !c.prepared.contains(text) {
		return nil
	}
	stmt, err := c.prepare(ctx, text)
	if err != nil {
		return nil
	}
	return stmt
}

// prepare returns the statement for text, and compiles it unless the connection has it already.
func (c *Conn) prepare(ctx context.Context, text string) (portable.SQLiteStmt, error) {
	if stmt, found := c.statements[text]; found {
		return stmt, nil
	}
	compiled, err := c.PrepareContext(ctx, text)
	if err != nil {
		return nil, err
	}
	c.makeRoom()
	stmt := compiled.(portable.SQLiteStmt)
	c.statements[text] = stmt
	return stmt, nil
}

// makeRoom closes statements until one more fits. It picks them at random, so a frequent statement is seldom compiled again.
func (c *Conn) makeRoom() {
	limit := MaxCachedStatements + c.prepared.count()
	for text, stmt := range c.statements {
		if len(c.statements) < limit {
			return
		}
		if !c.prepared.contains(text) {
			_ = stmt.Close() // it can only repeat the error of the statement's last run
			delete(c.statements, text)
		}
	}
}

// CloseStatements closes the prepared statements, which would keep the file open after the connection is closed.
func (c *Conn) CloseStatements() error {
	var errs []error
	for _, stmt := range c.statements {
		errs = append(errs, stmt.Close())
	}
	clear(c.statements)
	return errors.Join(errs...)
}

// Close closes the statements and the connection.
func (c *Conn) Close() error { return errors.Join(c.CloseStatements(), c.SQLiteConn.Close()) }
