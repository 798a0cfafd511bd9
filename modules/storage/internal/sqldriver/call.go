package sqldriver

import (
	"context"
	"database/sql"
	"sync"
)

// Conn is one of the module's own connections, or a pool of them.
type Conn interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
}

// call is a statement with its arguments, and then its result.
type call struct {
	statement
	args []any
	// wantsRows tells a query from an Exec.
	wantsRows bool
	rows      *rows
	result    result
}

// on runs the statement, and reads about limit bytes of its rows. It may be called again.
func (c *call) on(ctx context.Context, conn Conn, limit int) error {
	if !c.wantsRows {
		res, err := conn.ExecContext(ctx, c.text, c.args...)
		if err == nil {
			c.result, err = readResult(res)
		}
		return err
	}
	found, err := conn.QueryContext(ctx, c.text, c.args...)
	if err == nil {
		c.rows, err = readRows(found, limit)
	}
	return err
}

// A connection keeps the first maxPrepared statements of up to maxPreparedText bytes. Others are compiled each time.
const (
	maxPrepared     = 256
	maxPreparedText = 2048
)

// preparing is a Conn that prepares each statement once. The statements are closed with the connection.
type preparing struct {
	Conn

	mu    sync.RWMutex
	stmts map[string]*sql.Stmt
}

// Preparing returns a Conn that prepares each statement once, for a database that does not do so by itself.
func Preparing(conn Conn) Conn { return &preparing{Conn: conn, stmts: make(map[string]*sql.Stmt)} }

func (p *preparing) ExecContext(ctx context.Context, text string, args ...any) (sql.Result, error) {
	if stmt := p.prepared(ctx, text); stmt != nil {
		return stmt.ExecContext(ctx, args...)
	}
	return p.Conn.ExecContext(ctx, text, args...)
}

func (p *preparing) QueryContext(ctx context.Context, text string, args ...any) (*sql.Rows, error) {
	if stmt := p.prepared(ctx, text); stmt != nil {
		return stmt.QueryContext(ctx, args...)
	}
	return p.Conn.QueryContext(ctx, text, args...)
}

// prepared returns nil for a statement that is not kept. One that cannot be prepared tells its error when it runs.
func (p *preparing) prepared(ctx context.Context, text string) *sql.Stmt {
	if len(text) > maxPreparedText {
		return nil
	}
	p.mu.RLock()
	stmt, full := p.stmts[text], len(p.stmts) >= maxPrepared
	p.mu.RUnlock()
	if stmt != nil || full {
		return stmt
	}
	stmt, err := p.PrepareContext(ctx, text)
	if err != nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if first := p.stmts[text]; first != nil {
		_ = stmt.Close() // it has not run
		return first
	}
	p.stmts[text] = stmt
	return stmt
}
