package dispatch

import (
	"reflect"

	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/encoding/wiretype"
)

// decodeBody decodes a request or reply from CBOR. The parameter to must point to a zero value. An unknown field is ignored if the other
// node's release has only added it (see package shape).
func decodeBody(codec wiretype.CBOR, from []byte, to any) error {
	if !shape.CBOR.NeedsRead(reflect.TypeOf(to).Elem(), nil) && codec.UnmarshalKnownFields(from, to) == nil {
		return nil
	}
	return shape.CBOR.Read(from, to, shape.Origin{}, func(data []byte, to any) error {
		return wiretype.ForCBOR(reflect.TypeOf(to).Elem()).Unmarshal(data, to)
	})
}
