package rpc

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/fxamacker/cbor/v2"
)

// Limits of what is decoded, far above what a contract carries and far below what hurts.
const (
	maxNesting  = 16
	maxElements = 131072
)

// codec is how requests and replies look between nodes: CBOR with the contract's json tags, times as RFC 3339 in UTC
// with nanoseconds, unknown fields ignored so that the other side may be one release newer. Strings pass as they are:
// what is text is for the owner to say, and it says it alike wherever it runs.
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

// encode appends what a pointer points to. The form is that of its type, nil for most.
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

// decode fills in the zero value that a pointer points to.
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
