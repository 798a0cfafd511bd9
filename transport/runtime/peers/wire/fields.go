package wire

import (
	"encoding/binary"
	"maps"
	"math/bits"
	"slices"

	"holon/transport/runtime/calls/callsize"
	"holon/transport/status"
)

// appendField appends a field whose value is a string. The package comment describes the format.
func appendField(b []byte, tag byte, value string) []byte {
	return appendLengthPrefixed(append(b, tag), value)
}

// appendFieldIfSet is appendField for a field that is left out if its value is empty.
func appendFieldIfSet(b []byte, tag byte, value string) []byte {
	if value == "" {
		return b
	}
	return appendField(b, tag, value)
}

// appendFlag appends a field without a value if isSet is true.
func appendFlag(b []byte, tag byte, isSet bool) []byte {
	if !isSet {
		return b
	}
	return append(b, tag, 0)
}

// appendNumber appends a field whose value is a varint.
func appendNumber(b []byte, tag byte, value uint64) []byte {
	b = append(b, tag, byte(varintLen(value)))
	return binary.AppendUvarint(b, value)
}

// appendLengthPrefixed appends a length and a string, without a tag. Lists and error details use this form inside a field's value.
func appendLengthPrefixed(b []byte, text string) []byte {
	b = binary.AppendUvarint(b, uint64(len(text)))
	return append(b, text...)
}

// varintLen returns the size of v as a varint, which has seven bits in each byte and at least one byte.
func varintLen(v uint64) int { return max((bits.Len64(v)+6)/7, 1) }

// cutField splits the first field from b, which must not be empty.
func cutField(b []byte) (tag byte, value, remaining []byte, err error) {
	value, remaining, err = cutLengthPrefixed(b[1:])
	return b[0], value, remaining, err
}

// cutLengthPrefixed splits a length-prefixed byte string from the start of b.
func cutLengthPrefixed(b []byte) (text, remaining []byte, err error) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, malformedf("a length that exceeds the remaining data")
	}
	return b[n : n+int(size)], b[n+int(size):], nil
}

// parseNumber decodes a field's value, which must be exactly one varint.
func parseNumber(value []byte) (uint64, error) {
	v, n := binary.Uvarint(value)
	if n <= 0 || n != len(value) {
		return 0, malformedf("an invalid number")
	}
	return v, nil
}

// The tags of the fields in an error frame.
const (
	errorCode     = 1
	errorReason   = 2
	errorMessage  = 3
	errorDetail   = 4
	errorNotBegun = 5
)

// appendError appends the payload of an error frame.
func appendError(b []byte, e *status.Error, notBegun bool) []byte {
	e = callsize.ShortenError(e)
	b = appendNumber(b, errorCode, uint64(e.Code))
	b = appendFieldIfSet(b, errorReason, e.Reason)
	b = appendField(b, errorMessage, e.Message)
	for _, name := range slices.Sorted(maps.Keys(e.Details)) {
		b = appendField(b, errorDetail, string(appendLengthPrefixed(nil, name))+e.Details[name])
	}
	b = appendFlag(b, errorNotBegun, notBegun)
	return b
}

// parseError decodes the payload of an error frame. An unknown status code becomes Internal.
func parseError(b []byte) (e *status.Error, notBegun bool, err error) {
	e = new(status.Error)
	for len(b) > 0 {
		var tag byte
		var value []byte
		if tag, value, b, err = cutField(b); err != nil {
			return nil, false, err
		}
		switch tag {
		case errorCode:
			code, err := parseNumber(value)
			if err != nil {
				return nil, false, err
			}
			if code <= 255 {
				e.Code = status.Code(code)
			}
		case errorReason:
			e.Reason = string(value)
		case errorMessage:
			e.Message = string(value)
		case errorDetail:
			name, text, err := cutLengthPrefixed(value)
			if err != nil {
				return nil, false, err
			}
			if e.Details == nil {
				e.Details = make(map[string]string)
			}
			e.Details[string(name)] = string(text)
		case errorNotBegun:
			notBegun = true
		}
	}
	if !e.Code.Known() {
		e.Code = status.Internal
	}
	return e, notBegun, nil
}
