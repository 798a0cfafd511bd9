package portable

import (
	"database/sql/driver"
	"reflect"
	"time"

	"holon/modules/runtime/db/sqlscan"
)

// rows converts results from SQLite, which stores PostgreSQL's times and JSON as text and its booleans as integers, to the Go values
// that PostgreSQL would return.
type rows struct {
	SQLiteRows
	// types has the declared type of each column, in upper case. That of an expression is empty.
	types []string
}

func wrapRows(r driver.Rows, err error) (driver.Rows, error) {
	inner, err := assertTypeOrClose[SQLiteRows](r, err)
	if err != nil {
		return nil, err
	}
	types := make([]string, len(inner.Columns()))
	for i := range types {
		types[i] = inner.ColumnTypeDatabaseTypeName(i)
	}
	return rows{inner, types}, nil
}

func (r rows) Next(into []driver.Value) error {
	if err := r.SQLiteRows.Next(into); err != nil {
		return err
	}
	for i, v := range into {
		into[i] = decode(v, r.types[i])
	}
	return nil
}

// ColumnTypeScanType reports time.Time for the times and dates that SQLite stores as text. Mappers such as GORM rely on it.
func (r rows) ColumnTypeScanType(i int) reflect.Type {
	if sqlscan.IsOneOf(r.types[i], timeType, dateType) {
		return reflect.TypeFor[time.Time]()
	}
	return r.SQLiteRows.ColumnTypeScanType(i)
}

// decode converts a stored value to the one that the PostgreSQL driver would return.
func decode(v driver.Value, declared string) driver.Value {
	switch stored := v.(type) {
	case int64:
		if sqlscan.IsOneOf(declared, "boolean", "bool") {
			return stored != 0
		}
	case string:
		if sqlscan.IsOneOf(declared, jsonType) { // a string cannot be scanned into a json.RawMessage
			return []byte(stored)
		}
		if !sqlscan.IsOneOf(declared, timeType, dateType, "") { // an expression such as max(created_at) has no type, so its text decides
			break
		}
		if at, ok := parseStoredTime(stored); ok {
			return at
		}
	}
	return v
}
