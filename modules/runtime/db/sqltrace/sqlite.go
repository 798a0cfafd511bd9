package sqltrace

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"

	"holon/modules/runtime/db/portable"
)

// WrapSQLite wraps the connector of SQLite's own driver, so that its connections trace their statements.
func WrapSQLite(c driver.Connector) driver.Connector { return connector{c} }

type connector struct{ driver.Connector }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return conn{inner.(portable.SQLiteConn)}, nil
}

type conn struct{ portable.SQLiteConn }

func (c conn) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	inner, err := c.SQLiteConn.PrepareContext(ctx, text)
	if err != nil {
		return nil, err
	}
	return stmt{inner.(portable.SQLiteStmt), text}, nil
}

func (c conn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	return Start(ctx, text).endExec(c.SQLiteConn.ExecContext(ctx, text, args))
}

func (c conn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	return Start(ctx, text).endWithRows(c.SQLiteConn.QueryContext(ctx, text, args))
}

type stmt struct {
	portable.SQLiteStmt
	text string
}

func (s stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return Start(ctx, s.text).endExec(s.SQLiteStmt.ExecContext(ctx, args))
}

func (s stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return Start(ctx, s.text).endWithRows(s.SQLiteStmt.QueryContext(ctx, args))
}

func (s Statement) endExec(result driver.Result, err error) (driver.Result, error) {
	s.End(err)
	return result, err
}

// endWithRows ends a query's span when its rows are closed, because SQLite computes each row only when the caller reads it.
func (s Statement) endWithRows(inner driver.Rows, err error) (driver.Rows, error) {
	if err != nil || s.span == nil {
		s.End(err)
		return inner, err
	}
	return &rows{SQLiteRows: inner.(portable.SQLiteRows), statement: s}, nil
}

type rows struct {
	portable.SQLiteRows
	statement Statement
	err       error
}

func (r *rows) Next(into []driver.Value) error {
	err := r.SQLiteRows.Next(into)
	if !errors.Is(err, io.EOF) {
		r.err = err
	}
	return err
}

func (r *rows) Close() error {
	r.statement.End(r.err)
	return r.SQLiteRows.Close()
}
