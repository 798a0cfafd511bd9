package storage

import (
	"context"
	"database/sql"
)

// DBTX is a *sql.DB or a *sql.Tx. Generated code, such as sqlc's, declares the same interface.
type DBTX interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// Select runs a query, and returns an item for each row. fields returns pointers to the fields of an item, in the order of the query's
// columns, as for sql.Rows.Scan. Without rows, the result is empty but not nil. db is usually the module's *sql.DB.
func Select[T any](ctx context.Context, db DBTX, fields func(*T) []any, query string, args ...any) ([]T, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // Err reports the failure of a query that was read to its end
	items := []T{}
	for rows.Next() {
		var item T
		if err := rows.Scan(fields(&item)...); err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	if err := rows.Err(); err != nil {
		return nil, err
	}
	return items, nil
}
