package debezium

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// schema is Kafka Connect's description of a value.
type schema struct {
	// Type is the form in JSON, such as int64, bytes or struct. Name is the meaning, such as io.debezium.time.Date, and may be empty.
	Type, Name string
	Parameters struct {
		Scale int `json:",string"`
	}
	Optional bool
	Default  json.RawMessage
	// Field is the value's name in the enclosing struct.
	Field  string
	Fields []schema
	Items  *schema
}

// field returns the schema of a struct's field, or an empty schema.
func (s *schema) field(name string) *schema {
	for i := range s.Fields {
		if s.Fields[i].Field == name {
			return &s.Fields[i]
		}
	}
	return &schema{}
}

// decoders has a function for each type that Debezium sends as a number or as bytes by default, and that a Go program expects as text.
var decoders = map[string]func(json.RawMessage, *schema) (string, error){
	"org.apache.kafka.connect.data.Decimal": decodeDecimal,
	"io.debezium.data.VariableScaleDecimal": decodeVariableDecimal,
	"io.debezium.time.Date":                 fromInteger(formatDate),
	"io.debezium.time.Timestamp":            fromInteger(func(n int64) string { return formatTimestamp(time.UnixMilli(n)) }),
	"io.debezium.time.MicroTimestamp":       fromInteger(func(n int64) string { return formatTimestamp(time.UnixMicro(n)) }),
	"io.debezium.time.Time":                 fromInteger(func(n int64) string { return formatTimeOfDay(time.UnixMilli(n)) }),
	"io.debezium.time.MicroTime":            fromInteger(func(n int64) string { return formatTimeOfDay(time.UnixMicro(n)) }),
}

// jsonType is the meaning of a string that holds JSON.
const jsonType = "io.debezium.data.Json"

// decodeRow returns a row in the form that a Go program expects: decimals and times as strings, and JSON as JSON.
func (s *schema) decodeRow(row json.RawMessage) (json.RawMessage, error) {
	if isNull(row) {
		return row, nil
	}
	var columns map[string]json.RawMessage
	if err := json.Unmarshal(row, &columns); err != nil {
		return nil, err
	}
	decoded := make(map[string]json.RawMessage, len(columns))
	for _, column := range s.Fields {
		value := columns[column.Field]
		delete(columns, column.Field) // a schema that names a column many times must not multiply the work
		if value == nil || (column.Name == jsonType && isNull(value)) {
			continue // a json.RawMessage is then nil for NULL, and "null" for JSON's null
		}
		var err error
		if decoded[column.Field], err = column.decodeColumn(value); err != nil {
			return nil, fmt.Errorf("column %q: %w", column.Field, err)
		}
	}
	return marshal(decoded)
}

func (s *schema) decodeColumn(value json.RawMessage) (json.RawMessage, error) {
	if s.Items == nil {
		return s.decodeValue(value)
	}
	var items []json.RawMessage
	if err := json.Unmarshal(value, &items); err != nil {
		return nil, err
	}
	for i, item := range items {
		var err error
		if items[i], err = s.Items.decodeValue(item); err != nil {
			return nil, err
		}
	}
	return marshal(items)
}

func (s *schema) decodeValue(value json.RawMessage) (json.RawMessage, error) {
	decoder := decoders[s.Name]
	switch {
	case isNull(value):
		return value, nil
	case decoder != nil:
		text, err := decoder(value, s)
		if err != nil {
			return nil, err
		}
		return marshal(text)
	case s.Name == jsonType:
		var text string
		err := json.Unmarshal(value, &text)
		return json.RawMessage(text), err
	case s.Name == "io.debezium.time.MicroDuration":
		return nil, errors.New("the interval has lost its months and days: give the connector interval.handling.mode=string")
	case s.Name != "" && s.Type != "string" && s.Type != "struct":
		return nil, fmt.Errorf("%s cannot be decoded exactly: remove the connector's time.precision.mode, or exclude the column", s.Name)
	}
	return value, nil
}
