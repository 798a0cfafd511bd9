package storedwork

import (
	"context"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
)

// Data is a connection to the data of a module, which need not be open on this node. Its methods take statements in which each table is
// written as {name}.
type Data struct {
	source migrate.Unopened
	conn   sqlconn.DBTX
}

// In returns the data of source, as conn sees it. conn may be a transaction.
func In(source migrate.Unopened, conn sqlconn.DBTX) Data { return Data{source: source, conn: conn} }

// HasTable reports whether the data has a table that this node may read.
func (d Data) HasTable(ctx context.Context, table string) (bool, error) {
	return d.source.HasTable(ctx, d.conn, table)
}

// Exec runs a statement.
func (d Data) Exec(ctx context.Context, statement string, args ...any) error {
	_, err := d.conn.ExecContext(ctx, d.source.Qualify(statement), args...)
	return err
}

// Scan runs a query, and scans its only row into dest.
func (d Data) Scan(ctx context.Context, query string, args []any, dest ...any) error {
	return d.conn.QueryRowContext(ctx, d.source.Qualify(query), args...).Scan(dest...)
}

// Count counts the rows of a FROM clause, which may be followed by a WHERE clause.
func (d Data) Count(ctx context.Context, from string, args ...any) (count int, err error) {
	err = d.Scan(ctx, `SELECT count(*) FROM `+from, args, &count)
	return count, err
}

// ForEach runs a query. For each row it scans the columns into dest, and then calls fn.
func (d Data) ForEach(ctx context.Context, query string, args, dest []any, fn func()) error {
	rows, err := d.conn.QueryContext(ctx, d.source.Qualify(query), args...)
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

// BeginsWithModule returns an SQL condition for [Kind.Rekey]: the name in a column belongs to the module $1.
func BeginsWithModule(column string) string {
	return `substr(` + column + `, 1, length(CAST($1 AS text)) + 1) = CAST($1 AS text) || '.'`
}

// WithNewModule returns an SQL expression for [Kind.Rekey]: the name in a column, with the module $2 in place of the module $1.
func WithNewModule(column string) string {
	return `CAST($2 AS text) || substr(` + column + `, length(CAST($1 AS text)) + 1)`
}
