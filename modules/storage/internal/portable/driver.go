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
)

// Wrap returns SQLite connections that take and return the Go values that the server's do.
func Wrap(c driver.Connector) driver.Connector { return connector{c} }

type connector struct{ driver.Connector }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := as[sqliteConn](c.Connector.Connect(ctx))
	if err != nil {
		return nil, err
	}
	return conn{inner}, nil
}

// What database/sql and package storage use of SQLite's driver.
type (
	sqliteConn interface {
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
	sqliteStmt interface {
		driver.Stmt
		driver.StmtExecContext
		driver.StmtQueryContext
	}
	sqliteRows interface {
		driver.RowsColumnTypeDatabaseTypeName
		driver.RowsColumnTypeLength
		driver.RowsColumnTypeNullable
		driver.RowsColumnTypePrecisionScale
		driver.RowsColumnTypeScanType
	}
)

// as returns what the driver has made with all of its methods.
func as[T any](made interface{ Close() error }, err error) (T, error) {
	full, ok := made.(T)
	if err == nil && !ok {
		_ = made.Close() // the error below says more
		err = fmt.Errorf("the driver's %T is not a %v", made, reflect.TypeFor[T]())
	}
	return full, err
}

type conn struct{ sqliteConn }

// CheckNamedValue writes times as a file keeps them, also those behind a pointer or a driver.Valuer.
func (conn) CheckNamedValue(v *driver.NamedValue) (err error) {
	v.Value, err = driver.DefaultParameterConverter.ConvertValue(v.Value)
	if t, is := v.Value.(time.Time); is {
		v.Value, err = FormatTime(t)
	}
	return err
}

func (c conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	inner, err := as[sqliteStmt](c.sqliteConn.PrepareContext(ctx, adaptCasts(query)))
	if err != nil {
		return nil, err
	}
	return stmt{inner}, nil
}

func (c conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return wrapRows(c.sqliteConn.QueryContext(ctx, adaptCasts(query), args))
}

func (c conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return c.sqliteConn.ExecContext(ctx, adaptCasts(query), args)
}

type stmt struct{ sqliteStmt }

func (s stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return wrapRows(s.sqliteStmt.QueryContext(ctx, args))
}

// rows converts the text of adapted columns.
type rows struct{ sqliteRows }

func wrapRows(r driver.Rows, err error) (driver.Rows, error) {
	inner, err := as[sqliteRows](r, err)
	if err != nil {
		return nil, err
	}
	return rows{inner}, nil
}

// typeOf returns the type of an adapted column, and false for other columns. An expression has a type without a name.
func (r rows) typeOf(i int) (Type, bool) {
	declared := r.ColumnTypeDatabaseTypeName(i)
	if declared != "" && !strings.Contains(declared, "_TEXT") {
		return Type{}, false
	}
	return ParseType(declared), true
}

func (r rows) Next(into []driver.Value) error {
	if err := r.sqliteRows.Next(into); err != nil {
		return err
	}
	for i, v := range into {
		if text, is := v.(string); is {
			if t, converts := r.typeOf(i); converts {
				into[i] = t.read(text)
			}
		}
	}
	return nil
}

// ColumnTypeScanType is what mappers such as GORM go by.
func (r rows) ColumnTypeScanType(i int) reflect.Type {
	if t, _ := r.typeOf(i); t.Name == timeType || t.Name == dateType {
		return reflect.TypeFor[time.Time]()
	}
	return r.sqliteRows.ColumnTypeScanType(i)
}

// read returns stored text as the server's driver would return the value.
func (t Type) read(text string) driver.Value {
	switch t.Name {
	case timeType, dateType, "": // SQLite knows no type of an expression such as max(created_at), so the form of the text decides
		if at, ok := storedTime(text); ok {
			return at
		}
	case decimalType:
		if d, ok := ParseDecimal(text); ok {
			return t.Show(d).String()
		}
	case jsonType: // a json.RawMessage takes no string
		return []byte(text)
	}
	return text
}

// casts are what stands before and after the operand in place of CAST(… AS type). SQLite does not know these types, and would make the
// number 2026 of a time.
var casts = map[string][2]string{
	"timestamptz":              {"timestamptz(", ")"},
	"timestamp with time zone": {"timestamptz(", ")"},
	"date":                     {"timestamptz(date(", "))"},
	"uuid":                     {"CAST(", "AS text)"},
	"json":                     {"CAST(", "AS blob)"},
	"jsonb":                    {"CAST(", "AS blob)"},
}

// adaptCasts rewrites the casts of a statement, which sqlc needs to give a parameter or a result its type.
func adaptCasts(sql string) string {
	if !hasCast(sql) {
		return sql
	}
	var edits []edit
	all := scan(sql)
	for i, t := range all {
		if !t.is("CAST") {
			continue
		}
		inner, _, _ := all[i+1:].group()
		as := inner.find("AS")
		if as < 0 {
			continue
		}
		if with, known := casts[strings.ToLower(inner[as+1:].join(" "))]; known {
			edits = append(edits, edit{t.start, all[i+1].end, with[0]}, edit{inner[as].start, all[i+2+len(inner)].end, with[1]})
		}
	}
	return apply(sql, edits)
}

// hasCast spares most statements the scan.
func hasCast(sql string) bool {
	const word = "cast"
	for i := range len(sql) - len(word) {
		if sql[i]|0x20 == word[0] && strings.EqualFold(sql[i:i+len(word)], word) {
			return true
		}
	}
	return false
}

// decimalCollation has the name of the one in the sqlite3 shell, so the shell can sort and check such columns too.
const decimalCollation = "decimal"

// Register gives all later SQLite connections of the process what adapted columns need: a check or a backup reads their indexes too.
// It is called late and ignores names that are taken, so that a program which registers its own now() still starts.
var Register = sync.OnceFunc(func() {
	_ = sqlite.RegisterCollationUtf8(decimalCollation, compareDecimals)
	_ = sqlite.RegisterScalarFunction("now", 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		return FormatTime(time.Now())
	})
	_ = sqlite.RegisterDeterministicScalarFunction("timestamptz", 1, func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
		if args[0] == nil {
			return nil, nil
		}
		return normalTime(fmt.Sprint(args[0]))
	})
})
