package tenantrows

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"holon/modules/runtime/db/portable"
)

// appendLine adds a row, with its columns in the table's order. texts are from engine.valueText.
func (s *schema) appendLine(lines []byte, t *table, texts []sql.NullString) ([]byte, error) {
	w := newLineWriter(lines)
	w.write(`{"module":`, s.db.Module())
	w.write(`,"table":`, t.Name)
	separator := `,"row":{`
	for i, c := range t.columns {
		var value any
		if texts[i].Valid {
			parsed, err := s.parseValue(c, texts[i].String)
			if err != nil {
				return nil, fmt.Errorf("read the column %s: %w", c.name, err)
			}
			value = normalize(c, parsed)
		}
		w.write(separator, c.name)
		w.write(":", value)
		separator = ","
	}
	w.WriteString("}}\n")
	return w.Bytes(), w.err
}

// lineWriter appends JSON to a buffer, and keeps the first error.
type lineWriter struct {
	*bytes.Buffer
	encoder *json.Encoder
	err     error
}

func newLineWriter(lines []byte) *lineWriter {
	w := &lineWriter{Buffer: bytes.NewBuffer(lines)}
	w.encoder = json.NewEncoder(w.Buffer)
	w.encoder.SetEscapeHTML(false)
	return w
}

func (w *lineWriter) write(prefix string, value any) {
	if w.err != nil {
		return
	}
	w.WriteString(prefix)
	if w.err = w.encoder.Encode(value); w.err == nil {
		w.Truncate(w.Len() - 1) // the encoder's line break
	}
}

// normalize gives a value the form that it has on both engines. One that does not fit its column's type stays as it is.
func normalize(c column, value any) any {
	text, isText := value.(string)
	number, isNumber := value.(json.Number)
	switch c.typ {
	case "double precision", "float", "float8", "real", "float4":
		if f, err := number.Float64(); isNumber && err == nil {
			return f
		}
	case "timestamp with time zone", "timestamp without time zone", "timestamptz", "timestamptz_text", "timestamp", "datetime":
		if at, isTime := portable.ParseTime(text); isText && isTime {
			return at.UTC().Format(time.RFC3339Nano)
		}
	case "date", "date_text":
		if at, isTime := portable.ParseTime(text); isText && isTime && at.Equal(at.Truncate(24*time.Hour)) {
			return at.UTC().Format(time.DateOnly)
		}
	case "json", "jsonb", "json_text":
		return withPlainNumbers(value)
	}
	return value
}

// withPlainNumbers writes the numbers of a document without exponents, as jsonb does.
func withPlainNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		if d, isDecimal := portable.ParseDecimal(string(v)); isDecimal {
			return json.Number(d.String())
		}
	case []any:
		for i := range v {
			v[i] = withPlainNumbers(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = withPlainNumbers(v[name])
		}
	}
	return value
}

// parseJSON keeps numbers exact.
func parseJSON(text string) (value any, err error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&value)
	return value, err
}
