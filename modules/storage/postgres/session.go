package postgres

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"

	"holon/modules/storage/internal/pgdriver"
)

// Session is one connection that transactions are made on. A transaction costs no message of its own: it begins with its first
// statement, and ends with its last ones.
type Session struct {
	*sql.Conn
}

// CommitStatement is a statement that is sent together with the commit.
type CommitStatement struct {
	SQL  string
	Args []any
	// Row takes a row of the result; nil for a statement without rows.
	Row func(scan func(into ...any) error) error
	// Proof is a statement that meets a unique index when this one was committed, and else goes well; its arguments are Proven. It tells
	// what became of a commit whose answer was lost. It may be empty.
	Proof  string
	Proven []any
}

// ErrRolledBack is the error of a commit that the server turned into a rollback: a statement had failed before.
var ErrRolledBack = pgdriver.ErrUndone

// Begin begins a transaction with its first statement. A loose one has no place in the one order that the others are in.
func (s Session) Begin(loose bool) error {
	return pgdriver.SessionOf(s.Conn, func(s *pgdriver.Session) error {
		s.Begin(loose, false)
		return nil
	})
}

// Commit runs the last statements and commits, in one message. A commit that the server turns into a rollback is an error, though it
// reports success for it. So is one whose wait for the standby was cancelled: its Kind is Away, and a failover may lose it or not.
func (s Session) Commit(ctx context.Context, last []CommitStatement) error {
	all := make([]pgdriver.Last, len(last))
	for i, l := range last {
		all[i] = pgdriver.Last(l)
	}
	return pgdriver.SessionOf(s.Conn, func(s *pgdriver.Session) error {
		_, err := s.Commit(ctx, all, false)
		if err == nil {
			s.End()
		}
		return err
	})
}

// Rollback undoes the transaction.
func (s Session) Rollback(ctx context.Context) error {
	return pgdriver.SessionOf(s.Conn, func(s *pgdriver.Session) error {
		defer s.End()
		return s.Rollback(ctx)
	})
}

// Confirm rolls back a transaction that is still open, and returns when the synchronous standby, if there is one, has all that the session
// has seen. It costs nothing after a Commit of changes, or when the transaction had no statement. The session's schema must be a module's.
// After an error the connection must be closed.
func (s Session) Confirm(ctx context.Context) error {
	return pgdriver.SessionOf(s.Conn, func(s *pgdriver.Session) error {
		defer s.End()
		return s.Confirm(ctx)
	})
}

// CopyInto adds rows to a table, much faster than statements do, in the transaction that the connection is in.
func CopyInto(ctx context.Context, conn *sql.Conn, table string, columns []string, rows pgx.CopyFromSource) error {
	return pgdriver.SessionOf(conn, func(s *pgdriver.Session) error {
		return s.Native(ctx, func(conn *pgx.Conn) error {
			_, err := conn.CopyFrom(ctx, pgx.Identifier{table}, columns, rows)
			return err
		})
	})
}
