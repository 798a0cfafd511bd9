package move

import "fmt"

// kind is what a column holds. The database server names the type of each column and keeps to it; a file takes any value.
type kind int

const (
	isText kind = iota
	isInteger
	isFloat
	isBool
	isBytes
)

// kinds are the server's types that both sides keep alike.
var kinds = map[string]kind{
	"text": isText, "varchar": isText, "json": isText, "uuid": isText,
	"int2": isInteger, "int4": isInteger, "int8": isInteger,
	"float4": isFloat, "float8": isFloat, "bool": isBool, "bytea": isBytes,
}

// onServer is how a statement asks the server for a column.
func (k kind) onServer(column string) string {
	switch k {
	case isText:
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
func (k kind) value(v any) (any, error) {
	switch v := v.(type) {
	case nil:
		return nil, nil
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
