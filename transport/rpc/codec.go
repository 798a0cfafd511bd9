package rpc

import (
	"bytes"
	"reflect"

	"github.com/fxamacker/cbor/v2"
)

// These limits of the decoder are far above the needs of a contract, and low enough to protect memory and stack.
const (
	maxNesting  = 16
	maxElements = 131072
)

// Requests and replies travel between nodes as CBOR with the names of the json tags, and times in RFC 3339, in UTC with nanoseconds.
// The decoder ignores unknown fields, so that the other node may run a newer release. It accepts invalid UTF-8, so that the handler
// validates text itself, in the same way for local and remote calls. The constant options cannot cause an error.
var (
	bodyEncoder, _ = cbor.EncOptions{Time: cbor.TimeRFC3339NanoUTC}.UserBufferEncMode()
	bodyDecoder, _ = cbor.DecOptions{
		MaxNestedLevels:  maxNesting,
		MaxArrayElements: maxElements,
		MaxMapPairs:      maxElements,
		DefaultMapType:   reflect.TypeFor[map[string]any](),
		UTF8:             cbor.UTF8DecodeInvalid,
	}.DecMode()
)

// encodeBody appends the CBOR encoding of a request or reply to a buffer. from is a pointer to the value. converter first turns fields
// with a MarshalText method into strings, and is nil for most types.
func encodeBody(converter *textConverter, from any, to *bytes.Buffer) error {
	if converter != nil {
		wireValue := reflect.New(converter.wireType)
		if err := converter.encode(wireValue.Elem(), reflect.ValueOf(from).Elem()); err != nil {
			return err
		}
		from = wireValue.Interface()
	}
	return bodyEncoder.MarshalToBuffer(from, to)
}

// decodeBody decodes a request or reply from CBOR. The parameter to must point to a zero value.
func decodeBody(converter *textConverter, from []byte, to any) error {
	if converter == nil {
		return bodyDecoder.Unmarshal(from, to)
	}
	wireValue := reflect.New(converter.wireType)
	if err := bodyDecoder.Unmarshal(from, wireValue.Interface()); err != nil {
		return err
	}
	return converter.decode(reflect.ValueOf(to).Elem(), wireValue.Elem())
}
