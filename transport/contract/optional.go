package contract

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
)

// Optional is a field that a request may leave out, as in a PATCH. Give the field the json option omitzero.
//
// If T is a pointer, the client can also send null to clear the value. IsSet is then true, and Value is nil. For other types, a typed
// route refuses null. Tags such as maxLength apply to Value.
type Optional[T any] struct {
	Value T
	// IsSet is false if the member was absent.
	IsSet bool
}

// Set returns an Optional that has a value.
func Set[T any](value T) Optional[T] { return Optional[T]{Value: value, IsSet: true} }

// IsZero reports whether JSON leaves the member out.
func (o Optional[T]) IsZero() bool { return !o.IsSet }

// MarshalJSONTo writes the value.
func (o Optional[T]) MarshalJSONTo(e *jsontext.Encoder) error { return json.MarshalEncode(e, &o.Value) }

// UnmarshalJSONFrom reads the value, and marks it as set.
func (o *Optional[T]) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	o.IsSet = true
	return json.UnmarshalDecode(d, &o.Value)
}
