// Package payload encodes events and stored replies as JSON. It works like encoding/json, except that protobuf messages get their
// canonical JSON form, with the field names of the .proto file. The package is holon's machinery.
package payload

import (
	"encoding/json"
	"reflect"
	"sync"

	"holon/transport/internal/wiretype"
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
	if c := converterOf(reflect.TypeOf(to).Elem()); c != nil {
		return c.Decode(data, to, json.Unmarshal)
	}
	return json.Unmarshal(data, to)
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
