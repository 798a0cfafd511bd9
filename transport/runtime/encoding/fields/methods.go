package fields

import (
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"reflect"
)

// MarshalsJSON reports whether t has a method that writes its JSON: MarshalJSON or MarshalJSONTo.
func MarshalsJSON(t reflect.Type) bool {
	return !isNumber(t) && (has[json.Marshaler](t) || has[jsonv2.MarshalerTo](t))
}

// UnmarshalsJSON reports whether t has a method that reads its JSON: UnmarshalJSON or UnmarshalJSONFrom.
func UnmarshalsJSON(t reflect.Type) bool {
	return !isNumber(t) && (has[json.Unmarshaler](t) || has[jsonv2.UnmarshalerFrom](t))
}

// isNumber reports whether t is json.Number or a pointer to it. Its methods do not count, because they follow the rules for numbers, and
// recorded declarations describe the type by its kind.
func isNumber(t reflect.Type) bool { return pointee(t) == reflect.TypeFor[json.Number]() }

// MarshalsText reports whether t has a method whose result encoding/json writes as a string: MarshalText or AppendText.
func MarshalsText(t reflect.Type) bool {
	return has[encoding.TextMarshaler](t) || has[encoding.TextAppender](t)
}

type cborMarshaler interface{ MarshalCBOR() ([]byte, error) }

// hasMarshaler reports whether a method encodes the whole value. MarshalBinary does not count, because a call sends the fields if it can.
func hasMarshaler(t reflect.Type) bool {
	pointer := reflect.PointerTo(pointee(t))
	return MarshalsJSON(pointer) || MarshalsText(pointer) || has[cborMarshaler](pointer)
}

func has[Interface any](t reflect.Type) bool { return t.Implements(reflect.TypeFor[Interface]()) }
