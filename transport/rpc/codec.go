package rpc

import (
	"bytes"
	"reflect"

	"github.com/fxamacker/cbor/v2"

	"holon/transport/internal/wiretype"
	"holon/transport/shape"
)

// These limits of the decoder are far above the needs of a contract, and low enough to protect memory and stack.
const (
	maxNesting  = 16
	maxElements = 131072
)

// Requests and replies travel between nodes as CBOR with the names of the json tags, and times in RFC 3339, in UTC with nanoseconds.
// An unknown field is ignored if the other node's release has only added it (see package shape). The decoder accepts invalid UTF-8, so that the handler
// validates text itself, in the same way for local and remote calls. The constant options cannot cause an error.
var (
	bodyEncoder, _ = cbor.EncOptions{Time: cbor.TimeRFC3339NanoUTC}.UserBufferEncMode()
	bodyDecoder    = newDecoder(cbor.ExtraDecErrorNone)
	strictDecoder  = newDecoder(cbor.ExtraDecErrorUnknownField)
)

func newDecoder(extraErrors cbor.ExtraDecErrorCond) cbor.DecMode {
	decoder, _ := cbor.DecOptions{
		MaxNestedLevels:   maxNesting,
		MaxArrayElements:  maxElements,
		MaxMapPairs:       maxElements,
		UTF8:              cbor.UTF8DecodeInvalid,
		ExtraReturnErrors: extraErrors,
	}.DecMode()
	return decoder
}

// encodeBody appends the CBOR encoding of a request or reply to a buffer. from is a pointer to the value. converter first replaces the
// fields that CBOR cannot encode, and is nil for most types.
func encodeBody(converter *wiretype.Converter, from any, to *bytes.Buffer) (err error) {
	if converter != nil {
		if from, err = converter.Encode(reflect.ValueOf(from).Elem()); err != nil {
			return err
		}
	}
	return bodyEncoder.MarshalToBuffer(from, to)
}

// decodeBody decodes a request or reply from CBOR. The parameter to must point to a zero value.
func decodeBody(converter *wiretype.Converter, from []byte, to any) error {
	if !shape.CBOR.NeedsRead(reflect.TypeOf(to).Elem(), nil) && converter.Decode(from, to, strictDecoder.Unmarshal) == nil {
		return nil
	}
	return shape.CBOR.Read(from, to, shape.Origin{}, func(data []byte, to any) error {
		return wiretype.ForCBOR(reflect.TypeOf(to).Elem()).Decode(data, to, bodyDecoder.Unmarshal)
	})
}
