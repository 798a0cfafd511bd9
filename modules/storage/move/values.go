package move

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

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

// forServer returns a value as the server takes it, or why the server would refuse or change it, and what to do.
// v is as column.value returns it.
func forServer(c column, v any) (any, error) {
	switch v := v.(type) {
	case nil:
		if c.required {
			return nil, errors.New("holds NULL, which the server refuses there; correct the row")
		}
	case int64:
		if c.typ == "int2" && v != int64(int16(v)) || c.typ == "int4" && v != int64(int32(v)) { //nolint:gosec // it looks for the overflow
			return nil, fmt.Errorf("holds %d, which is too large for its type on the server; change the column to bigint in a migration", v)
		}
	case float64:
		if c.typ == "float4" && v != float64(float32(v)) {
			return nil, fmt.Errorf("holds %v, which the type real would round on the server; change the column to double precision in a migration", v)
		}
	case string:
		return v, textFitsServer(c, v)
	case time.Time:
		if c.kind == isTime && c.length >= 0 && v.Nanosecond()%int(math.Pow10(9-c.length)) != 0 {
			return nil, errors.New("holds a time that the server would round; change the column to timestamptz without a precision in a migration")
		}
	case portable.Decimal:
		if whole, fraction, _ := v.Digits(); c.length >= 0 && (fraction > max(c.scale, 0) || whole > max(c.length-c.scale, 0)) {
			return nil, fmt.Errorf("holds %v, which does not fit numeric(%d,%d) on the server; correct the row, or widen the column in a migration", v, c.length, c.scale)
		}
		return v.String(), nil
	case document:
		return v.text, v.fitsServer()
	}
	return v, nil
}

func textFitsServer(c column, v string) error {
	const orText = "; correct the row, or change the column to text in a migration"
	switch {
	case !utf8.ValidString(v) || strings.ContainsRune(v, 0):
		return errors.New("holds a NUL or invalid UTF-8, which the server refuses in text; correct the row, or change the column to bytea in a migration")
	case c.length > 0 && utf8.RuneCountInString(v) > c.length:
		return fmt.Errorf("holds more than the %d characters that the server allows"+orText, c.length)
	case c.typ == "json" && !json.Valid([]byte(v)):
		return errors.New("holds text that is not JSON" + orText)
	case c.typ == "uuid":
		if id, err := uuid.Parse(v); err != nil || id.String() != v {
			return errors.New("holds text that is not a UUID in lower case with hyphens, which the server would refuse or rewrite" + orText)
		}
	}
	return nil
}

// forFile is forServer for a file.
func forFile(c column, v any) (any, error) {
	const adapt = `; declare the column anew in a migration with the line "` + portable.Directive + `"`
	switch v := v.(type) {
	case float64:
		if math.IsNaN(v) {
			return nil, errors.New("holds NaN, which SQLite would turn into NULL; correct the row")
		}
	case string:
		if c.typ == "json" && !c.inFile.KeepsText() {
			if _, isNumber := portable.ParseDecimal(strings.TrimSpace(v)); isNumber {
				return nil, errors.New("holds text that SQLite would turn into a number" + adapt)
			}
		}
	case time.Time:
		text, err := portable.FormatTime(v)
		if err != nil {
			return nil, fmt.Errorf("holds a time out of range: %w; correct the row", err)
		}
		if c.inFile.Adapted() { // in other columns the module writes times as the driver does
			return text, nil
		}
	case portable.Decimal:
		if !c.inFile.KeepsText() && !fitsNumber(v) {
			return nil, fmt.Errorf("holds %v, which SQLite would round"+adapt, v)
		}
		return v.String(), nil
	case document:
		if !c.inFile.KeepsText() { // bytes stay as they are, and scan into a json.RawMessage as the server's did
			return []byte(v.text), nil
		}
		return v.text, nil
	}
	return v, nil
}

// fitsNumber reports whether SQLite keeps a decimal as an integer or a floating-point number without a loss.
func fitsNumber(d portable.Decimal) bool {
	const exact, smallest = 15, 300
	_, err := strconv.ParseInt(d.String(), 10, 64)
	whole, fraction, significant := d.Digits()
	return err == nil || max(whole, significant) <= exact && fraction <= smallest
}

// isErrorText reports whether a column is one where holon keeps the last error of a delivery or a schedule. Earlier releases stored any
// bytes there. They are for people to read, so the copy replaces what a server refuses.
func isErrorText(table, column string) bool {
	return table == deliveries && column == "reason" || table == "schedules" && column == "outcome"
}

func asText(s string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(s, "\uFFFD"), "\x00", "\uFFFD")
}

// document is the value of a jsonb column. The server rewrites its text: it sorts keys, keeps the last of equal keys, and writes blanks and
// numbers its own way. So the two sides are compared by key, which is the same for equal documents.
type document struct{ text, key string }

func parseDocument(text string) (any, error) {
	var v any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if !utf8.ValidString(text) || !json.Valid([]byte(text)) || decoder.Decode(&v) != nil {
		return nil, errors.New("holds text that is not JSON; correct the row")
	}
	key, err := json.Marshal(byValue(v))
	if err != nil {
		return nil, errors.New("holds a number with more digits than the server keeps; correct the row")
	}
	return document{text, string(key)}, nil
}

// byValue writes equal numbers alike. One that is out of the server's range becomes what json.Marshal refuses.
func byValue(v any) any {
	switch v := v.(type) {
	case json.Number:
		if d, ok := portable.ParseDecimal(string(v)); ok {
			return json.Number(d.Key())
		}
		return json.Number("out of range")
	case []any:
		for i := range v {
			v[i] = byValue(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = byValue(v[name])
		}
	}
	return v
}

// escapes matches those of JSON. Its group matches a NUL, and half of a surrogate pair.
var escapes = regexp.MustCompile(`(?i)\\(?:ud[89ab]..\\ud[c-f]..|(u0000|ud[89a-f]..)|.)`)

func (d document) fitsServer() error {
	for _, escape := range escapes.FindAllStringSubmatch(d.text, -1) {
		if escape[1] != "" {
			return errors.New("holds " + escape[0] + ", which the server refuses in jsonb; correct the row")
		}
	}
	return nil
}
