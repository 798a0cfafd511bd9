package dbcopy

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
	"uuid"

	"holon/modules/runtime/db/portable"
)

// columnKind is the kind of value that a column holds. It is derived from the PostgreSQL type, because SQLite accepts any value in any
// column.
type columnKind int

const (
	// kindUnsupported stands for every type that SQLite cannot store faithfully.
	kindUnsupported columnKind = iota
	kindText
	kindInteger
	kindFloat
	kindBool
	kindBytes
	kindTime
	kindDate
	kindDecimal
	kindJSONB
)

// kindByType lists the PostgreSQL types that can be copied.
var kindByType = map[string]columnKind{
	"text": kindText, "varchar": kindText, "json": kindText, "uuid": kindText,
	"int2": kindInteger, "int4": kindInteger, "int8": kindInteger,
	"float4": kindFloat, "float8": kindFloat, "bool": kindBool, "bytea": kindBytes,
	"timestamptz": kindTime, "timestamp": kindTime, "date": kindDate, "numeric": kindDecimal, "jsonb": kindJSONB,
}

// normalize converts a value from either engine to a common form, so that equal values have equal checksums. It fails if the value
// does not fit the column's kind.
func (c column) normalize(v any) (any, error) {
	if v == nil {
		return nil, nil
	}
	switch c.kind {
	case kindTime, kindDate:
		return c.kind.normalizeTime(v)
	case kindDecimal:
		if d, ok := portable.ParseDecimal(valueText(v)); ok {
			return c.sqliteType.RoundToScale(d), nil
		}
		return nil, errors.New("holds a value that is not a finite number; correct the row")
	case kindJSONB:
		return parseJSONDocument(valueText(v))
	default:
		return c.kind.normalizePrimitive(v)
	}
}

// valueText returns a value as text. SQLite may have stored that text as a number.
func valueText(v any) string {
	switch v := v.(type) {
	case []byte:
		return string(v)
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return fmt.Sprint(v)
}

// normalizeTime returns a time in UTC, or a date as midnight in UTC. It truncates a time to microseconds, as the PostgreSQL driver
// does.
func (k columnKind) normalizeTime(v any) (any, error) {
	t, ok := v.(time.Time)
	if !ok {
		t, ok = portable.ParseTime(valueText(v))
	}
	year, month, day := t.Date()
	switch {
	case !ok:
		return nil, errors.New("holds a value that is not a time such as 2026-01-31 12:00:00Z; correct the row")
	case k == kindTime:
		return t.UTC().Truncate(time.Microsecond), nil
	case !t.Equal(time.Date(year, month, day, 0, 0, 0, 0, t.Location())):
		return nil, errors.New("holds a time of day, which the server would drop; correct the row, or change the column to timestamptz in a migration")
	}
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC), nil
}

// normalizePrimitive normalizes text, bytes, integers, floats and booleans.
func (k columnKind) normalizePrimitive(v any) (any, error) {
	switch v := v.(type) {
	case string:
		if k == kindText {
			return v, nil
		}
		if k == kindBytes {
			return []byte(v), nil
		}
	case []byte:
		if k == kindText {
			return string(v), nil
		}
		if k == kindBytes && v == nil { // the SQLite driver returns an empty blob as nil, which would be written as NULL
			return []byte{}, nil
		}
		if k == kindBytes {
			return v, nil
		}
	case int64:
		if k == kindInteger {
			return v, nil
		}
		if k == kindBool && (v == 0 || v == 1) {
			return v == 1, nil
		}
		if k == kindFloat && -maxExactFloatInt <= v && v <= maxExactFloatInt {
			return float64(v), nil
		}
	case float64:
		if k == kindFloat {
			return v, nil
		}
	case bool:
		if k == kindBool {
			return v, nil
		}
	}
	return nil, fmt.Errorf("holds a value of type %T in SQLite, which its type on the server cannot keep; "+
		"correct the row, or change the column to text in a migration", v)
}

// maxExactFloatInt is the limit up to which a float64 represents every integer exactly.
const maxExactFloatInt = 1 << 53

// convertForPostgres converts a normalized value for PostgreSQL. If PostgreSQL would reject or alter the value, the error explains why
// and what to do.
func convertForPostgres(c column, v any) (any, error) {
	switch v := v.(type) {
	case nil:
		if c.notNull {
			return nil, errors.New("holds NULL, which the server refuses there; correct the row")
		}
	case int64:
		if c.typeName == "int2" && v != int64(int16(v)) || c.typeName == "int4" && v != int64(int32(v)) { //nolint:gosec // the conversion detects the overflow
			return nil, fmt.Errorf("holds %d, which is too large for its type on the server; change the column to bigint in a migration", v)
		}
	case float64:
		if c.typeName == "float4" && v != float64(float32(v)) {
			return nil, fmt.Errorf("holds %v, which the type real would round on the server; change the column to double precision in a migration", v)
		}
	case string:
		return v, validatePostgresText(c, v)
	case time.Time:
		if c.kind == kindTime && c.length >= 0 && v.Nanosecond()%int(math.Pow10(9-c.length)) != 0 {
			return nil, errors.New("holds a time that the server would round; change the column to timestamptz without a precision in a migration")
		}
	case portable.Decimal:
		if whole, fraction, _ := v.CountDigits(); c.length >= 0 && (fraction > max(c.scale, 0) || whole > max(c.length-c.scale, 0)) {
			return nil, fmt.Errorf("holds %v, which does not fit numeric(%d,%d) on the server; correct the row, or widen the column in a migration", v, c.length, c.scale)
		}
		return v.String(), nil
	case jsonDocument:
		return v.text, v.validateForPostgres()
	}
	return v, nil
}

func validatePostgresText(c column, v string) error {
	const textHint = "; correct the row, or change the column to text in a migration"
	switch {
	case !utf8.ValidString(v) || strings.ContainsRune(v, 0):
		return errors.New("holds a NUL or invalid UTF-8, which the server refuses in text; correct the row, or change the column to bytea in a migration")
	case c.length > 0 && utf8.RuneCountInString(v) > c.length:
		return fmt.Errorf("holds more than the %d characters that the server allows"+textHint, c.length)
	case c.typeName == "json" && !json.Valid([]byte(v)):
		return errors.New("holds text that is not JSON" + textHint)
	case c.typeName == "uuid":
		if id, err := uuid.Parse(v); err != nil || id.String() != v {
			return errors.New("holds text that is not a UUID in lower case with hyphens, which the server would refuse or rewrite" + textHint)
		}
	}
	return nil
}

// convertForSQLite converts a normalized value for SQLite. If SQLite would alter the value, the error explains why and what to do.
func convertForSQLite(c column, v any) (any, error) {
	const adaptHint = `; declare the column anew in a migration with the line "` + portable.Directive + `"`
	switch v := v.(type) {
	case float64:
		if math.IsNaN(v) {
			return nil, errors.New("holds NaN, which SQLite would turn into NULL; correct the row")
		}
	case string:
		if c.typeName == "json" && !c.sqliteType.StoresTextUnchanged() {
			if _, isNumber := portable.ParseDecimal(strings.TrimSpace(v)); isNumber {
				return nil, errors.New("holds text that SQLite would turn into a number" + adaptHint)
			}
		}
	case time.Time:
		text, err := portable.FormatTime(v)
		if err != nil {
			return nil, fmt.Errorf("holds a time out of range: %w; correct the row", err)
		}
		if c.sqliteType.EmulatesPostgresType() { // in other columns, the module's times are in the driver's own format
			return text, nil
		}
	case portable.Decimal:
		if !c.sqliteType.StoresTextUnchanged() && !fitsSQLiteNumber(v) {
			return nil, fmt.Errorf("holds %v, which SQLite would round"+adaptHint, v)
		}
		return v.String(), nil
	case jsonDocument:
		if !c.sqliteType.StoresTextUnchanged() { // SQLite leaves bytes unchanged, and they still scan into a json.RawMessage
			return []byte(v.text), nil
		}
		return v.text, nil
	}
	return v, nil
}

// fitsSQLiteNumber reports whether SQLite can store a decimal as an integer or a float without loss.
func fitsSQLiteNumber(d portable.Decimal) bool {
	const maxDigits, maxFractionDigits = 15, 300
	_, err := strconv.ParseInt(d.String(), 10, 64)
	whole, fraction, significant := d.CountDigits()
	return err == nil || max(whole, significant) <= maxDigits && fraction <= maxFractionDigits
}

// sanitizeText replaces NUL bytes and invalid UTF-8 with the Unicode replacement character.
func sanitizeText(s string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(s, "\uFFFD"), "\x00", "\uFFFD")
}

// jsonDocument is the value of a jsonb column. PostgreSQL rewrites the text of such a value: it sorts the keys, keeps the last of
// duplicate keys, and reformats spaces and numbers. Checksums therefore use canonical, which is the same for equal documents.
type jsonDocument struct{ text, canonical string }

func parseJSONDocument(text string) (any, error) {
	var v any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if !utf8.ValidString(text) || !json.Valid([]byte(text)) || decoder.Decode(&v) != nil {
		return nil, errors.New("holds text that is not JSON; correct the row")
	}
	canonical, err := json.Marshal(canonicalizeNumbers(v))
	if err != nil {
		return nil, errors.New("holds a number with more digits than the server keeps; correct the row")
	}
	return jsonDocument{text, string(canonical)}, nil
}

// canonicalizeNumbers rewrites the numbers in a decoded document, so that equal numbers have the same text. A number outside
// PostgreSQL's range is replaced by a value that makes json.Marshal fail.
func canonicalizeNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if d, ok := portable.ParseDecimal(string(v)); ok {
			return json.Number(d.CanonicalText())
		}
		return json.Number("out of range")
	case []any:
		for i := range v {
			v[i] = canonicalizeNumbers(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = canonicalizeNumbers(v[name])
		}
	}
	return v
}

// jsonEscapes matches the escape sequences of JSON. Its group captures a NUL or an unpaired surrogate, which jsonb rejects.
var jsonEscapes = regexp.MustCompile(`(?i)\\(?:ud[89ab]..\\ud[c-f]..|(u0000|ud[89a-f]..)|.)`)

func (d jsonDocument) validateForPostgres() error {
	for _, escape := range jsonEscapes.FindAllStringSubmatch(d.text, -1) {
		if escape[1] != "" {
			return errors.New("holds " + escape[0] + ", which the server refuses in jsonb; correct the row")
		}
	}
	return nil
}
