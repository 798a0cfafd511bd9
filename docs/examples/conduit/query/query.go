// Package query has two helpers for database/sql.
package query

import (
	"context"
	"database/sql"
	"strings"
)

// Each calls scan for each row of a query.
func Each(ctx context.Context, db *sql.DB, text string, args []any, scan func(*sql.Rows) error) error {
	rows, err := db.QueryContext(ctx, text, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // Err reports what matters
	for rows.Next() {
		if err := scan(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// In returns the condition that a column has one of the values, and appends these to args.
func In(column string, values []string, args *[]any) string {
	for _, v := range values {
		*args = append(*args, v)
	}
	return column + " IN (" + strings.Repeat("?, ", len(values)) + "NULL)"
}
