// Package payload encodes events and stored replies as JSON. It works like encoding/json, except that protobuf messages get their canonical
// JSON form, with the field names of the .proto file.
package payload

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"

	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/encoding/wiretype"
)

// Marshal returns the JSON of v.
func Marshal(v any) ([]byte, error) { return wiretype.MarshalJSON(v) }

// Unmarshal decodes JSON into the zero value that to points to. It ignores unknown fields.
func Unmarshal(data []byte, to any) error {
	return wiretype.ForJSON(reflect.TypeOf(to).Elem()).Decode(data, to, json.Unmarshal)
}

// Read is like [Unmarshal], for JSON that another release of the program may have written. shape.Encoding.Read has the rules.
func Read(data []byte, to any, from shape.Origin) error {
	t := reflect.TypeOf(to).Elem()
	if from.IsForeign && len(from.Removed) == 0 && shape.JSON.ConversionsOf(t).EarlierTypes() == nil {
		return Unmarshal(data, to)
	}
	if !shape.JSON.NeedsRead(t, from.Removed) && wiretype.ForJSON(t).Decode(data, to, unmarshalKnownFields) == nil {
		return nil
	}
	return shape.JSON.Read(data, to, from, Unmarshal)
}

func unmarshalKnownFields(data []byte, to any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(to); err != nil || len(bytes.TrimSpace(data[decoder.InputOffset():])) == 0 {
		return err
	}
	return errors.New("data follows the value")
}
