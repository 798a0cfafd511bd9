package wiretype

import (
	"bytes"
	"encoding"
	"math"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"holon/transport/runtime/encoding/plain"
)

// maxNesting is far above the needs of a contract, and protects the stack. The size of a message limits the number of its elements.
const maxNesting = 128

// The decoders accept invalid UTF-8, so that a handler validates text itself, in the same way for local and remote calls. The constant
// options cannot cause an error.
var (
	encoder, _         = cbor.EncOptions{Time: cbor.TimeRFC3339NanoUTC}.UserBufferEncMode()
	decoder            = newDecoder(cbor.ExtraDecErrorNone)
	knownFieldsDecoder = newDecoder(cbor.ExtraDecErrorUnknownField)
)

func newDecoder(extraErrors cbor.ExtraDecErrorCond) cbor.DecMode {
	mode, _ := cbor.DecOptions{
		MaxNestedLevels: maxNesting, MaxArrayElements: math.MaxInt32, MaxMapPairs: math.MaxInt32,
		UTF8: cbor.UTF8DecodeInvalid, ExtraReturnErrors: extraErrors,
	}.DecMode()
	return mode
}

// CBOR encodes the requests or replies of one type, with the names of the json tags.
//
// The library's encoder loses more than its decoder does. So more types are converted for sending than for receiving, each to a form
// that the decoders of all releases read.
type CBOR struct{ sending, receiving *Converter }

// cborByType caches the results of ForCBOR.
var cborByType sync.Map

// ForCBOR returns the encoding of a request or a reply.
func ForCBOR(t reflect.Type) CBOR {
	c, ok := cborByType.Load(t)
	if !ok {
		c, _ = cborByType.LoadOrStore(t, CBOR{newConverter(t, sendingRule()), newConverter(t, receivingRule)})
	}
	return c.(CBOR)
}

// HasMarshalers reports whether the type contains a protobuf message, or a value that is sent as text.
func (c CBOR) HasMarshalers() bool { return c.receiving != nil }

// Marshal appends the value that from points to.
func (c CBOR) Marshal(from any, to *bytes.Buffer) (err error) {
	if c.sending != nil {
		if from, err = c.sending.Encode(reflect.ValueOf(from).Elem()); err != nil {
			return err
		}
	}
	return encoder.MarshalToBuffer(from, to)
}

// Unmarshal decodes data into the zero value that to points to. It ignores unknown fields.
func (c CBOR) Unmarshal(data []byte, to any) error {
	return c.receiving.Decode(data, to, decoder.Unmarshal)
}

// UnmarshalKnownFields is like Unmarshal, but fails for an unknown field.
func (c CBOR) UnmarshalKnownFields(data []byte, to any) error {
	return c.receiving.Decode(data, to, knownFieldsDecoder.Unmarshal)
}

// receivingRule reads a value with a MarshalText method from a string, and a protobuf message from its bytes.
//
// The library has an option for text marshalers, but it would apply to all of them. That includes enums with an integer type, which
// nodes of earlier releases send and expect as numbers.
var receivingRule = rule{forType: func(t reflect.Type) (Converter, bool) {
	switch {
	case plain.EncodesAsText(t):
		return Converter{reflect.TypeFor[*string](), encodeText, decodeText}, true
	case plain.IsProtobuf(t):
		return protobufAsBytes, true
	default: // the library reads such a type from its bytes or from its fields
		return unchanged(t), hasBinaryMethods(t)
	}
}}

// sendingRule writes what receivingRule reads, and avoids the losses of the library's encoder. Its converters cannot decode.
func sendingRule() (r rule) {
	r.tagOf = tagThatOmitsOnlyZero
	r.forType = func(t reflect.Type) (Converter, bool) {
		switch {
		case t == timeType, t == reflect.PointerTo(timeType):
			return Converter{wireType: reflect.TypeFor[*string](), encode: encodeTime}, true
		case isOpaque(t), has[cbor.Marshaler](t), IsBinary(t):
			return receivingRule.converterForType(t), true
		case has[encoding.BinaryMarshaler](t):
			return r.converterWithoutMethods(t), true
		case t.Kind() == reflect.Pointer && (t.Elem().Kind() == reflect.Slice || t.Elem().Kind() == reflect.Map):
			return keepPointerToNil(r.converterForType(t.Elem())), true
		default:
			return Converter{}, false
		}
	}
	return r
}

func hasBinaryMethods(t reflect.Type) bool {
	return has[encoding.BinaryMarshaler](t) && has[encoding.BinaryUnmarshaler](t)
}

// IsBinary reports whether a call sends t as the result of its MarshalBinary method. That method was often written for another purpose,
// or belongs to an embedded field. So it is used only if the receiver could not read t's own fields or elements.
func IsBinary(t reflect.Type) bool {
	if !hasBinaryMethods(t) {
		return false
	}
	if HoldsBytes(t) || plain.Validate("", t) != nil {
		return true // the decoder passes any bytes to UnmarshalBinary
	}
	byFields := CBOR{sending: new(sendingRule().converterWithoutMethods(t))}
	return callTrial(func(reflect.Type) CBOR { return byFields }).firstFailure(t) != nil
}

// HoldsBytes reports whether t is a slice or an array of bytes.
func HoldsBytes(t reflect.Type) bool {
	isList := t.Kind() == reflect.Slice || t.Kind() == reflect.Array
	return isList && t.Elem().Kind() == reflect.Uint8
}

// encodeTime formats a time or a pointer to one in RFC 3339, with its offset from UTC if that format can express it. A zero time and a
// nil pointer become null, but a pointer to the zero time does not.
func encodeTime(to, from reflect.Value) error {
	if from.IsZero() {
		return nil
	}
	at, _ := reflect.TypeAssert[time.Time](reflect.Indirect(from))
	text, err := at.AppendText(make([]byte, 0, len(time.RFC3339Nano)))
	if _, offset := at.Zone(); err != nil || offset%60 != 0 {
		text, err = at.UTC().MarshalText()
	}
	to.Set(reflect.ValueOf(new(string(text))))
	return err
}

// pointerToNil is null behind CBOR's tag for an indirection. The decoder allocates a pointer for it, which it does not for a bare null.
var pointerToNil = cbor.Tag{Number: 22098}

// keepPointerToNil returns the converter for a pointer to a slice or a map, which the given converter converts.
func keepPointerToNil(pointee Converter) Converter {
	return Converter{wireType: reflect.TypeFor[any](), encode: func(to, from reflect.Value) (err error) {
		if from.IsNil() {
			return nil
		}
		var converted any = pointerToNil
		if !from.Elem().IsNil() {
			converted, err = pointee.Encode(from.Elem())
		}
		to.Set(reflect.ValueOf(converted))
		return err
	}}
}

// tagThatOmitsOnlyZero returns a field's tag without the options that would omit a value other than Go's zero value.
func tagThatOmitsOnlyZero(field reflect.StructField) reflect.StructTag {
	tag := string(field.Tag)
	if field.Type.Kind() == reflect.Slice || field.Type.Kind() == reflect.Map {
		tag = strings.ReplaceAll(tag, ",omitempty", ",omitzero")
	}
	if has[interface{ IsZero() bool }](field.Type) || field.Type.Implements(reflect.TypeFor[interface{ IsZero() bool }]()) {
		tag = strings.ReplaceAll(tag, ",omitzero", "")
	}
	return reflect.StructTag(tag)
}
