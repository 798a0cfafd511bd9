package wiretype

import (
	"encoding/json"
	"reflect"
	"sync"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/encoding/plain"
)

// jsonByType caches the results of ForJSON.
var jsonByType sync.Map

// ForJSON returns the converter for an event or a stored reply. A protobuf message becomes its canonical JSON. The result is nil if t
// has no such message, or if t cannot be sent to other nodes at all.
func ForJSON(t reflect.Type) *Converter {
	if cached, ok := jsonByType.Load(t); ok {
		return cached.(*Converter)
	}
	hasProtobuf := false
	c := newConverter(t, rule{forType: func(t reflect.Type) (Converter, bool) {
		if plain.IsProtobuf(t) {
			hasProtobuf = true
			return protobufAsJSON, true
		}
		return unchanged(t), plain.EncodesAsText(t) || fields.MarshalsJSON(reflect.PointerTo(t))
	}})
	if !hasProtobuf {
		c = nil
	}
	jsonByType.Store(t, c)
	return c
}

// MarshalJSON returns the JSON of v.
func MarshalJSON(v any) (_ []byte, err error) {
	if c := ForJSON(reflect.TypeOf(v)); c != nil {
		if v, err = c.Encode(reflect.ValueOf(v)); err != nil {
			return nil, err
		}
	}
	return json.Marshal(v)
}
