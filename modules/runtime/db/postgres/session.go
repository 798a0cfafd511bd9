package postgres

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"

	"holon/modules/runtime/db/pg/pgdriver"
)

// Session gives access to the state of the driver's session behind a connection.
type Session struct {
	*sql.Conn
}

// ErrRolledBack reports that the server turned a commit into a rollback, because an earlier statement had failed.
var ErrRolledBack = pgdriver.ErrRolledBack

// Confirm makes sure that a failover cannot lose data that this session has read. It rolls back any open transaction, and waits until
// the synchronous standby has that data. It does not wait if there is no standby, after a commit with changes, or if the transaction
// had no statement.
//
// The session must use a module's schema. After an error, the caller must close the connection.
func (s Session) Confirm(ctx context.Context) error {
	return pgdriver.WithSession(s.Conn, func(s *pgdriver.Session) error {
		defer s.End()
		return s.WaitForStandby(ctx)
	})
}

// CopyInto adds rows to a table with COPY, which is much faster than INSERT. It runs in the connection's current transaction.
func CopyInto(ctx context.Context, conn *sql.Conn, table string, columns []string, rows pgx.CopyFromSource) error {
	return pgdriver.WithSession(conn, func(s *pgdriver.Session) error {
		return s.WithPgxConn(ctx, func(conn *pgx.Conn) error {
			_, err := conn.CopyFrom(ctx, pgx.Identifier{table}, columns, rows)
			return err
		})
	})
}
