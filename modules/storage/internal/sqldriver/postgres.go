package sqldriver

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"time"

	"holon/modules/storage/internal/pgdriver"
)

// PostgresConn is a Conn that calls the pgdriver session behind a connection directly. Going through database/sql a second time would
// copy each value, and start a goroutine for each query.
type PostgresConn struct{ Conn *sql.Conn }

func (c PostgresConn) exec(ctx context.Context, text string, args []any) (out execResult, err error) {
	err = pgdriver.WithSession(c.Conn, func(s *pgdriver.Session) error {
		result, err := s.ExecStatementOrScript(ctx, text, args)
		if delayed, ok := result.(*pgdriver.DelayedResult); ok {
			out.delayed = &delayedResult{conn: c.Conn, result: delayed}
		} else if err == nil {
			out.rowsAffected, err = result.RowsAffected()
		}
		return err
	})
	return out, err
}

func (c PostgresConn) query(ctx context.Context, text string, args []any) (rowSource, columnTypes, error) {
	return queryPostgres(ctx, c.Conn, false, text, args)
}

// PostgresPool is a Conn that takes a connection from a pool of pgdriver for each statement.
type PostgresPool struct{ DB *sql.DB }

func (p PostgresPool) exec(ctx context.Context, text string, args []any) (execResult, error) {
	return standardConn{p.DB}.exec(ctx, text, args)
}

func (p PostgresPool) query(ctx context.Context, text string, args []any) (rowSource, columnTypes, error) {
	conn, err := p.DB.Conn(ctx)
	if err != nil {
		return nil, nil, err
	}
	return queryPostgres(ctx, conn, true, text, args)
}

// bufferingTime is how long before its timeout a transaction's large result is read into memory. The server would count a slow reader's time
// against the statement.
const bufferingTime = 10 * time.Second

// queryPostgres runs a query on conn. If ownsConn is true, conn is closed with the rows, or after an error.
func queryPostgres(ctx context.Context, conn *sql.Conn, ownsConn bool, text string, args []any) (rowSource, columnTypes, error) {
	r := &postgresRows{conn: conn, ownsConn: ownsConn}
	err := pgdriver.WithSession(conn, func(s *pgdriver.Session) (err error) {
		r.rows, err = s.Query(ctx, text, args)
		if timeout := s.StreamTimeout(); err == nil && timeout > 0 && !ownsConn {
			r.buffering = time.AfterFunc(max(timeout/3, timeout-bufferingTime), func() {
				_ = conn.Raw(func(any) error { s.BufferRows(r.rows); return nil }) // fails only after the transaction
			})
		}
		return err
	})
	if err != nil {
		return nil, nil, cmp.Or(err, r.releaseConn())
	}
	return r, r.rows.(columnTypes), nil
}

// postgresRows is the result of a query on PostgreSQL. Its methods lock the session, because reading a large result uses it.
type postgresRows struct {
	rows     driver.Rows
	conn     *sql.Conn
	ownsConn bool
	// buffering is nil unless a transaction streams the rows.
	buffering *time.Timer
}

func (r *postgresRows) Next(into []driver.Value) error {
	return r.conn.Raw(func(any) error { return r.rows.Next(into) })
}

func (r *postgresRows) Close() error {
	if r.buffering != nil {
		r.buffering.Stop()
	}
	return cmp.Or(r.conn.Raw(func(any) error { return r.rows.Close() }), r.releaseConn())
}

func (r *postgresRows) releaseConn() error {
	if !r.ownsConn {
		return nil
	}
	return r.conn.Close()
}

// delayedResult is the result of a statement that the PostgreSQL driver has not sent at once. The row count is fetched only if the
// caller asks for it, because that takes a round trip.
type delayedResult struct {
	tx     *StoreTx
	conn   *sql.Conn
	result *pgdriver.DelayedResult
}

func (r *delayedResult) rowsAffected() (n int64, err error) {
	r.tx.mu.Lock()
	defer r.tx.mu.Unlock()
	if errors.Is(r.tx.fatalErr, ErrTxEnded) { // another write may have the session by now
		return r.result.FinalRowsAffected()
	}
	err = r.conn.Raw(func(any) error {
		n, err = r.result.RowsAffected()
		return err
	})
	return n, err
}
