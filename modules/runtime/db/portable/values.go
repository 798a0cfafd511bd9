package portable

import (
	"database/sql/driver"
	"encoding/hex"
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

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/unfit"
)

// valueType is a type of PostgreSQL, as far as SQLite follows it.
type valueType struct {
	family typeFamily
	// size is the bits of an integer, the characters of a text or the digits of a decimal. It is 0 if there is no limit. scale is the digits
	// after the point of a decimal with a size.
	size, scale int
	// isEnforced is false if SQLite stores any value, although it computes with the type.
	isEnforced bool
}

var (
	anyDecimal = valueType{family: familyDecimal, isEnforced: true}
	// anyNumber is the type of a value that is compared with an integer or a floating-point number. It can be either.
	anyNumber = valueType{family: familyFraction, isEnforced: true}
)

// typeNamed returns the type with one of PostgreSQL's names, such as varchar(3), or with the name of its emulation.
func typeNamed(name string) valueType {
	declared := ParseColumnType(name)
	if declared.Name == "char" || declared.Name == "character" { // SQLite checks its length, and does not pad it
		return valueType{family: familyText, size: max(declared.Size, 1), isEnforced: true}
	}
	t := valueType{family: declared.family(), isEnforced: true}
	switch t.family {
	case familyText, familyDecimal:
		t.size, t.scale = declared.Size, max(declared.Scale, 0)
	case familyInteger:
		t.size = integerBits[declared.Name]
	case familyReal:
		t.family = familyFloat
	case familyUnknown, familySerial, familyTimestamp:
		return valueType{}
	default:
	}
	return t
}

var integerBits = map[string]int{"smallint": 16, "int2": 16, "integer": 32, "int": 32, "int4": 32, "bigint": 64, "int8": 64}

// ofColumn returns the type of a column with this declaration. isSQLiteOnly is true if PostgreSQL never gets that declaration.
func (t ColumnType) ofColumn(isSQLiteOnly bool) valueType {
	typ := typeNamed(t.String())
	switch typ.family {
	case familyTimestampTZ, familyDate, familyDecimal, familyJSON:
		if !t.EmulatesPostgresType() { // its migration has lacked the directive
			return valueType{}
		}
	default:
	}
	if isSQLiteOnly && (t.Name == "integer" || t.Name == "int" || t.Name == "text" || t.Name == "real") {
		return valueType{family: typ.family}
	}
	return typ
}

// unlimited returns the type without its length or precision. That is the type of a value which is computed from it, or compared with it.
func (t valueType) unlimited() valueType {
	if t.family != familyInteger {
		t.size, t.scale = 0, 0
	}
	return t
}

// String returns PostgreSQL's name of an enforced type.
func (t valueType) String() string {
	switch {
	case t.family == familyInteger:
		return map[int]string{16: "smallint", 32: "integer", 64: "bigint"}[t.size]
	case t.family == familyText && t.size > 0:
		return fmt.Sprintf("varchar(%d)", t.size)
	case t.family == familyDecimal && t.size > 0:
		return fmt.Sprintf("numeric(%d,%d)", t.size, t.scale)
	}
	return familyNames[t.family]
}

var familyNames = map[typeFamily]string{
	familyText: "text", familyFloat: "double precision", familyDecimal: "numeric", familyBoolean: "boolean", familyUUID: "uuid",
	familyBytes: "bytea", familyTimestampTZ: "timestamptz", familyDate: "date", familyJSON: "jsonb",
}

// convertArgument is like convert for an argument from Go. Like pgx, it takes numbers and truth values only for their own types.
func (t valueType) convertArgument(v driver.Value) (driver.Value, error) {
	switch argument := v.(type) {
	case bool:
		if t.family != familyBoolean && t.family != familyJSON {
			return nil, unfit.WrongForm
		}
	case int64, float64:
		if numberRank[t.family] == 0 && t.family != familyJSON {
			return nil, unfit.WrongForm
		}
		if f, isFloat := argument.(float64); isFloat && t.family == familyDecimal {
			return t.convert(strconv.FormatFloat(f, 'f', -1, 64))
		} else if isFloat && t.family == familyInteger {
			return t.convert(math.Trunc(f))
		}
	}
	return t.convert(v)
}

// convert returns the form in which SQLite stores v in a column of this type. The error is an unfit.Problem.
func (t valueType) convert(v driver.Value) (driver.Value, error) {
	if bytes, isBytes := v.([]byte); v == nil || isBytes && bytes == nil {
		return nil, nil
	}
	switch t.family {
	case familyText:
		return t.toText(v)
	case familyInteger:
		return t.toInteger(v)
	case familyFloat:
		return toFloat(v)
	case familyFraction:
		if n, err := strconv.ParseInt(integerText(v), 10, 64); err == nil {
			return n, nil
		}
		return toFloat(v)
	case familyDecimal:
		return t.toDecimal(v)
	case familyBoolean:
		return toBoolean(v)
	case familyUUID:
		return toUUID(v)
	case familyBytes:
		return toBytes(v)
	case familyTimestampTZ, familyDate:
		return t.toTime(v)
	case familyJSON:
		return toJSON(v)
	default:
		return v, nil
	}
}

// floatDigits is how many digits of a floating-point number are certain. PostgreSQL drops the others when it converts one to a decimal.
const floatDigits = 15

// textOf returns a value as text.
func textOf(v driver.Value) string {
	switch v := v.(type) {
	case string:
		return v
	case []byte:
		return string(v)
	case time.Time:
		return v.UTC().Format(timeLayout)
	}
	return fmt.Sprint(v)
}

// literalOf returns the SQL for a converted value.
func literalOf(v driver.Value) string {
	switch v := v.(type) {
	case string:
		return sqlconn.QuoteText(v)
	case []byte:
		return fmt.Sprintf("x'%x'", v)
	}
	return fmt.Sprint(v)
}

// toText cuts off spaces beyond the length, as PostgreSQL does.
func (t valueType) toText(v driver.Value) (driver.Value, error) {
	text := textOf(v)
	if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
		return nil, unfit.NotText
	}
	if t.size == 0 || len(text) <= t.size {
		return text, nil
	}
	excess := max(utf8.RuneCountInString(text)-t.size, 0)
	text, fits := strings.CutSuffix(text, strings.Repeat(" ", excess))
	if !fits {
		return nil, unfit.TooLong
	}
	return text, nil
}

func (t valueType) toInteger(v driver.Value) (driver.Value, error) {
	if n, isInteger := v.(int64); isInteger && n>>(t.size-1) == n>>63 {
		return v, nil
	}
	if f, isFloat := v.(float64); isFloat { // SQLite also continues in floating point after an overflow
		v = strconv.FormatFloat(math.RoundToEven(f), 'f', 0, 64)
	}
	n, err := strconv.ParseInt(strings.TrimSpace(textOf(v)), 10, t.size)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return nil, unfit.OutOfRange
	case err != nil:
		return nil, unfit.WrongForm
	}
	return n, nil
}

// toFloat refuses NaN, which SQLite would store as NULL.
func toFloat(v driver.Value) (driver.Value, error) {
	f, isFloat := v.(float64)
	var err error
	if !isFloat {
		f, err = strconv.ParseFloat(strings.TrimSpace(textOf(v)), 64)
	}
	if err != nil || math.IsNaN(f) {
		return nil, unfit.WrongForm
	}
	return f, nil
}

// decimalOf reads a number or its text.
func decimalOf(v driver.Value) (Decimal, error) {
	if f, isFloat := v.(float64); isFloat {
		v = strconv.FormatFloat(f, 'g', floatDigits, 64)
	}
	d, ok := ParseDecimal(strings.TrimSpace(textOf(v)))
	if !ok {
		return d, unfit.WrongForm
	}
	return d, nil
}

func (t valueType) toDecimal(v driver.Value) (driver.Value, error) {
	d, err := decimalOf(v)
	if err != nil {
		return nil, err
	}
	if t.size == 0 {
		return d.String(), nil
	}
	d = d.Round(t.scale)
	if d.sign != 0 && d.point > t.size-t.scale {
		return nil, unfit.OutOfRange
	}
	return d.String(), nil
}

// toBoolean accepts PostgreSQL's words and their unambiguous beginnings.
func toBoolean(v driver.Value) (driver.Value, error) {
	text := strings.ToLower(strings.TrimSpace(textOf(v)))
	for i, word := range [...]string{"false", "true", "no", "yes", "off", "on", "0", "1"} {
		if text != "" && text != "o" && strings.HasPrefix(word, text) {
			return i%2 == 1, nil
		}
	}
	return nil, unfit.WrongForm
}

// toUUID accepts 16 bytes, or hexadecimal digits with hyphens and braces.
func toUUID(v driver.Value) (driver.Value, error) {
	bytes, isBytes := v.([]byte)
	var err error
	if !isBytes || len(bytes) != len(uuid.UUID{}) {
		bytes, err = hex.DecodeString(strings.ReplaceAll(strings.Trim(textOf(v), "{}"), "-", ""))
	}
	if err != nil || len(bytes) != len(uuid.UUID{}) {
		return nil, unfit.WrongForm
	}
	return uuid.UUID(bytes).String(), nil
}

// byteEscape matches a backslash in the text of a bytea, with what it may escape.
var byteEscape = regexp.MustCompile(`\\(?:\\|[0-3][0-7][0-7])?`)

// toBytes reads a text as PostgreSQL does, for which \x00ff and \000\377 are two bytes each.
func toBytes(v driver.Value) (_ driver.Value, err error) {
	text, isText := v.(string)
	if !isText {
		if _, isBytes := v.([]byte); !isBytes {
			return nil, unfit.WrongForm
		}
		return v, nil
	}
	if digits, isHex := strings.CutPrefix(text, `\x`); isHex {
		v, err = hex.DecodeString(digits)
	} else {
		v = []byte(byteEscape.ReplaceAllStringFunc(text, func(escape string) string {
			unescaped, escapeErr := strconv.Unquote(`"` + escape + `"`)
			err = errors.Join(err, escapeErr)
			return unescaped
		}))
	}
	if err != nil {
		return nil, unfit.WrongForm
	}
	return v, nil
}

// toTime takes the day of a date from the time's own zone, as pgx does.
func (t valueType) toTime(v driver.Value) (driver.Value, error) {
	at, ok := v.(time.Time)
	if !ok {
		at, ok = ParseTime(textOf(v))
	}
	if !ok {
		return nil, unfit.WrongForm
	}
	if t.family == familyDate {
		at = time.Date(at.Year(), at.Month(), at.Day(), 0, 0, 0, 0, time.UTC)
	}
	text, err := FormatTime(at)
	if err != nil {
		return nil, unfit.YearOutOfRange
	}
	return text, nil
}

func toJSON(v driver.Value) (driver.Value, error) {
	bytes, isBytes := v.([]byte)
	if !isBytes {
		v = textOf(v)
		bytes = []byte(textOf(v))
	}
	if !json.Valid(bytes) {
		return nil, unfit.WrongForm
	}
	return v, nil
}
