package storage

import (
	"context"
	"database/sql"
	"strings"
	"sync"

	"holon/modules/storage/internal/sqlscan"
)

// numbered gives parameters that a statement writes as question marks the numbers that a server knows them by.
type numbered struct{ DBTX }

func (n numbered) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return n.DBTX.ExecContext(ctx, number(query, len(args) > 0), args...)
}

func (n numbered) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return n.DBTX.PrepareContext(ctx, number(query, true))
}

func (n numbered) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return n.DBTX.QueryContext(ctx, number(query, len(args) > 0), args...)
}

func (n numbered) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return n.DBTX.QueryRowContext(ctx, number(query, len(args) > 0), args...)
}

// numberedTexts remembers what number has made of statements, of which a program has a fixed number.
var numberedTexts sync.Map

// number leaves a statement without arguments as it is: a question mark in it can only be an operator.
func number(query string, hasArgs bool) string {
	if !hasArgs || !strings.Contains(query, "?") {
		return query
	}
	if known, ok := numberedTexts.Load(query); ok {
		return known.(string)
	}
	text := sqlscan.Numbered(query)
	numberedTexts.Store(query, text)
	return text
}
