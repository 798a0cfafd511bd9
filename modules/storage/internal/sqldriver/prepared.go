package sqldriver

import (
	"context"
	"database/sql"
	"sync"
)

// A cachingConn keeps the first maxCachedStatements statements of up to maxCachedTextBytes bytes. Other statements are compiled each
// time.
const (
	maxCachedStatements = 256
	maxCachedTextBytes  = 2048
)

// cachingConn prepares each statement once. The statements are closed with the connection.
type cachingConn struct {
	sqlRunner

	mu    sync.RWMutex
	stmts map[string]*sql.Stmt
}

// WithStatementCache returns a Conn that prepares each statement once. It is for SQLite, whose driver has no such cache.
func WithStatementCache(conn sqlRunner) Conn {
	return standardConn{&cachingConn{sqlRunner: conn, stmts: make(map[string]*sql.Stmt)}}
}

func (c *cachingConn) ExecContext(ctx context.Context, text string, args ...any) (sql.Result, error) {
	if stmt := c.cachedStmt(ctx, text); stmt != nil {
		return stmt.ExecContext(ctx, args...)
	}
	return c.sqlRunner.ExecContext(ctx, text, args...)
}

func (c *cachingConn) QueryContext(ctx context.Context, text string, args ...any) (*sql.Rows, error) {
	if stmt := c.cachedStmt(ctx, text); stmt != nil {
		return stmt.QueryContext(ctx, args...)
	}
	return c.sqlRunner.QueryContext(ctx, text, args...)
}

// cachedStmt returns the prepared statement for text, or nil if it cannot be cached. If preparing fails, the caller gets the error
// when it runs the statement unprepared.
func (c *cachingConn) cachedStmt(ctx context.Context, text string) *sql.Stmt {
	if len(text) > maxCachedTextBytes {
		return nil
	}
	c.mu.RLock()
	stmt, full := c.stmts[text], len(c.stmts) >= maxCachedStatements
	c.mu.RUnlock()
	if stmt != nil || full {
		return stmt
	}
	stmt, err := c.PrepareContext(ctx, text)
	if err != nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if first := c.stmts[text]; first != nil {
		_ = stmt.Close() // another goroutine was faster, and this copy is unused
		return first
	}
	c.stmts[text] = stmt
	return stmt
}
