package postgres

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"

	"holon/modules/runtime/db/pg/pgdriver"
)

// WaitForStandby makes sure that a failover cannot lose data that conn has read. It rolls back any open transaction, and waits until
// the synchronous standby has that data. It does not wait if there is no standby, after a commit with changes, or if the transaction
// had no statement.
//
// conn must use a module's schema. After an error, the caller must close the connection.
func WaitForStandby(ctx context.Context, conn *sql.Conn) error {
	return pgdriver.WithSession(conn, func(s *pgdriver.Session) error {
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
