package portable

import (
	"context"
	"database/sql/driver"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"modernc.org/sqlite"

	"holon/modules/runtime/db/unfit"
	"holon/transport/status"
)

// WrapConnector wraps an SQLite connector, so that its connections accept and return the same Go values as connections to PostgreSQL.
func WrapConnector(c driver.Connector) driver.Connector { return connector{Connector: c} }

type connector struct {
	driver.Connector
	argumentConverter
}

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := assertTypeOrClose[SQLiteConn](c.Connector.Connect(ctx))
	if err != nil {
		return nil, err
	}
	return conn{SQLiteConn: inner}, nil
}

// These interfaces list the methods of SQLite's driver that database/sql and package moduledb use. The wrappers embed them.
type (
	SQLiteConn interface {
		driver.Conn
		driver.ConnBeginTx
		driver.ConnPrepareContext
		driver.ExecerContext
		driver.QueryerContext
		driver.Pinger
		driver.SessionResetter
		driver.Validator
		sqlite.HookRegisterer
	}
	SQLiteStmt interface {
		driver.Stmt
		driver.StmtExecContext
		driver.StmtQueryContext
	}
	SQLiteRows interface {
		driver.RowsColumnTypeDatabaseTypeName
		driver.RowsColumnTypeLength
		driver.RowsColumnTypeNullable
		driver.RowsColumnTypePrecisionScale
		driver.RowsColumnTypeScanType
	}
)

// assertTypeOrClose converts a value from SQLite's driver to the interface T, and passes err through. It closes a value that does not
// implement T.
func assertTypeOrClose[T any](value interface{ Close() error }, err error) (T, error) {
	full, ok := value.(T)
	if err == nil && !ok {
		_ = value.Close() // the error below is more useful
		err = fmt.Errorf("the driver's %T is not a %v", value, reflect.TypeFor[T]())
	}
	return full, err
}

// conn wraps an SQLite connection so that it accepts and returns the same Go values as PostgreSQL. It converts arguments, CAST
// expressions and results.
type conn struct {
	SQLiteConn
	argumentConverter
}

// argumentConverter is also part of the connector, so that a pool can convert arguments before it lends a connection.
type argumentConverter struct{}

// CheckNamedValue converts a time to its stored form, also if it is behind a pointer or a driver.Valuer.
func (argumentConverter) CheckNamedValue(v *driver.NamedValue) (err error) {
	v.Value, err = driver.DefaultParameterConverter.ConvertValue(v.Value)
	if t, ok := v.Value.(time.Time); ok {
		if v.Value, err = FormatTime(t); err != nil {
			return status.New(status.Invalid, unfit.Reason, "%v", err)
		}
	}
	return err
}

func (c conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	inner, err := assertTypeOrClose[SQLiteStmt](c.SQLiteConn.PrepareContext(ctx, rewriteCastsForSQLite(query)))
	if err != nil {
		return nil, err
	}
	return stmt{inner}, nil
}

func (c conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return wrapRows(c.SQLiteConn.QueryContext(ctx, rewriteCastsForSQLite(query), args))
}

func (c conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return c.SQLiteConn.ExecContext(ctx, rewriteCastsForSQLite(query), args)
}

type stmt struct{ SQLiteStmt }

func (s stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return wrapRows(s.SQLiteStmt.QueryContext(ctx, args))
}

// rows converts results from SQLite, which stores PostgreSQL's times, decimals and JSON as text, to the Go values that PostgreSQL
// would return.
type rows struct{ SQLiteRows }

func wrapRows(r driver.Rows, err error) (driver.Rows, error) {
	inner, err := assertTypeOrClose[SQLiteRows](r, err)
	if err != nil {
		return nil, err
	}
	return rows{inner}, nil
}

// columnType returns the declared type of column i, and whether its text values may need conversion. They do if the type emulates a
// PostgreSQL type, such as timestamptz_text. They also may if the column is an expression, which has no declared type.
func (r rows) columnType(i int) (ColumnType, bool) {
	declared := r.ColumnTypeDatabaseTypeName(i)
	if declared != "" && !strings.Contains(declared, "_TEXT") {
		return ColumnType{}, false
	}
	return ParseColumnType(declared), true
}

func (r rows) Next(into []driver.Value) error {
	if err := r.SQLiteRows.Next(into); err != nil {
		return err
	}
	for i, v := range into {
		if text, ok := v.(string); ok {
			if t, converts := r.columnType(i); converts {
				into[i] = t.decode(text)
			}
		}
	}
	return nil
}

// ColumnTypeScanType reports time.Time for the times and dates that SQLite stores as text. Mappers such as GORM rely on it.
func (r rows) ColumnTypeScanType(i int) reflect.Type {
	if t, _ := r.columnType(i); t.Name == timeType || t.Name == dateType {
		return reflect.TypeFor[time.Time]()
	}
	return r.SQLiteRows.ColumnTypeScanType(i)
}

// decode converts stored text to the value that the PostgreSQL driver would return.
func (t ColumnType) decode(text string) driver.Value {
	switch t.Name {
	case timeType, dateType, "": // an expression such as max(created_at) has no type in SQLite, so its text decides
		if at, ok := parseStoredTime(text); ok {
			return at
		}
	case decimalType:
		if d, ok := ParseDecimal(text); ok {
			return t.RoundToScale(d).String()
		}
	case jsonType: // a string cannot be scanned into a json.RawMessage
		return []byte(text)
	}
	return text
}

// castRewrites says how to rewrite CAST(x AS type) for the types that SQLite lacks. Each entry has the SQL to put before and after x.
// Without the rewrite, SQLite would for example cast a time to the number 2026.
var castRewrites = map[string][2]string{
	"timestamptz":              {"timestamptz(", ")"},
	"timestamp with time zone": {"timestamptz(", ")"},
	"date":                     {"timestamptz(date(", "))"},
	"uuid":                     {"CAST(", "AS text)"},
	"json":                     {"CAST(", "AS blob)"},
	"jsonb":                    {"CAST(", "AS blob)"},
}

// rewriteCastsForSQLite rewrites a statement's casts for SQLite. Queries contain casts because sqlc needs them to infer the type of a parameter
// or a result.
func rewriteCastsForSQLite(sql string) string {
	if !hasCast(sql) {
		return sql
	}
	var edits []textEdit
	all := tokenize(sql)
	for i, t := range all {
		if !t.isOneOf("CAST") {
			continue
		}
		inner, _, _ := all[i+1:].cutParens()
		as := inner.indexOfKeywords("AS")
		if as < 0 {
			continue
		}
		if rewrite, known := castRewrites[strings.ToLower(inner[as+1:].join(" "))]; known {
			edits = append(edits, textEdit{t.start, all[i+1].end, rewrite[0]}, textEdit{inner[as].start, all[i+2+len(inner)].end, rewrite[1]})
		}
	}
	return applyEdits(sql, edits)
}

// hasCast reports whether sql contains the letters "cast", in any case. This cheap test lets most statements skip tokenizing.
func hasCast(sql string) bool {
	const keyword = "cast"
	for i := range len(sql) - len(keyword) {
		if sql[i]|0x20 == keyword[0] && strings.EqualFold(sql[i:i+len(keyword)], keyword) {
			return true
		}
	}
	return false
}

// decimalCollation is the name of the SQLite collation that sorts decimal texts by value. The sqlite3 shell has a collation of the
// same name, so the shell can sort and check decimal columns too.
const decimalCollation = "decimal"

// RegisterFunctions adds a collation for decimals, and the SQL functions now() and timestamptz(), to all SQLite connections that are
// opened later. They are needed by columns that emulate PostgreSQL's types, and by integrity checks and backups that read those
// columns' indexes.
//
// A name can be registered only once, and a program that registers its own now() must still start. So RegisterFunctions is not called
// at init, and skips names that are already registered.
var RegisterFunctions = sync.OnceFunc(func() {
	_ = sqlite.RegisterCollationUtf8(decimalCollation, compareDecimals)
	_ = sqlite.RegisterScalarFunction("now", 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		return FormatTime(time.Now())
	})
	_ = sqlite.RegisterDeterministicScalarFunction("timestamptz", 1, func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
		if args[0] == nil {
			return nil, nil
		}
		return normalizeTime(fmt.Sprint(args[0]))
	})
})
