// Package query has two helpers for database/sql.
package query

import (
	"context"
	"database/sql"
	"strings"
)

// EachRow calls scan for each row of a query.
func EachRow(ctx context.Context, db *sql.DB, statement string, args []any, scan func(*sql.Rows) error) error {
	rows, err := db.QueryContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err below reports any error
	for rows.Next() {
		if err := scan(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// Placeholders appends values to args, and returns "?, ?, NULL" for an IN list. The NULL keeps an empty list valid.
func Placeholders(values []string, args *[]any) string {
	for _, v := range values {
		*args = append(*args, v)
	}
	return strings.Repeat("?, ", len(values)) + "NULL"
}
