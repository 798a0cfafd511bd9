package sqliteconn

import (
	"context"
	"database/sql/driver"
	"errors"

	"holon/modules/runtime/db/portable"
)

// sqlConnector implements driver.Connector and driver.Driver for the sql.DB of a [Pool].
type sqlConnector struct{ pool *Pool }

func (c sqlConnector) Connect(context.Context) (driver.Conn, error) { return sqlConn(c), nil }
func (c sqlConnector) Driver() driver.Driver                        { return c }
func (sqlConnector) Open(string) (driver.Conn, error)               { return nil, errors.ErrUnsupported }

// sqlConn implements driver.Conn. It holds no connection while it is idle, because package sqldriver borrows from the same pool.
type sqlConn struct{ pool *Pool }

func (c sqlConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	conn, err := c.pool.Borrow(ctx)
	if err != nil {
		return nil, err
	}
	defer c.pool.Return(conn)
	return conn.ExecContext(ctx, text, args)
}

func (c sqlConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	conn, err := c.pool.Borrow(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := conn.QueryContext(ctx, text, args)
	if err != nil {
		c.pool.Return(conn)
		return nil, err
	}
	return &sqlRows{SQLiteRows: rows.(portable.SQLiteRows), pool: c.pool, conn: conn}, nil
}

// PrepareContext compiles the statement on one connection, which validates the SQL. The others compile it when they first run it.
func (c sqlConn) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	conn, err := c.pool.Borrow(ctx)
	if err != nil {
		return nil, err
	}
	defer c.pool.Return(conn)
	if _, err := conn.prepare(ctx, text); err != nil {
		return nil, err
	}
	c.pool.prepared.add(text)
	return sqlStmt{c, text}, nil
}

func (sqlConn) Begin() (driver.Tx, error) { return nil, errors.ErrUnsupported }
func (sqlConn) Close() error              { return nil }

// sqlStmt implements driver.Stmt. It holds only the text, because each run may get another connection.
type sqlStmt struct {
	conn sqlConn
	text string
}

func (s sqlStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.conn.ExecContext(ctx, s.text, args)
}

func (s sqlStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.QueryContext(ctx, s.text, args)
}

func (sqlStmt) NumInput() int { return -1 }

func (s sqlStmt) Close() error {
	s.conn.pool.prepared.remove(s.text)
	return nil
}

// database/sql never calls these three methods, because their variants with a context exist.
func (sqlConn) Prepare(string) (driver.Stmt, error)        { return nil, errors.ErrUnsupported }
func (sqlStmt) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }
func (sqlStmt) Query([]driver.Value) (driver.Rows, error)  { return nil, errors.ErrUnsupported }

// sqlRows keeps its connection until database/sql closes it, which happens once.
type sqlRows struct {
	portable.SQLiteRows
	pool *Pool
	conn *Conn
}

func (r *sqlRows) Close() error {
	defer r.pool.Return(r.conn)
	return r.SQLiteRows.Close()
}
