package move

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"holon/modules/storage/internal/portable"
)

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
