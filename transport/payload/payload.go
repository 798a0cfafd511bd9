// Package payload encodes events and stored replies as JSON. It works like encoding/json, except that protobuf messages get their
// canonical JSON form, with the field names of the .proto file. The package is holon's machinery.
package payload

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"sync"

	"holon/transport/internal/wiretype"
	"holon/transport/shape"
)

// Marshal returns the JSON of v.
func Marshal(v any) (_ []byte, err error) {
	if c := converterOf(reflect.TypeOf(v)); c != nil {
		if v, err = c.Encode(reflect.ValueOf(v)); err != nil {
			return nil, err
		}
	}
	return json.Marshal(v)
}

// Unmarshal decodes JSON into the zero value that to points to. It ignores unknown fields.
func Unmarshal(data []byte, to any) error {
	return converterOf(reflect.TypeOf(to).Elem()).Decode(data, to, json.Unmarshal)
}

// Read is like [Unmarshal], for JSON that another release of the program may have written. shape.Encoding.Read has the rules.
func Read(data []byte, to any, from shape.Origin) error {
	t := reflect.TypeOf(to).Elem()
	if from.IsForeign && len(from.Removed) == 0 && shape.JSON.ConversionsOf(t).EarlierTypes() == nil {
		return Unmarshal(data, to)
	}
	if !shape.JSON.NeedsRead(t, from.Removed) && converterOf(t).Decode(data, to, unmarshalKnownFields) == nil {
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

// converters caches the *wiretype.Converter of each reflect.Type.
var converters sync.Map

// converterOf returns nil for a type without protobuf messages.
func converterOf(t reflect.Type) *wiretype.Converter {
	if t == nil {
		return nil
	}
	c, ok := converters.Load(t)
	if !ok {
		c, _ = converters.LoadOrStore(t, wiretype.ForJSON(t))
	}
	return c.(*wiretype.Converter)
}
