package move

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"
)

// fitsServer returns why the server would refuse or change a value of a column, and what to do. v is as kind.value returns it.
func fitsServer(c column, v any) error {
	switch v := v.(type) {
	case int64:
		if c.typ == "int2" && v != int64(int16(v)) || c.typ == "int4" && v != int64(int32(v)) { //nolint:gosec // it looks for the overflow
			return fmt.Errorf("holds %d, which is too large for its type on the server; change the column to bigint in a migration", v)
		}
	case float64:
		if c.typ == "float4" && v != float64(float32(v)) {
			return fmt.Errorf("holds %v, which the type real would round on the server; change the column to double precision in a migration", v)
		}
	case string:
		return textFitsServer(c, v)
	}
	return nil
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

// fitsFile is fitsServer for a file.
func fitsFile(_ column, v any) error {
	if f, is := v.(float64); is && math.IsNaN(f) {
		return errors.New("holds NaN, which SQLite would turn into NULL; correct the row")
	}
	return nil
}

// isErrorText reports whether a column is one where holon keeps the last error of a delivery or a schedule. Earlier releases stored any
// bytes there. They are for people to read, so the copy replaces what a server refuses.
func isErrorText(table, column string) bool {
	return table == deliveries && column == "reason" || table == "schedules" && column == "outcome"
}

func asText(s string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(s, "\uFFFD"), "\x00", "\uFFFD")
}
