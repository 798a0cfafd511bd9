package rpc

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/fxamacker/cbor/v2"
)

// These limits of the decoder are far above the needs of a contract, and low enough to protect memory and stack.
const (
	maxNesting  = 16
	maxElements = 131072
)

// codec encodes requests and replies between nodes. It uses CBOR with the names of the json tags, and times in RFC 3339, in UTC with
// nanoseconds. It ignores unknown fields, so that the other node may run a newer release. It accepts invalid UTF-8, so that the
// handler validates text itself, in the same way for local and remote calls.
type codec struct {
	enc cbor.UserBufferEncMode
	dec cbor.DecMode
}

func newCodec() (codec, error) {
	enc, err := cbor.EncOptions{Time: cbor.TimeRFC3339NanoUTC}.UserBufferEncMode()
	if err != nil {
		return codec{}, fmt.Errorf("encoder: %w", err)
	}
	dec, err := cbor.DecOptions{
		MaxNestedLevels:  maxNesting,
		MaxArrayElements: maxElements,
		MaxMapPairs:      maxElements,
		DefaultMapType:   reflect.TypeFor[map[string]any](),
		UTF8:             cbor.UTF8DecodeInvalid,
	}.DecMode()
	if err != nil {
		return codec{}, fmt.Errorf("decoder: %w", err)
	}
	return codec{enc: enc, dec: dec}, nil
}

// encode appends the value that from points to. form is the textForm of the value's type, which is nil for most types.
func (c codec) encode(form *textForm, from any, to *bytes.Buffer) error {
	if form != nil {
		wireValue := reflect.New(form.wireType)
		if err := form.encode(wireValue.Elem(), reflect.ValueOf(from).Elem()); err != nil {
			return err
		}
		from = wireValue.Interface()
	}
	return c.enc.MarshalToBuffer(from, to)
}

// decode decodes from into the value that to points to, which must be zero.
func (c codec) decode(form *textForm, from []byte, to any) error {
	if form == nil {
		return c.dec.Unmarshal(from, to)
	}
	wireValue := reflect.New(form.wireType)
	if err := c.dec.Unmarshal(from, wireValue.Interface()); err != nil {
		return err
	}
	return form.decode(reflect.ValueOf(to).Elem(), wireValue.Elem())
}
