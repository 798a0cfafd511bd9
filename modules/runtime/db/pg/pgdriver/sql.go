package pgdriver

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgtype"
)

// WithSession calls work with the [Session] behind a connection, which must belong to a sql.DB from [Pool.Open].
func WithSession(sqlConnection *sql.Conn, work func(*Session) error) (err error) {
	rawErr := sqlConnection.Raw(func(c any) error {
		conn, ok := c.(sqlConn)
		if !ok {
			return fmt.Errorf("the driver's connection is a %T", c)
		}
		err = work(conn.session) // if Raw got an error that wraps driver.ErrBadConn, it would close the session for good
		return nil
	})
	return cmp.Or(rawErr, err)
}

// connector creates the sessions of one sql.DB, which all have the same settings. It implements driver.Connector and driver.Driver.
type connector struct {
	pool          *Pool
	sessionConfig SessionConfig
}

func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

func (c *connector) connect(ctx context.Context) (sqlConn, error) {
	s := &Session{pool: c.pool, sessionConfig: &c.sessionConfig, argumentEncoder: argumentEncoder{types: pgtype.NewMap()}}
	if c.pool.config.Dedicated {
		if err := s.ensureConn(ctx); err != nil {
			return sqlConn{}, s.reportError(ctx, err)
		}
	}
	return sqlConn{s}, nil
}

func (c *connector) Driver() driver.Driver { return c }

func (*connector) Open(string) (driver.Conn, error) { return nil, errors.ErrUnsupported }

func (c *connector) Close() error {
	c.pool.unregisterDB()
	return nil
}

// sqlConn implements database/sql's driver.Conn on top of a [Session], which borrows real connections from the pool.
type sqlConn struct{ session *Session }

func (c sqlConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	return c.session.ExecStatementOrScript(ctx, text, argValues(args))
}

func (c sqlConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	result, err := c.session.Query(ctx, text, argValues(args))
	if err != nil {
		return nil, err
	}
	typed := result.(*rows)
	return WithPgxScanning(typed, len(typed.fields)), nil
}

// PrepareContext only requests the statement's types from the server, which validates the SQL. Each connection prepares the statement
// when it first executes it.
func (c sqlConn) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	if _, err := c.session.describeStatement(ctx, text, c.session.allowsAllScans()); err != nil {
		return nil, err
	}
	return sqlStmt{c, text}, nil
}

func (c sqlConn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	level, err := SupportedLevel(sql.IsolationLevel(o.Isolation))
	if err != nil {
		return nil, err
	}
	if PinOf(ctx) == nil {
		level = cmp.Or(level, c.session.sessionConfig.defaultLevel())
	}
	c.session.Begin(TxOptions{Level: level, ReadOnly: o.ReadOnly})
	return sqlTx{c.session, ctx}, nil
}

// Ping makes a round trip without a statement.
func (c sqlConn) Ping(ctx context.Context) error {
	if err := c.session.ensureConn(ctx); err != nil {
		return err
	}
	return c.session.updateAfterRoundTrip(ctx, nil, false, c.session.conn.run(ctx))
}

// ResetSession is called by database/sql before it reuses a session. If the session keeps its connection between transactions,
// ResetSession checks that the connection was not lost meanwhile.
func (c sqlConn) ResetSession(ctx context.Context) error {
	if c.session.pool.config.Dedicated && c.Ping(ctx) != nil {
		return driver.ErrBadConn
	}
	return nil
}

// IsValid reports whether database/sql may keep the session for reuse.
func (c sqlConn) IsValid() bool {
	return c.session.connLostErr == nil && c.session.tx.begin == nil && (c.session.conn == nil || !c.session.conn.inTransaction())
}

func (c sqlConn) Close() error {
	c.session.End()
	if conn := c.session.conn; conn != nil {
		c.session.conn = nil
		conn.close()
		c.session.pool.release(conn)
	}
	return nil
}

// CheckNamedValue accepts every argument, because pgx can encode more types than database/sql.
func (sqlConn) CheckNamedValue(*driver.NamedValue) error { return nil }

// database/sql never calls these four methods, because their variants with a context exist.
func (sqlConn) Prepare(string) (driver.Stmt, error)        { return nil, errors.ErrUnsupported }
func (sqlConn) Begin() (driver.Tx, error)                  { return nil, errors.ErrUnsupported }
func (sqlStmt) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }
func (sqlStmt) Query([]driver.Value) (driver.Rows, error)  { return nil, errors.ErrUnsupported }

// sqlStmt implements driver.Stmt. It holds only the text, because the session may use a different connection each time.
type sqlStmt struct {
	conn sqlConn
	text string
}

func (st sqlStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return st.conn.session.Exec(ctx, st.text, argValues(args))
}

func (st sqlStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return st.conn.QueryContext(ctx, st.text, args)
}

func (sqlStmt) NumInput() int { return -1 }
func (sqlStmt) Close() error  { return nil }

// sqlTx adapts a session's transaction to driver.Tx.
type sqlTx struct {
	session *Session
	ctx     context.Context
}

func (tx sqlTx) Commit() error {
	_, err := tx.session.Commit(tx.ctx, nil, false)
	if err != nil {
		_ = tx.session.Rollback(context.WithoutCancel(tx.ctx)) // without a rollback, End would close the connection
	}
	tx.session.End()
	return err
}

func (tx sqlTx) Rollback() error {
	defer tx.session.End()
	return tx.session.Rollback(context.WithoutCancel(tx.ctx))
}
