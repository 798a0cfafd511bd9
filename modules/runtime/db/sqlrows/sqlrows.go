// Package sqlrows reads the rows of a query.
package sqlrows

import (
	"context"
	"database/sql"
)

// Querier is a pool, a connection or a transaction that is used only for reading.
type Querier interface {
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// ForEach runs a query. For each row it scans the columns into dest, and then calls fn.
func ForEach(ctx context.Context, db Querier, query string, args, dest []any, fn func()) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		fn()
	}
	return rows.Err()
}
