package pgdriver

import (
	"database/sql"
	"database/sql/driver"
	"reflect"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5/pgtype"
)

// TypedRows is a result with all the optional methods that describe its columns.
type TypedRows interface {
	driver.RowsColumnTypeDatabaseTypeName
	driver.RowsColumnTypeLength
	driver.RowsColumnTypeNullable
	driver.RowsColumnTypePrecisionScale
	driver.RowsColumnTypeScanType
}

// WithPgxScanning returns a result of this driver that can be scanned into slices, maps and structs, as with pgx's own driver. For example,
// a text[] fits a []string, and a jsonb fits a struct.
func WithPgxScanning(result TypedRows, columns int) driver.RowsColumnScanner {
	return &scanningRows{TypedRows: result, current: make([]driver.Value, columns)}
}

type scanningRows struct {
	TypedRows
	current []driver.Value
}

// NextRow moves to the next row, or returns io.EOF.
func (r *scanningRows) NextRow() error { return r.Next(r.current) }

// ScanColumn copies a column of the current row into dest.
func (r *scanningRows) ScanColumn(scan driver.ScanContext, column int, dest any) error {
	value := r.current[column]
	if !needsPgx(dest) {
		return sql.ConvertAssign(scan, dest, value)
	}
	var raw []byte // nil means NULL
	switch value := value.(type) {
	case nil:
	case string:
		raw = []byte(value)
	case []byte:
		raw = value
	default:
		return sql.ConvertAssign(scan, dest, value)
	}
	types := typeMaps.Get().(*pgtype.Map)
	defer typeMaps.Put(types)
	var oid uint32 // for a type that it does not know, such as an array of enums, pgx goes by the type of dest
	if t, known := types.TypeForName(strings.ToLower(r.ColumnTypeDatabaseTypeName(column))); known {
		oid = t.OID
	}
	return types.Scan(oid, resultFormat(oid), raw, dest)
}

// typeMaps holds instances of pgtype.Map, which is not safe for concurrent use. A result cannot use that of its session, because it may
// outlast its turn there.
var typeMaps = sync.Pool{New: func() any { return pgtype.NewMap() }}

// needsPgx reports whether dest points to a type that database/sql cannot fill. A further pointer, which allows NULL, makes no difference.
func needsPgx(dest any) bool {
	switch dest.(type) {
	case *string, *int64, *time.Time, *[]byte, sql.Scanner:
		return false
	}
	pointer := reflect.ValueOf(dest)
	if pointer.Kind() != reflect.Pointer || pointer.IsNil() {
		return false // database/sql reports the mistake
	}
	t := pointer.Type().Elem()
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var fitsSQL bool
	switch t.Kind() {
	case reflect.Slice:
		fitsSQL = t.Elem().Kind() == reflect.Uint8
	case reflect.Array:
		fitsSQL = t == reflect.TypeFor[uuid.UUID]()
	case reflect.Struct:
		fitsSQL = t.ConvertibleTo(reflect.TypeFor[time.Time]())
	case reflect.Map:
	default:
		return false
	}
	return !fitsSQL && !reflect.PointerTo(t).Implements(reflect.TypeFor[sql.Scanner]())
}
