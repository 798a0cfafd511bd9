package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// Session is one connection that transactions are made on. A transaction costs no message of its own: it begins with its first
// statement, and ends with its last ones.
type Session struct {
	*sql.Conn
}

// Last is a statement that is sent together with the commit.
type Last struct {
	SQL  string
	Args []any
	// Row takes a row of the result; nil for a statement without rows.
	Row func(scan func(into ...any) error) error
	// Proof is a statement that meets a unique index when this one was committed, and else goes well; its arguments are Proven. It tells
	// what became of a commit whose answer was lost. It may be empty.
	Proof  string
	Proven []any
}

var (
	// ErrUndone is the error of a commit that the server turned into a rollback: a statement had failed before.
	ErrUndone = errors.New("the server has undone the transaction, because a statement in it had failed")
	errOver   = errors.New("the transaction was ended by a statement in it")
)

// Begin begins a transaction with its first statement. A loose one has no place in the one order that the others are in.
func (s Session) Begin(loose bool) error {
	return s.wire(func(conn *pgx.Conn, e *eager) error {
		*durabilityOf(conn.PgConn()) = durability{}
		e.hold("BEGIN")
		if loose {
			e.hold("BEGIN ISOLATION LEVEL READ COMMITTED")
		}
		return nil
	})
}

// Commit runs the last statements and commits, in one message. A commit that the server turns into a rollback is an error, though it
// reports success for it. So is one whose wait for the standby was cancelled: its Kind is Away, and a failover may lose it or not.
func (s Session) Commit(ctx context.Context, last []Last) error {
	return s.wire(func(conn *pgx.Conn, e *eager) error {
		d := durabilityOf(conn.PgConn())
		if len(last) == 0 && e.release() {
			d.confirmed = true // nothing was said
			return nil
		}
		// Idle is also a connection whose BEGIN goes with this message.
		if conn.PgConn().TxStatus() == idle && !e.holds() {
			return errOver
		}
		var done pgconn.CommandTag
		b := &pgx.Batch{}
		for _, l := range last {
			d.changed = d.changed || l.Proof != "" // a proof meets a row that this one inserts
			queued := b.Queue(l.SQL, l.Args...)
			if l.Row != nil {
				queued.Query(func(rows pgx.Rows) error {
					for rows.Next() {
						if err := l.Row(rows.Scan); err != nil {
							return err
						}
					}
					return rows.Err()
				})
			}
		}
		b.Queue("COMMIT").Exec(func(tag pgconn.CommandTag) error { done = tag; return nil })
		if err := conn.SendBatch(ctx, b).Close(); err != nil {
			return err
		}
		if done.String() != "COMMIT" {
			return fmt.Errorf("%w (%s)", ErrUndone, done)
		}
		if d.cancelled {
			return errUnconfirmed
		}
		d.confirmed = d.changed
		return nil
	})
}

// Rollback undoes the transaction.
func (s Session) Rollback(ctx context.Context) error {
	return s.wire(func(conn *pgx.Conn, e *eager) error {
		if e.release() || conn.PgConn().TxStatus() == idle {
			return nil
		}
		return conn.PgConn().Exec(ctx, "ROLLBACK").Close()
	})
}

// idle is the state of a connection without a transaction.
const idle = 'I'

// wire runs fn with what is below the connection.
func (s Session) wire(fn func(*pgx.Conn, *eager) error) error {
	return s.Raw(func(c any) error {
		conn, ok := c.(*stdlib.Conn)
		if !ok {
			return fmt.Errorf("the driver's connection is a %T", c)
		}
		e, ok := conn.Conn().PgConn().Conn().(*eager)
		if !ok {
			return fmt.Errorf("the connection is a %T", conn.Conn().PgConn().Conn())
		}
		return fn(conn.Conn(), e)
	})
}
