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
		Scale json.Number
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

// decode returns a value in the form that a Go program expects: decimals and times as strings, and JSON as JSON.
func (s *schema) decode(value json.RawMessage) (json.RawMessage, error) {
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
	case s.Type == "struct":
		return s.decodeStruct(value)
	case s.Items != nil:
		return s.decodeArray(value)
	case s.Name == "io.debezium.time.MicroDuration":
		return nil, errors.New("the interval has lost its months and days: give the connector interval.handling.mode=string")
	case s.Name != "" && s.Type != "string":
		return nil, fmt.Errorf("%s cannot be decoded exactly: remove the connector's time.precision.mode, or exclude the column", s.Name)
	}
	return value, nil
}

func (s *schema) decodeStruct(value json.RawMessage) (json.RawMessage, error) {
	members := map[string]json.RawMessage{}
	if err := json.Unmarshal(value, &members); err != nil {
		return nil, err
	}
	for _, field := range s.Fields {
		if field.Name == jsonType && isNull(members[field.Field]) {
			delete(members, field.Field) // a json.RawMessage is then nil for NULL, and "null" for JSON's null
			continue
		}
		decoded, err := field.decode(members[field.Field])
		if err != nil {
			return nil, fmt.Errorf("column %q: %w", field.Field, err)
		}
		members[field.Field] = decoded
	}
	return marshal(members)
}

func (s *schema) decodeArray(value json.RawMessage) (json.RawMessage, error) {
	var items []json.RawMessage
	if err := json.Unmarshal(value, &items); err != nil {
		return nil, err
	}
	for i, item := range items {
		decoded, err := s.Items.decode(item)
		if err != nil {
			return nil, err
		}
		items[i] = decoded
	}
	return marshal(items)
}
