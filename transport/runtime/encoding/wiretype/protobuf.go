package wiretype

import (
	"encoding/json"
	"reflect"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// protobufAsBytes and protobufAsJSON convert the struct of a protobuf message. Both accept unknown fields, because the other side may
// run a newer release.
var (
	protobufAsBytes = protobufConverter[[]byte](proto.Marshal, proto.Unmarshal)
	protobufAsJSON  = protobufConverter[json.RawMessage](
		protojson.MarshalOptions{UseProtoNames: true}.Marshal, protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal)
)

// protobufConverter returns a converter between a message's struct and its encoding, which has the type Wire. The struct is always
// addressable, because plain.Validate allows it only behind a pointer.
func protobufConverter[Wire ~[]byte](marshal func(proto.Message) ([]byte, error), unmarshal func([]byte, proto.Message) error) Converter {
	return Converter{
		wireType: reflect.TypeFor[Wire](),
		encode: func(to, from reflect.Value) error {
			return callMarshaler("encoding", from.Type(), func() error {
				data, err := marshal(from.Addr().Interface().(proto.Message)) // data is never nil, so an empty message does not arrive as nil
				to.SetBytes(data)
				return err
			})
		},
		decode: func(to, from reflect.Value) error {
			return callMarshaler("decoding", to.Type(), func() error { return unmarshal(from.Bytes(), to.Addr().Interface().(proto.Message)) })
		},
	}
}
