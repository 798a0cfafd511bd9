package move

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"holon/modules/storage/internal/portable"
)

// kind is what a column holds. The database server names the type of each column and keeps to it; a file takes any value.
type kind int

const (
	// isRefused is a type that a file cannot keep.
	isRefused kind = iota
	isText
	isInteger
	isFloat
	isBool
	isBytes
	isTime
	isDate
	isDecimal
	isDocument
)

// kinds are the server's types that both sides keep alike.
var kinds = map[string]kind{
	"text": isText, "varchar": isText, "json": isText, "uuid": isText,
	"int2": isInteger, "int4": isInteger, "int8": isInteger,
	"float4": isFloat, "float8": isFloat, "bool": isBool, "bytea": isBytes,
	"timestamptz": isTime, "timestamp": isTime, "date": isDate, "numeric": isDecimal, "jsonb": isDocument,
}

// onServer is how a statement asks the server for a column.
func (k kind) onServer(column string) string {
	switch k {
	case isText, isDecimal, isDocument:
		return column + "::text"
	case isInteger:
		return column + "::int8"
	case isFloat:
		return column + "::float8"
	default:
		return column
	}
}

// inFile is how a statement asks a file for a column: as it was written, whatever the column's type is called.
func inFile(column string) string { return "+" + column }

// value returns what a column holds in one form for both sides. It refuses what has no equal in that form.
func (c column) value(v any) (any, error) {
	if v == nil {
		return nil, nil
	}
	switch c.kind {
	case isTime, isDate:
		return c.kind.time(v)
	case isDecimal:
		if d, ok := portable.ParseDecimal(textOf(v)); ok {
			return c.inFile.Show(d), nil
		}
		return nil, errors.New("holds a value that is not a finite number; correct the row")
	case isDocument:
		return parseDocument(textOf(v))
	default:
		return c.kind.plain(v)
	}
}

// textOf returns a value as it was written. SQLite may have made a number of it.
func textOf(v any) string {
	switch v := v.(type) {
	case []byte:
		return string(v)
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return fmt.Sprint(v)
}

// time returns the microsecond, or the day, in UTC. The server's driver drops nanoseconds too.
func (k kind) time(v any) (any, error) {
	t, ok := v.(time.Time)
	if !ok {
		t, ok = portable.ParseTime(textOf(v))
	}
	year, month, day := t.Date()
	switch {
	case !ok:
		return nil, errors.New("holds a value that is not a time such as 2026-01-31 12:00:00Z; correct the row")
	case k == isTime:
		return t.UTC().Truncate(time.Microsecond), nil
	case !t.Equal(time.Date(year, month, day, 0, 0, 0, 0, t.Location())):
		return nil, errors.New("holds a time of day, which the server would drop; correct the row, or change the column to timestamptz in a migration")
	}
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC), nil
}

// plain is value for the types that both drivers have.
func (k kind) plain(v any) (any, error) {
	switch v := v.(type) {
	case string:
		if k == isText {
			return v, nil
		}
		if k == isBytes {
			return []byte(v), nil
		}
	case []byte:
		if k == isText {
			return string(v), nil
		}
		if k == isBytes && v == nil { // a file's driver reads no bytes as a nil slice, and another would write NULL for that
			return []byte{}, nil
		}
		if k == isBytes {
			return v, nil
		}
	case int64:
		if k == isInteger {
			return v, nil
		}
		if k == isBool && (v == 0 || v == 1) {
			return v == 1, nil
		}
		if k == isFloat && -maxExact <= v && v <= maxExact {
			return float64(v), nil
		}
	case float64:
		if k == isFloat {
			return v, nil
		}
	case bool:
		if k == isBool {
			return v, nil
		}
	}
	return nil, fmt.Errorf("holds a value of type %T in SQLite, which its type on the server cannot keep; "+
		"correct the row, or change the column to text in a migration", v)
}

// maxExact is up to where a float64 has every integer.
const maxExact = 1 << 53
