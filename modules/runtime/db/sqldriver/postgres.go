package sqldriver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"time"

	"holon/modules/runtime/db/pg/pgdriver"
)

// sessionHolder is any Conn on PostgreSQL.
type sessionHolder interface {
	// withSession calls work with exclusive use of the connection's session.
	withSession(work func(*pgdriver.Session) error) error
}

// PostgresConn is the connection of a write function. It shares its session with the queries of moduledb.Bind, and uses their sql.Conn only
// as the session's lock.
type PostgresConn struct{ Conn *sql.Conn }

func (c PostgresConn) withSession(work func(*pgdriver.Session) error) error {
	return pgdriver.WithSession(c.Conn, work)
}

func (c PostgresConn) exec(ctx context.Context, text string, args []any) (execResult, error) {
	return execPostgres(ctx, c, text, args)
}

func (c PostgresConn) query(ctx context.Context, text string, args []any, maxBytes int) (*rows, error) {
	return queryPostgres(ctx, c, true, text, args, maxBytes)
}

type postgresPool struct {
	db       *sql.DB
	sessions *pgdriver.SessionPool
}

// NewPostgresPool returns a Pool whose sessions are like those of db, which must share the node's connections.
func NewPostgresPool(db *sql.DB) Pool { return postgresPool{db, pgdriver.NewSessionPool(db)} }

func (p postgresPool) borrow(ctx context.Context) (borrowedConn, error) {
	session, err := p.sessions.Borrow(ctx)
	if err != nil {
		return nil, err
	}
	return &postgresReadConn{session: session}, nil
}

func (p postgresPool) reserveStream() (done func(), ok bool) {
	return pgdriver.ReserveStreamingConn(p.db)
}

// postgresReadConn is a connection of a postgresPool.
type postgresReadConn struct {
	session *pgdriver.BorrowedSession
	isInTx  bool
}

func (c *postgresReadConn) withSession(work func(*pgdriver.Session) error) error {
	return c.session.Use(work)
}

func (c *postgresReadConn) exec(ctx context.Context, text string, args []any) (execResult, error) {
	return execPostgres(ctx, c, text, args)
}

func (c *postgresReadConn) query(ctx context.Context, text string, args []any, maxBytes int) (*rows, error) {
	return queryPostgres(ctx, c, c.isInTx, text, args, maxBytes)
}

func (c *postgresReadConn) withTx(ctx context.Context, level sql.IsolationLevel, fn func() error) error {
	tx, err := c.session.BeginTx(ctx, driver.TxOptions{Isolation: driver.IsolationLevel(level)})
	if err != nil {
		return err
	}
	c.isInTx = true
	workErr := fn()
	return c.withSession(func(*pgdriver.Session) error { return endTx(tx, workErr) })
}

func (c *postgresReadConn) giveBack() { c.session.Return() }
func (c *postgresReadConn) discard()  { c.session.Discard() }

func execPostgres(ctx context.Context, conn sessionHolder, text string, args []any) (out execResult, err error) {
	err = conn.withSession(func(s *pgdriver.Session) error {
		result, err := s.ExecStatementOrScript(ctx, text, args)
		if delayed, ok := result.(*pgdriver.DelayedResult); ok {
			out.delayed = &delayedResult{conn: conn, result: delayed}
		} else if err == nil {
			out.rowsAffected, err = result.RowsAffected()
		}
		return err
	})
	return out, err
}

// bufferingTime is how long before its timeout a transaction's large result is read into memory. The server would count a slow reader's time
// against the statement.
const bufferingTime = 10 * time.Second

func queryPostgres(ctx context.Context, conn sessionHolder, isInTx bool, text string, args []any, maxBytes int) (result *rows, err error) {
	err = conn.withSession(func(s *pgdriver.Session) error {
		source, err := s.Query(ctx, text, args)
		if err != nil {
			return err
		}
		began := time.Now()
		result, err = readRows(source, source.(columnTypes), maxBytes)
		if !result.isStreaming() {
			return err
		}
		stream := &postgresStream{rows: source, conn: conn}
		result.source = stream
		if timeout := s.StreamTimeout(); timeout > 0 && isInTx {
			bufferAt := began.Add(max(timeout/3, timeout-bufferingTime))
			stream.buffering = time.AfterFunc(time.Until(bufferAt), stream.bufferAll)
		}
		return nil
	})
	return result, err
}

// postgresStream is the rest of a large result. Its methods lock the session, because reading the result uses it.
type postgresStream struct {
	rows driver.Rows
	conn sessionHolder
	// buffering is nil outside a transaction.
	buffering *time.Timer
}

func (r *postgresStream) Next(into []driver.Value) error {
	return r.conn.withSession(func(*pgdriver.Session) error { return r.rows.Next(into) })
}

func (r *postgresStream) bufferAll() {
	_ = r.conn.withSession(func(s *pgdriver.Session) error { // fails only after the transaction
		s.BufferRows(r.rows)
		return nil
	})
}

func (r *postgresStream) Close() error {
	if r.buffering != nil {
		r.buffering.Stop()
	}
	return r.conn.withSession(func(*pgdriver.Session) error { return r.rows.Close() })
}

// delayedResult is the result of a statement that the PostgreSQL driver has not sent at once. The row count is fetched only if the
// caller asks for it, because that takes a round trip.
type delayedResult struct {
	tx     *StoreTx
	conn   sessionHolder
	result *pgdriver.DelayedResult
}

func (r *delayedResult) rowsAffected() (n int64, err error) {
	r.tx.mu.Lock()
	defer r.tx.mu.Unlock()
	if errors.Is(r.tx.fatalErr, ErrTxEnded) { // another write may have the session by now
		return r.result.FinalRowsAffected()
	}
	err = r.conn.withSession(func(*pgdriver.Session) error {
		n, err = r.result.RowsAffected()
		return err
	})
	return n, err
}
