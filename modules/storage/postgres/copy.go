package postgres

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"

	"holon/modules/storage/internal/pgdriver"
)

// CopyInto adds rows to a table, much faster than statements do, in the transaction that the connection is in.
func CopyInto(ctx context.Context, on *sql.Conn, table string, columns []string, rows pgx.CopyFromSource) error {
	return pgdriver.SessionOf(on, func(s *pgdriver.Session) error {
		return s.Native(ctx, func(conn *pgx.Conn) error {
			_, err := conn.CopyFrom(ctx, pgx.Identifier{table}, columns, rows)
			return err
		})
	})
}
