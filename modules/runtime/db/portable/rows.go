package portable

import (
	"database/sql/driver"
	"reflect"
	"strings"
	"time"
)

// rows converts results from SQLite, which stores PostgreSQL's times, decimals and JSON as text and its booleans as integers, to the Go
// values that PostgreSQL would return.
type rows struct {
	SQLiteRows
	// types has the declared type of each column that may need conversion. An expression has the empty type.
	types []ColumnType
}

// unconverted stands for all declared types whose values need no conversion.
var unconverted = ColumnType{Name: "other"}

func wrapRows(r driver.Rows, err error) (driver.Rows, error) {
	inner, err := assertTypeOrClose[SQLiteRows](r, err)
	if err != nil {
		return nil, err
	}
	types := make([]ColumnType, len(inner.Columns()))
	for i := range types {
		switch declared := inner.ColumnTypeDatabaseTypeName(i); {
		case declared == "":
		case strings.Contains(declared, "_TEXT"), strings.HasPrefix(declared, "BOOL"):
			types[i] = ParseColumnType(declared)
		default:
			types[i] = unconverted
		}
	}
	return rows{inner, types}, nil
}

func (r rows) Next(into []driver.Value) error {
	if err := r.SQLiteRows.Next(into); err != nil {
		return err
	}
	for i, v := range into {
		into[i] = r.types[i].decode(v)
	}
	return nil
}

// ColumnTypeScanType reports time.Time for the times and dates that SQLite stores as text. Mappers such as GORM rely on it.
func (r rows) ColumnTypeScanType(i int) reflect.Type {
	if name := r.types[i].Name; name == timeType || name == dateType {
		return reflect.TypeFor[time.Time]()
	}
	return r.SQLiteRows.ColumnTypeScanType(i)
}

// decode converts a stored value to the one that the PostgreSQL driver would return.
func (t ColumnType) decode(v driver.Value) driver.Value {
	text, isText := v.(string)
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
		if isText {
			return []byte(text)
		}
	case "boolean", "bool":
		if n, isInteger := v.(int64); isInteger {
			return n != 0
		}
	}
	return v
}
