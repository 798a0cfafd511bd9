package sqldriver

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"reflect"
)

// Conn is one of the module's database connections, or a pool of them. [WithStatementCache] returns a Conn for SQLite. PostgreSQL has
// [PostgresConn] and [PostgresPool].
type Conn interface {
	exec(ctx context.Context, text string, args []any) (execResult, error)
	// query returns rows that the caller must close. The description of their columns stays valid afterwards.
	query(ctx context.Context, text string, args []any) (rowSource, columnTypes, error)
}

// rowSource reads the rows of a result from the database, as driver.Rows does.
type rowSource interface {
	Next(into []driver.Value) error
	Close() error
}

// columnTypes describes the columns of a result, with the optional methods of driver.Rows.
type columnTypes interface {
	Columns() []string
	ColumnTypeDatabaseTypeName(i int) string
	ColumnTypeScanType(i int) reflect.Type
	ColumnTypeLength(i int) (length int64, ok bool)
	ColumnTypeNullable(i int) (nullable, ok bool)
	ColumnTypePrecisionScale(i int) (precision, scale int64, ok bool)
}

// sqlRunner is a pool, a connection or a transaction of database/sql.
type sqlRunner interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
}

// standardConn is a Conn that runs its statements through database/sql.
type standardConn struct{ sqlRunner }

func (c standardConn) exec(ctx context.Context, text string, args []any) (execResult, error) {
	result, err := c.ExecContext(ctx, text, args...)
	if err != nil {
		return execResult{}, err
	}
	id, idErr := result.LastInsertId()
	changed, err := result.RowsAffected()
	return execResult{lastInsertID: id, rowsAffected: changed, hasID: idErr == nil}, err
}

func (c standardConn) query(ctx context.Context, text string, args []any) (rowSource, columnTypes, error) {
	source, err := c.QueryContext(ctx, text, args...) //nolint:rowserrcheck // standardRows.Next does
	if err != nil {
		return nil, nil, err
	}
	types, err := source.ColumnTypes()
	if err != nil {
		return nil, nil, errors.Join(err, source.Close())
	}
	r := &standardRows{source, types, make([]any, len(types))}
	return r, r, nil
}

// standardRows is the result of a standardConn.
type standardRows struct {
	source   *sql.Rows
	types    []*sql.ColumnType
	pointers []any
}

func (r *standardRows) Next(into []driver.Value) error {
	if !r.source.Next() {
		return cmp.Or(r.source.Err(), io.EOF)
	}
	for i := range into {
		r.pointers[i] = (*any)(&into[i])
	}
	return r.source.Scan(r.pointers...)
}

func (r *standardRows) Close() error { return r.source.Close() }

func (r *standardRows) Columns() []string {
	names := make([]string, len(r.types))
	for i, t := range r.types {
		names[i] = t.Name()
	}
	return names
}

func (r *standardRows) ColumnTypeDatabaseTypeName(i int) string      { return r.types[i].DatabaseTypeName() }
func (r *standardRows) ColumnTypeScanType(i int) reflect.Type        { return r.types[i].ScanType() }
func (r *standardRows) ColumnTypeLength(i int) (int64, bool)         { return r.types[i].Length() }
func (r *standardRows) ColumnTypeNullable(i int) (nullable, ok bool) { return r.types[i].Nullable() }
func (r *standardRows) ColumnTypePrecisionScale(i int) (int64, int64, bool) {
	return r.types[i].DecimalSize()
}
