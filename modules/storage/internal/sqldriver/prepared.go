package sqldriver

import (
	"context"
	"database/sql"
	"sync"
)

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
